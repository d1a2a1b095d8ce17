/**
 * XCLAIM and XAUTOCLAIM: entries that one consumer was given and never acknowledged go to another.
 *
 * An entry that is no longer in the stream can't be handed over; it stops being pending instead.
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
  /** Only what was delivered so long ago. */
  readonly minIdleMs: number;
  readonly deliveredMs: number;
  /** undefined: one more. */
  readonly deliveries: bigint | undefined;
  /** Also what is in the stream and not pending. */
  readonly force: boolean;
  /** Ids without entries, which then don't count as delivered. */
  readonly justIds: boolean;
}

/** One consumer taking over entries of its group. */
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

  /** One answer an id: undefined where it stays with whom it was; `gone` where the entry is no longer there. */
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

  /** A delivery may lie in the future after slot time was set back. */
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

/** Clients reckon by clocks of their own: a time before 1970 or after now counts as now. */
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
/** Pending entries looked at for each that is asked for. */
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
  /** Where to go on; 0 at the end. */
  readonly next: StreamId;
}

/** As many at a time as are still wanted: mostly all of them can be had, and then they are loaded together. */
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
