/**
 * XCLAIM and XAUTOCLAIM: entries that one consumer was given and never acknowledged go to another.
 *
 * An entry that is no longer in the stream can't be handed over; it stops being pending instead.
 */
import { CLUSTER_CLOCK_LEVEL } from '../../cluster/features.js';
import { array, bulk, type Reply } from '../../resp/reply.js';
import type { EditableStream, Txn, WriteContext } from '../../slot/model/txn.js';
import { isThere, within } from '../collections/collection.js';
import { type Integer, integerArgument, isWord } from '../core/arguments.js';
import { traits } from '../core/command-flags.js';
import { type Args, CommandError, type WriteRow } from '../core/command-spec.js';
import { quoted, syntaxError } from '../core/errors.js';
import { DELETE_KEY, UPDATE_KEY } from '../core/key-specs.js';
import {
  consumerAt,
  consumerRow,
  countDelivery,
  type Group,
  groupAt,
  groupRow,
  hasIdled,
  type Pending,
  PendingEdits,
  pendingRange,
  tellIfNew,
} from './group-rows.js';
import { ID_MAX, idArgument, idText, parseId, type StreamId, startArgument } from './id.js';
import { entryKey, entryReply, idOfRow } from './storage-format.js';

export function noGroup(key: Buffer, group: Buffer): CommandError {
  return new CommandError(`NOGROUP No such key '${quoted(key)}' or consumer group '${quoted(group)}'`);
}

interface Terms {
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
  readonly group: Group;
  private readonly edits: PendingEdits;
  private isActive = false;

  constructor(
    readonly stream: EditableStream,
    private readonly args: Args,
    private readonly nowMs: number,
    private readonly rules: number,
  ) {
    const group = groupAt(stream, args[2]!);
    if (group === undefined) throw noGroup(args[1]!, args[2]!);
    this.group = group;
    this.edits = new PendingEdits(stream.rows, group.name);
  }

  /** One answer an id: undefined where it stays with whom it was; `gone` where the entry is no longer there. */
  take(ids: readonly StreamId[], terms: Terms): readonly (Reply | 'gone' | undefined)[] {
    this.edits.load(ids);
    const entries = this.stream.rows.getAll(ids.map(entryKey));
    return ids.map((id, i) => this.takeOne(id, entries[i], terms));
  }

  finish(group = this.group): void {
    const name = this.args[3]!;
    const known = consumerAt(this.stream, group.name, name);
    const activeMs = this.isActive ? this.nowMs : known?.activeMs;
    const consumer = consumerRow(group.name, { name, seenMs: this.nowMs, activeMs });
    this.stream.write([...this.edits.changes(), groupRow(group), consumer]);
  }

  /** A delivery may lie in the future after slot time was set back. */
  private hasIdled(pending: Pending, minIdleMs: number): boolean {
    const { nowMs, rules } = this;
    return hasIdled(
      pending,
      minIdleMs,
      rules >= CLUSTER_CLOCK_LEVEL ? Math.max(nowMs, pending.deliveredMs) : nowMs,
    );
  }

  private takeOne(id: StreamId, entry: Buffer | undefined, terms: Terms): Reply | 'gone' | undefined {
    const pending = this.edits.get(id);
    if (entry === undefined) {
      if (pending === undefined) return undefined;
      this.edits.set(id, undefined);
      return 'gone';
    }
    if (pending === undefined && !terms.force) return undefined;
    if (pending !== undefined && !this.hasIdled(pending, terms.minIdleMs)) return undefined;
    const before = pending?.deliveries ?? 1n;
    const deliveries = terms.deliveries ?? (terms.justIds ? before : countDelivery(before, this.rules));
    this.edits.set(id, { consumer: this.args[3]!, deliveredMs: terms.deliveredMs, deliveries });
    this.isActive = true;
    return terms.justIds ? bulk(idText(id)) : entryReply({ key: entryKey(id), value: entry });
  }
}

function claimOn(txn: Txn, args: Args, { nowMs, rules }: WriteContext): Claim {
  if (!isThere(txn, args[1]!, 'stream')) throw noGroup(args[1]!, args[2]!);
  const stream = txn.editStream(args[1]!);
  const claim = new Claim(stream, args, nowMs, rules);
  tellIfNew(txn, args[1]!, stream, args[2]!, args[3]!);
  return claim;
}

function minIdle(args: Args, name: string): number {
  return Math.max(0, Number(integerArgument(args[4]!, `ERR Invalid min-idle-time argument for ${name}`)));
}

const xclaim = {
  name: 'xclaim',
  summary:
    'Changes, or acquires, ownership of a message in a consumer group, as if the message was delivered a consumer group member.',
  since: '5.0.0',
  level: 2,
  group: 'stream',
  complexity:
    'O(M*log(N)) with N being the number of messages in the PEL of the consumer group, M of those claimed.',
  arity: -6,
  ...traits('stream', ['write', 'fast']),
  keys: UPDATE_KEY,
  write(txn, args, context) {
    const { nowMs } = context;
    const claim = claimOn(txn, args, context);
    const { ids, lastId, terms } = claimOptions(args, nowMs);
    const taken = claim.take(ids, terms);
    const { group } = claim;
    claim.finish(lastId > group.lastId ? { ...group, lastId } : group);
    return array(taken.filter(isReply));
  },
} as const satisfies WriteRow;

const isReply = (answer: Reply | 'gone' | undefined): answer is Reply => typeof answer === 'object';

