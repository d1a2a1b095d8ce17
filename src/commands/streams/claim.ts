/**
 * XCLAIM and XAUTOCLAIM, which transfer pending entries (delivered but not acknowledged) from one consumer to
 * another.
 *
 * An entry that has been deleted from the stream cannot be claimed. It is removed from the pending entries
 * list instead.
 */
import { CLUSTER_CLOCK_LEVEL } from '../../cluster/features.js';
import { array, bulk, type Reply } from '../../resp/reply.js';
import type { EditableStream, Txn, WriteContext } from '../../slot/model/txn.js';
import { elementsInRange, existsAs } from '../collections/collection.js';
import { type Integer, integerArgument, isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type WriteCommand } from '../core/command-spec.js';
import { quoteArg, syntaxError } from '../core/errors.js';
import { DELETE_KEY, UPDATE_KEY } from '../core/key-specs.js';
import {
  type ConsumerGroup,
  consumerRow,
  countDelivery,
  findConsumer,
  findGroup,
  groupRow,
  hasIdled,
  notifyIfNewConsumer,
  PendingEdits,
  type PendingState,
  pendingRange,
} from './group-rows.js';
import { formatId, ID_MAX, idArgument, parseId, type StreamId, startArgument } from './id.js';
import { entryKey, entryReply, rowEntryId } from './storage-format.js';

export function noGroupError(key: Buffer, group: Buffer): CommandError {
  return new CommandError(`NOGROUP No such key '${quoteArg(key)}' or consumer group '${quoteArg(group)}'`);
}

interface ClaimTerms {
  /** Only entries that have been idle for at least this long are claimed. */
  readonly minIdleMs: number;
  readonly deliveredMs: number;
  /** The delivery count to set. If undefined, the count is incremented. */
  readonly deliveries: bigint | undefined;
  /** If true, also claims entries that are in the stream but not pending. */
  readonly force: boolean;
  /** If true, returns only IDs and does not increment delivery counts. */
  readonly justIds: boolean;
}

/** The state of one command in which a consumer claims entries of its group. */
class Claim {
  readonly group: ConsumerGroup;
  private readonly edits: PendingEdits;
  private isActive = false;

  constructor(
    readonly stream: EditableStream,
    private readonly args: Args,
    private readonly nowMs: number,
    private readonly featureLevel: number,
  ) {
    const group = findGroup(stream, args[2]!);
    if (group === undefined) throw noGroupError(args[1]!, args[2]!);
    this.group = group;
    this.edits = new PendingEdits(stream.rows, group.name);
  }

  /**
   * Claims the given entries and returns one result per ID: a reply if the entry was claimed, `'gone'` if it
   * has been deleted from the stream, and undefined if it was left unchanged.
   */
  claimEntries(ids: readonly StreamId[], terms: ClaimTerms): readonly (Reply | 'gone' | undefined)[] {
    this.edits.load(ids);
    const entries = this.stream.rows.getAll(ids.map(entryKey));
    return ids.map((id, i) => this.claimEntry(id, entries[i], terms));
  }

  finish(group = this.group): void {
    const name = this.args[3]!;
    const existing = findConsumer(this.stream, group.name, name);
    const activeMs = this.isActive ? this.nowMs : existing?.activeMs;
    const consumer = consumerRow(group.name, { name, seenMs: this.nowMs, activeMs });
    this.stream.write([...this.edits.changes(), groupRow(group), consumer]);
  }

  /**
   * Returns whether the entry has been idle for long enough. The delivery time can be in the future if the
   * clock that leaders stamp on log entries has been set back, and the idle time then counts as 0. Log
   * entries whose feature level (cluster version) is below `CLUSTER_CLOCK_LEVEL` keep the older behavior, in
   * which the idle time is negative, so that all replicas agree.
   */
  private hasIdled(pending: PendingState, minIdleMs: number): boolean {
    const { nowMs, featureLevel } = this;
    return hasIdled(
      pending,
      minIdleMs,
      featureLevel >= CLUSTER_CLOCK_LEVEL ? Math.max(nowMs, pending.deliveredMs) : nowMs,
    );
  }

