/**
 * Routing for SCAN and other keyless commands: determines which slots (shards) a command needs, and how a
 * SCAN cursor advances from one slot to the next. The client sees a single cursor for the whole table, so any
 * node must be able to derive the slot from the cursor alone.
 *
 * A table is divided into slots either by Redis Cluster hash slot (*hash-partitioned*) or by key order
 * (*range-partitioned*). A key's `Position` is its hash slot in the first case and its name in the second,
 * and each slot owns an interval of positions. Slots are visited in the order of their intervals, not of
 * their slot numbers. A cursor is 0 at the start and the end of a scan, and otherwise has one of three forms:
 * - In a hash-partitioned table, it is `hashSlot * 2^32`, plus a 32-bit hash of the next key, plus one.
 * - In a range-partitioned table, a numeric cursor encodes the slot's Raft group and refers to a key name
 *   that only the issuing replica remembers.
 * - A range-partitioned table also accepts a named cursor, `[name`, which contains the next key name itself.
 */
import type { Args } from '../../commands/core/command-spec.js';
import { inclusiveBound, intervalForPattern } from '../../commands/keys/key-intervals.js';
import { nameInCursor, parseScanCursor, parseScanOptions } from '../../commands/keys/scan.js';
import { array, bulk, EMPTY_ARRAY, type Reply } from '../../resp/reply.js';
import { HASH_SLOTS } from '../../slot/model/hash-slot.js';
import {
  type Interval,
  intersectIntervals,
  isBefore,
  isEmptyInterval,
  type Position,
} from '../../slot/model/position.js';
import {
  groupIdAt,
  intervalOf,
  isByRange,
  slotAfter,
  slotOf,
  type TableSlots,
} from '../../slot/model/table-layout.js';
import { isCursorOfGroup, startCursorOf } from '../../slot/state/scan/cursors.js';
import { outcomeToReply } from './error-replies.js';
import type { RouteOutcome } from './route.js';

/**
 * Number of cursor values per hash slot (2^32). "Positions" in this name are cursor values, not `Position`s.
 */
const POSITIONS_PER_HASH = 4294967296;

/**
 * Returns the range of key names that a pattern can match. Returns undefined for a hash-partitioned table,
 * where any slot may contain a match.
 */
export function patternRange(table: TableSlots, pattern: Buffer | undefined): Interval | undefined {
  return isByRange(table) ? intervalForPattern(pattern) : undefined;
}

/** Returns the slots that overlap `range`, in key order. Without a range, returns all slots. */
export function slotsInRange(table: TableSlots, range?: Interval): readonly number[] {
  const slots: number[] = [];
  let slot: number | undefined = slotOf(table, range?.from ?? (isByRange(table) ? '' : 0));
  while (
    slot !== undefined &&
    (range === undefined || !isEmptyInterval(intersectIntervals(intervalOf(table, slot), range)))
  ) {
    slots.push(slot);
    slot = slotAfter(table, slot);
  }
  return slots;
}

/**
 * Returns the slot in which a SCAN with this cursor continues.
 *
 * The local `position` is not a `Position`. It is the numeric cursor minus one (or 0 for cursor 0), as
 * `parseScanCursor` returns it, which removes the "plus one" of a hash-partitioned cursor. `isCursorOfGroup`
 * expects the cursor as the client sent it, so the one is added back.
 */
export function findCursorSlot(table: TableSlots, argv: Args): number {
  const name = nameInCursor(argv[1]!);
  // A cursor that contains a key name is invalid in a hash-partitioned table. Send it to slot 0, which
  // returns the error.
  if (name !== undefined) return isByRange(table) ? slotOf(table, name) : 0;
  const position = parseScanCursor(argv[1]!);
  if (!isByRange(table))
    return slotOf(table, Math.min(HASH_SLOTS - 1, Math.floor(position / POSITIONS_PER_HASH)));
  const slot = table.groups.findIndex(({ groupId }) => isCursorOfGroup(position + 1, groupId));
  // No group matches at the start of a scan, or after the cursor's slot was merged into another. The scan
  // then starts over and may repeat keys.
  return slot === -1 ? slotOf(table, scanPatternRange(argv).from) : slot;
}

function scanPatternRange(argv: Args): Interval {
  return intervalForPattern(parseScanOptions(argv).pattern);
}