interface ClaimOptions {
  readonly ids: readonly StreamId[];
  readonly lastId: StreamId;
  readonly terms: Terms;
}

function claimOptions(args: Args, nowMs: number): ClaimOptions {
  const minIdleMs = minIdle(args, 'XCLAIM');
  const firstOption = args.findIndex((word, at) => at >= 5 && !isWholeId(word));
  const idsEnd = firstOption === -1 ? args.length : firstOption;
  const ids = args.slice(5, idsEnd).map((word) => idArgument(word));
  let lastId = 0n;
  let terms: Terms = {
    minIdleMs,
    deliveredMs: nowMs,
    deliveries: undefined,
    force: false,
    justIds: false,
  };
  for (let at = idsEnd; at < args.length; at++) {
    const word = args[at]!;
    const isValued = at + 1 < args.length;
    const number = (name: string): Integer =>
      integerArgument(args[++at]!, `ERR Invalid ${name} option argument for XCLAIM`);
    if (isWord(word, 'force')) terms = { ...terms, force: true };
    else if (isWord(word, 'justid')) terms = { ...terms, justIds: true };
    else if (isWord(word, 'idle') && isValued) {
      terms = { ...terms, deliveredMs: pastTime(nowMs - Number(number('IDLE')), nowMs) };
    } else if (isWord(word, 'time') && isValued) {
      terms = { ...terms, deliveredMs: pastTime(Number(number('TIME')), nowMs) };
    } else if (isWord(word, 'retrycount') && isValued) {
      const deliveries = BigInt(number('RETRYCOUNT'));
      terms = { ...terms, deliveries: deliveries < 0n ? undefined : deliveries };
    } else if (isWord(word, 'lastid') && isValued) lastId = idArgument(args[++at]!);
    else throw new CommandError(`ERR Unrecognized XCLAIM option '${quoted(word)}'`);
  }
  return { ids, lastId, terms };
}

function isWholeId(word: Buffer): boolean {
  const id = parseId(word);
  return id !== undefined && id.sequence !== 'next';
}

/** Clients reckon by clocks of their own: a time before 1970 or after now counts as now. */
function pastTime(atMs: number, nowMs: number): number {
  return atMs < 0 || atMs > nowMs ? nowMs : atMs;
}

const xautoclaim = {
  name: 'xautoclaim',
  summary:
    'Changes, or acquires, ownership of messages in a consumer group, as if the messages were delivered to as consumer group member.',
  since: '6.2.0',
  level: 2,
  group: 'stream',
  complexity: 'O(log(N)) if COUNT is small.',
  arity: -6,
  ...traits('stream', ['write', 'fast']),
  keys: DELETE_KEY,
  validate: (args: Args) => void autoclaimOptions(args),
  write(txn, args, context) {
    const { nowMs } = context;
    const { minIdleMs, from, count, justIds } = autoclaimOptions(args);
    const claim = claimOn(txn, args, context);
    const terms = { minIdleMs, deliveredMs: nowMs, deliveries: undefined, force: false, justIds };
    const { taken, gone, next } = takeFrom(claim, from, count, terms);
    claim.finish();
    return array([bulk(idText(next)), array(taken), array(gone.map((id) => bulk(idText(id))))]);
  },
} as const satisfies WriteRow;

interface AutoclaimOptions {
  readonly minIdleMs: number;
  readonly from: StreamId;
  readonly count: number;
  readonly justIds: boolean;
}

const COUNT_DEFAULT = 100;
/** Pending entries looked at for each that is asked for. */
const LOOKED_AT = 10;
const COUNT_MAX = 2 ** 59;
const COUNT_ERROR = 'ERR COUNT must be > 0';

function autoclaimOptions(args: Args): AutoclaimOptions {
  const minIdleMs = minIdle(args, 'XAUTOCLAIM');
  const from = startArgument(args[5]!);
  let [count, justIds] = [COUNT_DEFAULT, false];
  for (let at = 6; at < args.length; at++) {
    if (isWord(args[at]!, 'count') && at + 1 < args.length) {
      count = Number(integerArgument(args[++at]!, COUNT_ERROR));
      if (count < 1 || count >= COUNT_MAX) throw new CommandError(COUNT_ERROR);
    } else if (isWord(args[at]!, 'justid')) justIds = true;
    else throw syntaxError();
  }
  return { minIdleMs, from, count, justIds };
}

interface Taken {
  readonly taken: readonly Reply[];
  readonly gone: readonly StreamId[];
  /** Where to go on; 0 at the end. */
  readonly next: StreamId;
}

/** As many at a time as are still wanted: mostly all of them can be had, and then they are loaded together. */
function takeFrom(claim: Claim, from: StreamId, count: number, terms: Terms): Taken {
  const { rows } = claim.stream;
  const taken: Reply[] = [];
  const gone: StreamId[] = [];
  const range = pendingRange(claim.stream, claim.group.name, { from, to: ID_MAX });
  const end = Math.min(range.to, range.from + count * LOOKED_AT);
  let at = range.from;
  for (let left = count; left > 0 && at < end; left = count - taken.length - gone.length) {
    const ids = [...within(rows, { from: at, to: Math.min(end, at + left) })].map(idOfRow);
    claim.take(ids, terms).forEach((answer, i) => {
      if (answer === 'gone') gone.push(ids[i]!);
      else if (answer !== undefined) taken.push(answer);
    });
    at += ids.length;
  }
  return { taken, gone, next: at < range.to ? idOfRow(rows.at(at)!) : 0n };
}

export const streamClaimRows = [xclaim, xautoclaim] as const;