  private claimEntry(id: StreamId, entry: Buffer | undefined, terms: ClaimTerms): Reply | 'gone' | undefined {
    const pending = this.edits.get(id);
    if (entry === undefined) {
      if (pending === undefined) return undefined;
      this.edits.set(id, undefined);
      return 'gone';
    }
    if (pending === undefined && !terms.force) return undefined;
    if (pending !== undefined && !this.hasIdled(pending, terms.minIdleMs)) return undefined;
    const before = pending?.deliveries ?? 1n;
    const deliveries =
      terms.deliveries ?? (terms.justIds ? before : countDelivery(before, this.featureLevel));
    this.edits.set(id, { consumer: this.args[3]!, deliveredMs: terms.deliveredMs, deliveries });
    this.isActive = true;
    return terms.justIds ? bulk(formatId(id)) : entryReply({ key: entryKey(id), value: entry });
  }
}

function beginClaim(txn: Txn, args: Args, { nowMs, featureLevel }: WriteContext): Claim {
  if (!existsAs(txn, args[1]!, 'stream')) throw noGroupError(args[1]!, args[2]!);
  const stream = txn.editStream(args[1]!);
  const claim = new Claim(stream, args, nowMs, featureLevel);
  notifyIfNewConsumer(txn, args[1]!, stream, args[2]!, args[3]!);
  return claim;
}

function parseMinIdle(args: Args, name: string): number {
  return Math.max(0, Number(integerArgument(args[4]!, `ERR Invalid min-idle-time argument for ${name}`)));
}

const xclaim = {
  name: 'xclaim',
  summary:
    'Changes, or acquires, ownership of a message in a consumer group, as if the message was delivered to a consumer group member.',
  since: '5.0.0',
  level: 2,
  group: 'stream',
  complexity:
    'O(M*log(N)) with N being the number of messages in the PEL of the consumer group and M the number of messages claimed.',
  arity: -6,
  ...flagsAndCategories('stream', ['write', 'fast']),
  keys: UPDATE_KEY,
  write(txn, args, context) {
    const { nowMs } = context;
    const claim = beginClaim(txn, args, context);
    const { ids, lastId, terms } = parseClaimOptions(args, nowMs);
    const claimed = claim.claimEntries(ids, terms);
    const { group } = claim;
    claim.finish(lastId > group.lastId ? { ...group, lastId } : group);
    return array(claimed.filter(isReply));
  },
} as const satisfies WriteCommand;

const isReply = (result: Reply | 'gone' | undefined): result is Reply => typeof result === 'object';

interface ClaimOptions {
  readonly ids: readonly StreamId[];
  readonly lastId: StreamId;
  readonly terms: ClaimTerms;
}

function parseClaimOptions(args: Args, nowMs: number): ClaimOptions {
  const minIdleMs = parseMinIdle(args, 'XCLAIM');
  const firstOption = args.findIndex((arg, at) => at >= 5 && !isExplicitId(arg));
  const idsEnd = firstOption === -1 ? args.length : firstOption;
  const ids = args.slice(5, idsEnd).map((arg) => idArgument(arg));
  let lastId = 0n;
  let terms: ClaimTerms = {
    minIdleMs,
    deliveredMs: nowMs,
    deliveries: undefined,
    force: false,
    justIds: false,
  };
  for (let at = idsEnd; at < args.length; at++) {
    const arg = args[at]!;
    const hasValue = at + 1 < args.length;
    const parseValue = (name: string): Integer =>
      integerArgument(args[++at]!, `ERR Invalid ${name} option argument for XCLAIM`);
    if (isKeyword(arg, 'force')) terms = { ...terms, force: true };
    else if (isKeyword(arg, 'justid')) terms = { ...terms, justIds: true };
    else if (isKeyword(arg, 'idle') && hasValue) {
      terms = { ...terms, deliveredMs: clampDeliveryTime(nowMs - Number(parseValue('IDLE')), nowMs) };
    } else if (isKeyword(arg, 'time') && hasValue) {
      terms = { ...terms, deliveredMs: clampDeliveryTime(Number(parseValue('TIME')), nowMs) };
    } else if (isKeyword(arg, 'retrycount') && hasValue) {
      const deliveries = BigInt(parseValue('RETRYCOUNT'));
      terms = { ...terms, deliveries: deliveries < 0n ? undefined : deliveries };
    } else if (isKeyword(arg, 'lastid') && hasValue) lastId = idArgument(args[++at]!);
    else throw new CommandError(`ERR Unrecognized XCLAIM option '${quoteArg(arg)}'`);
  }
  return { ids, lastId, terms };
}

