/**
 * The storage format of a stream's consumer groups, consumers and pending entries lists (PELs). The format is
 * persisted, so it may be extended but never changed.
 *
 * A stream is stored as a sorted map of key-value pairs, called *rows*, and the first byte of a row's key
 * gives its kind. A row's *rank* is its index in key order. The kinds in this file, written as key -> value,
 * are:
 *
 * - group: u8 1 | name -> u128 last delivered ID | i64 entries read (-1 if unknown)
 * - consumer: u8 2 | u32 length, group | name -> i64 seen time in ms | i64 active time in ms (-1 if never)
 * - pending: u8 3 | u32 length, group | u128 ID -> i64 delivery time in ms (-1 if released) | i64 delivery
 *   count | consumer
 * - owned: u8 4 | u32 length, group | u32 length, consumer | u128 ID -> empty
 *
 * Pending rows index a group's entries by ID, and owned rows index them by consumer. Counts are computed from
 * row ranks.
 *
 * Invariant: each pending row has a matching owned row and vice versa, and their consumer exists. The
 * exception is an entry that XNACK has released, which has no consumer and no owned row.
 */

import { STREAMS_8_LEVEL } from '../../cluster/features.js';
import type { Change, Ordered, Pair, Stream, Txn } from '../../slot/model/txn.js';
import { BigIntMap } from '../../util/bigint-map.js';
import { elementsInRange } from '../collections/collection.js';
import { INT64_MAX } from '../core/arguments.js';
import { ALL_IDS, ID_BYTES, ID_MAX, type IdRange, readId, type StreamId, writeId } from './id.js';
import { type RowRange, rowEntryId } from './storage-format.js';

const GROUP = 1;
const CONSUMER = 2;
const PENDING = 3;
const OWNED = 4;
const EMPTY = Buffer.alloc(0);

export interface ConsumerGroup {
  readonly name: Buffer;
  /** The ID of the last entry delivered to the group. */
  readonly lastId: StreamId;
  /**
   * The number of entries ever added to the stream up to `lastId`, or `UNKNOWN_ENTRIES_READ` if it cannot be
   * determined.
   */
  readonly entriesRead: bigint;
}

export const UNKNOWN_ENTRIES_READ = -1n;

export interface Consumer {
  readonly name: Buffer;
  /** The time of the consumer's last attempt to read or claim entries. */
  readonly seenMs: number;
  /** The time when the consumer last received an entry, or undefined if it never has. */
  readonly activeMs: number | undefined;
}

/** The state of an entry that was delivered but not yet acknowledged. */
export interface PendingState {
  readonly consumer: Buffer;
  readonly deliveredMs: number;
  readonly deliveries: bigint;
}

const RELEASED_MS = -1;

/**
 * Returns the state of a *released* entry: an entry that XNACK has left pending without a consumer, so that
 * any consumer can claim it immediately.
 */
export function releasedEntry(deliveries: bigint): PendingState {
  return { consumer: EMPTY, deliveredMs: RELEASED_MS, deliveries };
}

export function isReleased({ deliveredMs }: PendingState): boolean {
  return deliveredMs === RELEASED_MS;
}

/**
 * Returns whether an entry has been idle for at least `minIdleMs`. A released entry counts as infinitely
 * idle.
 */
export function hasIdled(pending: PendingState, minIdleMs: number, nowMs: number): boolean {
  return isReleased(pending) || nowMs - pending.deliveredMs >= minIdleMs;
}

/**
 * Returns the delivery count after one more delivery. The count saturates at the maximum, which XNACK FATAL
 * uses to mark an entry.
 *
 * A log entry whose `featureLevel` (the version of behavior that it was proposed with) is below
 * `STREAMS_8_LEVEL` does not saturate.
 */
export function countDelivery(deliveries: bigint, featureLevel: number): bigint {
  return deliveries === INT64_MAX && featureLevel >= STREAMS_8_LEVEL ? deliveries : deliveries + 1n;
}