/** Returns the slot in which a SCAN continues after `slot`, or undefined if no later slot can match. */
function nextSlotToScan(table: TableSlots, slot: number, argv: Args): number | undefined {
  const next = slotAfter(table, slot);
  if (next === undefined || !isByRange(table)) return next;
  return isBefore(intervalOf(table, next).from, scanPatternRange(argv).to) ? next : undefined;
}

/** Returns the cursor that starts a SCAN at this slot. */
export function firstCursorIn(table: TableSlots, slot: number): number {
  return cursorAt(table, intervalOf(table, slot).from);
}

/**
 * Returns the cursor for a position. In a range-partitioned table, the cursor can only point to the start of
 * the slot that contains the position.
 */
function cursorAt(table: TableSlots, from: Position): number {
  return isByRange(table) ? startCursorOf(groupIdAt(table, from)) : (from as number) * POSITIONS_PER_HASH + 1;
}

/**
 * Converts a slot's SCAN reply into the reply for the whole table: at the end of the slot, the cursor points
 * to the next slot. In every other case, it returns the same `reply` object.
 */
export function toTableScanReply(reply: Reply, slot: number, table: TableSlots, argv: Args): Reply {
  if (reply.kind !== 'array') return reply;
  const [cursor, keys] = reply.items;
  const isSlotDone = cursor?.kind === 'bulk' && cursor.bytes.length === 1 && cursor.bytes[0] === 0x30;
  if (!isSlotDone) return reply;
  const next = nextSlotToScan(table, slot, argv);
  if (next === undefined) return reply;
  const isNamed = nameInCursor(argv[1]!) !== undefined;
  const first = isNamed
    ? inclusiveBound(intervalOf(table, next).from as string)
    : String(firstCursorIn(table, next));
  return array([bulk(first), keys!]);
}

/** Returns the same SCAN command with its cursor reset to the start of a slot. */
function withInitialCursor(argv: Args): Args {
  const isNamed = nameInCursor(argv[1]!) !== undefined;
  return [argv[0]!, isNamed ? inclusiveBound('') : Buffer.from('0'), ...argv.slice(2)];
}

/** Returns whether a SCAN reply contains no keys. */
function hasNoKeys(reply: Reply): boolean {
  const keys = reply.kind === 'array' ? reply.items[1] : undefined;
  return keys?.kind === 'array' && keys.items.length === 0;
}

const EMPTY_FINAL_REPLY = array([bulk('0'), EMPTY_ARRAY]);
/** Maximum number of empty slots that one SCAN call visits before it returns no keys. */
const EMPTY_SLOTS_MAX = 64;

export interface ScannedTable {
  readonly table: TableSlots;
  /**
   * Returns whether the scan includes the slot. On the port that speaks the Redis Cluster protocol, clients
   * scan each node separately, so a scan normally covers only the slots that this node leads.
   */
  includesSlot(slot: number): boolean;
  send(slot: number, argv: Args, done: (outcome: RouteOutcome) => void): void;
}

/**
 * Runs a SCAN starting at slot `first`. It continues past empty slots, so that the client does not need a
 * round trip for each of them.
 *
 * `reply === tableReply` means that `toTableScanReply` did not move the cursor to another slot: this slot has
 * more keys, it is the last one, or the reply is an error. The reply is then returned to the client, as it is
 * if it contains keys or if `slotsLeft` is used up.
 */
export function scanFrom(
  first: number,
  argv: Args,
  onReply: (reply: Reply) => void,
  scanned: ScannedTable,
  slotsLeft = EMPTY_SLOTS_MAX,
): void {
  const { table } = scanned;
  let candidate: number | undefined = first;
  while (candidate !== undefined && !scanned.includesSlot(candidate)) candidate = slotAfter(table, candidate);
  if (candidate === undefined) return onReply(EMPTY_FINAL_REPLY);
  const slot = candidate;
  scanned.send(slot, slot === first ? argv : withInitialCursor(argv), (outcome) => {
    const reply = outcomeToReply(outcome);
    const tableReply = toTableScanReply(reply, slot, table, argv);
    const next = nextSlotToScan(table, slot, argv);
    if (reply === tableReply || !hasNoKeys(tableReply) || slotsLeft <= 1 || next === undefined)
      onReply(tableReply);
    else scanFrom(next, withInitialCursor(argv), onReply, scanned, slotsLeft - 1);
  });
}