function isExplicitId(arg: Buffer): boolean {
  const id = parseId(arg);
  return id !== undefined && id.sequence !== 'next';
}

/** Clients compute times with their own clocks, so a time before 1970 or in the future is treated as now. */
function clampDeliveryTime(atMs: number, nowMs: number): number {
  return atMs < 0 || atMs > nowMs ? nowMs : atMs;
}

const xautoclaim = {
  name: 'xautoclaim',
  summary:
    'Changes, or acquires, ownership of messages in a consumer group, as if the messages were delivered to a consumer group member.',
  since: '6.2.0',
  level: 2,
  group: 'stream',
  complexity: 'O(log(N)) if COUNT is small.',
  arity: -6,
  ...flagsAndCategories('stream', ['write', 'fast']),
  keys: DELETE_KEY,
  validate: (args: Args) => void parseAutoclaimOptions(args),
  write(txn, args, context) {
    const { nowMs } = context;
    const { minIdleMs, from, count, justIds } = parseAutoclaimOptions(args);
    const claim = beginClaim(txn, args, context);
    const terms = { minIdleMs, deliveredMs: nowMs, deliveries: undefined, force: false, justIds };
    const { claimed, deleted, next } = autoclaim(claim, from, count, terms);
    claim.finish();
    return array([bulk(formatId(next)), array(claimed), array(deleted.map((id) => bulk(formatId(id))))]);
  },
} as const satisfies WriteCommand;

interface AutoclaimOptions {
  readonly minIdleMs: number;
  readonly from: StreamId;
  readonly count: number;
  readonly justIds: boolean;
}

const COUNT_DEFAULT = 100;
/** XAUTOCLAIM scans at most this many pending entries for each entry requested. */
const SCAN_FACTOR = 10;
const COUNT_MAX = 2 ** 59;
const COUNT_ERROR = 'ERR COUNT must be > 0';

function parseAutoclaimOptions(args: Args): AutoclaimOptions {
  const minIdleMs = parseMinIdle(args, 'XAUTOCLAIM');
  const from = startArgument(args[5]!);
  let [count, justIds] = [COUNT_DEFAULT, false];
  for (let at = 6; at < args.length; at++) {
    if (isKeyword(args[at]!, 'count') && at + 1 < args.length) {
      count = Number(integerArgument(args[++at]!, COUNT_ERROR));
      if (count < 1 || count >= COUNT_MAX) throw new CommandError(COUNT_ERROR);
    } else if (isKeyword(args[at]!, 'justid')) justIds = true;
    else throw syntaxError();
  }
  return { minIdleMs, from, count, justIds };
}

interface AutoclaimResult {
  readonly claimed: readonly Reply[];
  readonly deleted: readonly StreamId[];
  /** The ID at which to continue, or 0 if the scan is complete. */
  readonly next: StreamId;
}

/**
 * Claims up to `count` entries, starting at `from`. Each batch has as many entries as are still needed, so
 * usually a single batch is loaded.
 */
function autoclaim(claim: Claim, from: StreamId, count: number, terms: ClaimTerms): AutoclaimResult {
  const { rows } = claim.stream;
  const claimed: Reply[] = [];
  const deleted: StreamId[] = [];
  const range = pendingRange(claim.stream, claim.group.name, { from, to: ID_MAX });
  const end = Math.min(range.to, range.from + count * SCAN_FACTOR);
  let at = range.from;
  for (
    let remaining = count;
    remaining > 0 && at < end;
    remaining = count - claimed.length - deleted.length
  ) {
    const ids = [...elementsInRange(rows, { from: at, to: Math.min(end, at + remaining) })].map(rowEntryId);
    claim.claimEntries(ids, terms).forEach((result, i) => {
      if (result === 'gone') deleted.push(ids[i]!);
      else if (result !== undefined) claimed.push(result);
    });
    at += ids.length;
  }
  return { claimed, deleted, next: at < range.to ? rowEntryId(rows.at(at)!) : 0n };
}

export const streamClaimCommands = [xclaim, xautoclaim] as const;