export function findGroup({ rows }: Stream, name: Buffer): ConsumerGroup | undefined {
  const value = rows.get(groupKey(name));
  return value && decodeGroup({ key: groupKey(name), value });
}

export function groupRow({ name, lastId, entriesRead }: ConsumerGroup): Change {
  const value = Buffer.allocUnsafe(ID_BYTES + 8);
  writeId(value, lastId, 0);
  // A stream's counter can be set to more than 63 bits, in which case it wraps around as in Redis.
  value.writeBigInt64BE(BigInt.asIntN(64, entriesRead), ID_BYTES);
  return { key: groupKey(name), value };
}

export function listGroups(stream: Stream): readonly ConsumerGroup[] {
  return rowsWithPrefix(stream, Buffer.of(GROUP)).map(decodeGroup);
}

export function groupCount(stream: Stream): number {
  return rangeLength(prefixRange(stream.rows, Buffer.of(GROUP)));
}

function decodeGroup({ key, value }: Pair): ConsumerGroup {
  return {
    name: key.subarray(1),
    lastId: readId(value, 0),
    entriesRead: value.readBigInt64BE(ID_BYTES),
  };
}

export function findConsumer({ rows }: Stream, group: Buffer, name: Buffer): Consumer | undefined {
  const value = rows.get(consumerKey(group, name));
  return value && decodeConsumer(name, value);
}

/**
 * Publishes the `xgroup-createconsumer` keyspace event if the consumer does not exist yet. Call it before a
 * command creates a consumer implicitly.
 */
export function notifyIfNewConsumer(
  txn: Txn,
  key: Buffer,
  stream: Stream,
  group: Buffer,
  name: Buffer,
): void {
  if (findConsumer(stream, group, name) === undefined)
    txn.publish({ eventClass: 't', event: 'xgroup-createconsumer', key });
}

export function consumerRow(group: Buffer, { name, seenMs, activeMs }: Consumer): Change {
  const value = Buffer.allocUnsafe(16);
  value.writeBigInt64BE(BigInt(seenMs), 0);
  value.writeBigInt64BE(BigInt(activeMs ?? -1), 8);
  return { key: consumerKey(group, name), value };
}

export function listConsumers(stream: Stream, group: Buffer): readonly Consumer[] {
  const prefix = encodeRowKey(CONSUMER, [group]);
  return rowsWithPrefix(stream, prefix).map(({ key, value }) =>
    decodeConsumer(key.subarray(prefix.length), value),
  );
}

export function consumerCount({ rows }: Stream, group: Buffer): number {
  return rangeLength(prefixRange(rows, encodeRowKey(CONSUMER, [group])));
}

function decodeConsumer(name: Buffer, value: Buffer): Consumer {
  const activeMs = Number(value.readBigInt64BE(8));
  return { name, seenMs: Number(value.readBigInt64BE(0)), activeMs: activeMs < 0 ? undefined : activeMs };
}

/** Returns the ranks of a group's pending rows within `ids`, in ID order. */
export function pendingRange({ rows }: Stream, group: Buffer, ids = ALL_IDS): RowRange {
  return rangeOfIds(rows, encodeRowKey(PENDING, [group]), ids);
}

/** Like `pendingRange`, but for the entries that one consumer owns. */
export function ownedRange({ rows }: Stream, group: Buffer, consumer: Buffer, ids = ALL_IDS): RowRange {
  return rangeOfIds(rows, encodeRowKey(OWNED, [group, consumer]), ids);
}

export interface PendingEntry extends PendingState {
  readonly id: StreamId;
}

/**
 * Yields the pending entries of one consumer, or of all consumers if `consumer` is undefined. Entries are
 * loaded in batches of `batchSize`.
 */
export function* pendingEntries(
  stream: Stream,
  group: Buffer,
  consumer: Buffer | undefined,
  ids: IdRange,
  batchSize: number,
): Iterable<PendingEntry> {
  const { rows } = stream;
  const isAllConsumers = consumer === undefined;
  const { from, to } = isAllConsumers
    ? pendingRange(stream, group, ids)
    : ownedRange(stream, group, consumer, ids);
  for (let at = from; at < to; at += batchSize) {
    const batch = [...elementsInRange(rows, { from: at, to: Math.min(to, at + batchSize) })];
    const batchIds = batch.map(rowEntryId);
    const values = isAllConsumers
      ? batch.map(({ value }) => value)
      : rows.getAll(batchIds.map((id) => encodeRowKey(PENDING, [group], id)));
    for (let i = 0; i < batchIds.length; i++) yield { id: batchIds[i]!, ...decodePending(values[i]!) };
  }
}

export function rangeLength({ from, to }: RowRange): number {
  return to - from;
}

function decodePending(value: Buffer): PendingState {
  return {
    deliveredMs: Number(value.readBigInt64BE(0)),
    deliveries: value.readBigInt64BE(8),
    consumer: value.subarray(16),
  };
}

function encodePending({ consumer, deliveredMs, deliveries }: PendingState): Buffer {
  const value = Buffer.allocUnsafe(16 + consumer.length);
  value.writeBigInt64BE(BigInt(deliveredMs), 0);
  value.writeBigInt64BE(deliveries, 8);
  consumer.copy(value, 16);
  return value;
}

/**
 * Returns the ranges of a group's consumer, pending and owned rows, which are deleted together with the
 * group.
 */
export function groupRowRanges({ rows }: Stream, group: Buffer): readonly RowRange[] {
  return [CONSUMER, PENDING, OWNED].map((rowKind) => prefixRange(rows, encodeRowKey(rowKind, [group])));
}

export function groupKey(name: Buffer): Buffer {
  return Buffer.concat([Buffer.of(GROUP), name]);
}

export function consumerKey(group: Buffer, name: Buffer): Buffer {
  return Buffer.concat([encodeRowKey(CONSUMER, [group]), name]);
}

/** Builds a row key. Each name is prefixed with its length, so that no name is a prefix of another. */
export function encodeRowKey(rowKind: number, names: readonly Buffer[], id?: StreamId): Buffer {
  const nameBytes = names.reduce((sum, name) => sum + 4 + name.length, 0);
  const key = Buffer.allocUnsafe(1 + nameBytes + (id === undefined ? 0 : ID_BYTES));
  let at = key.writeUInt8(rowKind, 0);
  for (const name of names) {
    at = key.writeUInt32BE(name.length, at);
    at += name.copy(key, at);
  }
  if (id !== undefined) writeId(key, id, at);
  return key;
}

function rowsWithPrefix({ rows }: Stream, prefix: Buffer): Pair[] {
  const range = prefixRange(rows, prefix);
  return rangeLength(range) === 0 ? [] : [...rows.iterateFrom(range.from, 'up', rangeLength(range))];
}

export function prefixRange(rows: Ordered, prefix: Buffer): RowRange {
  return { from: rows.countBelow(prefix), to: rows.countBelow(prefixEnd(prefix)) };
}

function rangeOfIds(rows: Ordered, prefix: Buffer, { from, to }: IdRange): RowRange {
  if (from > to) return { from: 0, to: 0 };
  return {
    from: rows.countBelow(withId(prefix, from)),
    to: rows.countBelow(to === ID_MAX ? prefixEnd(prefix) : withId(prefix, to + 1n)),
  };
}

/**
 * Returns the smallest key that is greater than all keys with this prefix. The first byte is a row kind and
 * is never 0xff.
 */
function prefixEnd(prefix: Buffer): Buffer {
  let last = prefix.length - 1;
  while (prefix[last] === 0xff) last--;
  const end = Buffer.from(prefix.subarray(0, last + 1));
  end[last]!++;
  return end;
}

/** One pending entry's state before and after a command. Undefined means that the entry is not pending. */
interface PendingEdit {
  /** The key of the entry's pending row. */
  readonly key: Buffer;
  before: PendingState | undefined;
  after: PendingState | undefined;
}

/**
 * Collects one command's changes to a group's pending entries, so that they can be written in one batch at
 * the end.
 */
export class PendingEdits {
  private readonly edits = new BigIntMap<PendingEdit>();

  constructor(
    private readonly rows: Ordered,
    private readonly group: Buffer,
  ) {}

  /** Loads the current state of the given entries. Must be called for an ID before `get` or `set`. */
  load(ids: readonly StreamId[]): void {
    this.loadEdits(ids);
  }

  get(id: StreamId): PendingState | undefined {
    return this.edits.get(id)?.after;
  }

  set(id: StreamId, pending: PendingState | undefined): void {
    this.edits.get(id)!.after = pending;
  }

  /** Loads the entries and gives all of them the same state. Returns the number of states replaced. */
  setAll(ids: readonly StreamId[], pending: PendingState | undefined): number {
    let replaced = 0;
    for (const edit of this.loadEdits(ids)) {
      if (edit.after !== undefined && edit.after !== pending) replaced++;
      edit.after = pending;
    }
    return replaced;
  }

  /** Lists the pending rows before the owned rows, so that ascending IDs usually yield sorted changes. */
  changes(): Change[] {
    const pendingRows: Change[] = [];
    const ownedRows: Change[] = [];
    const encode = cacheLast(encodePending);
    const ownedPrefix = cacheLast((consumer: Buffer) => encodeRowKey(OWNED, [this.group, consumer]));
    for (const { key, before, after } of this.edits.values()) {
      if (before === after) continue;
      pendingRows.push({ key, value: after && encode(after) });
      const oldOwner = ownerOf(before);
      const newOwner = ownerOf(after);
      if (oldOwner !== undefined && newOwner?.equals(oldOwner)) continue;
      if (oldOwner !== undefined)
        ownedRows.push({ key: withIdOf(ownedPrefix(oldOwner), key), value: undefined });
      if (newOwner !== undefined) ownedRows.push({ key: withIdOf(ownedPrefix(newOwner), key), value: EMPTY });
    }
    return pendingRows.concat(ownedRows);
  }

  private loadEdits(ids: readonly StreamId[]): readonly PendingEdit[] {
    const prefix = encodeRowKey(PENDING, [this.group]);
    const added: PendingEdit[] = [];
    const edits = ids.map((id) => {
      let edit = this.edits.get(id);
      if (edit === undefined) {
        edit = { key: withId(prefix, id), before: undefined, after: undefined };
        this.edits.set(id, edit);
        added.push(edit);
      }
      return edit;
    });
    // Entries that were delivered together have the same state, which is decoded only once.
    let lastValue: Buffer = EMPTY;
    let lastState: PendingState | undefined;
    this.rows.getAll(added.map(({ key }) => key)).forEach((value, i) => {
      if (value === undefined) return;
      if (!value.equals(lastValue)) lastState = decodePending(value);
      lastValue = value;
      added[i]!.before = lastState;
      added[i]!.after = lastState;
    });
    return edits;
  }
}

function ownerOf(state: PendingState | undefined): Buffer | undefined {
  return state === undefined || isReleased(state) ? undefined : state.consumer;
}

/** Wraps `compute` so that consecutive calls with the same object share one result. */
function cacheLast<Input extends object>(compute: (input: Input) => Buffer): (input: Input) => Buffer {
  let lastInput: Input | undefined;
  let result: Buffer = EMPTY;
  return (input) => {
    if (input !== lastInput) result = compute(input);
    lastInput = input;
    return result;
  };
}

function withId(prefix: Buffer, id: StreamId): Buffer {
  const key = Buffer.allocUnsafe(prefix.length + ID_BYTES);
  key.set(prefix);
  writeId(key, id, prefix.length);
  return key;
}

/** Like `withId`, but copies the ID from the end of another row's key. */
function withIdOf(prefix: Buffer, rowKey: Buffer): Buffer {
  const key = Buffer.allocUnsafe(prefix.length + ID_BYTES);
  key.set(prefix);
  for (let i = 1; i <= ID_BYTES; i++) key[key.length - i] = rowKey[rowKey.length - i]!;
  return key;
}
