/**
 * Which slots a command without keys needs, and how a SCAN moves from one to the next: in the order of their key positions, not of their slot
 * numbers.
 */
import type { Args } from '../../commands/core/command-spec.js';
import { fromName, namesLike } from '../../commands/keys/key-intervals.js';
import { nameInCursor, scanCursor, scanOptions } from '../../commands/keys/scan.js';
import { array, bulk, EMPTY_ARRAY, type Reply } from '../../resp/reply.js';
import { HASH_SLOTS } from '../../slot/model/hash-slot.js';
import {
  type Interval,
  isBefore,
  isByName,
  isEmpty,
  isWithin,
  overlapOf,
  type Position,
  positionOfKey,
} from '../../slot/model/position.js';
import {
  groupOf,
  intervalOf,
  isByRange,
  type Slots,
  slotAfter,
  slotOf,
} from '../../slot/model/table-layout.js';
import { firstCursorOf, isOfGroup } from '../../slot/state/scan/cursors.js';
import { replyTo } from './error-replies.js';
import type { RouteOutcome } from './route.js';

const POSITIONS_PER_HASH = 4294967296;

/** The interval of names that a pattern can match; undefined in a table by hash, where any slot may have a match. */
export function namesMatching(table: Slots, pattern: Buffer | undefined): Interval | undefined {
  return isByRange(table) ? namesLike(pattern) : undefined;
}

/** Slots that have a part of the interval, in order; by default all. */
export function slotsWith(table: Slots, asked?: Interval): readonly number[] {
  const slots: number[] = [];
  let slot: number | undefined = slotOf(table, asked?.from ?? (isByRange(table) ? '' : 0));
  while (slot !== undefined && (asked === undefined || !isEmpty(overlapOf(intervalOf(table, slot), asked)))) {
    slots.push(slot);
    slot = slotAfter(table, slot);
  }
  return slots;
}

export function slotOfCursor(table: Slots, argv: Args): number {
  const name = nameInCursor(argv[1]!);
  // A cursor that holds a name is invalid in a table by hash: slot 0 answers the error.
  if (name !== undefined) return isByRange(table) ? slotOf(table, name) : 0;
  const position = scanCursor(argv[1]!);
  if (!isByRange(table))
    return slotOf(table, Math.min(HASH_SLOTS - 1, Math.floor(position / POSITIONS_PER_HASH)));
  const slot = table.groups.findIndex(({ groupId }) => isOfGroup(position + 1, groupId));
  // No group matches at the start, or after the cursor's slot was merged away: the scan then starts over, and repeats keys.
  return slot === -1 ? slotOf(table, namesOf(argv).from) : slot;
}

function namesOf(argv: Args): Interval {
  return namesLike(scanOptions(argv).pattern);
}

/** The slot in which a SCAN continues after this one; undefined if no later slot can match. */
function slotBehind(table: Slots, slot: number, argv: Args): number | undefined {
  const next = slotAfter(table, slot);
  if (next === undefined || !isByRange(table)) return next;
  return isBefore(intervalOf(table, next).from, namesOf(argv).to) ? next : undefined;
}

/** The cursor of a SCAN that begins with this slot. */
export function firstCursorIn(table: Slots, slot: number): number {
  return cursorAt(table, intervalOf(table, slot).from);
}

/** The cursor for a position. In a table by range it can only point at the start of the slot that has the position. */
function cursorAt(table: Slots, from: Position): number {
  return isByRange(table) ? firstCursorOf(groupOf(table, from)) : (from as number) * POSITIONS_PER_HASH + 1;
}

/** Turns a slot's SCAN reply into the table's: at the end of the slot, the cursor points at the next one. */
export function scanReply(reply: Reply, slot: number, table: Slots, argv: Args): Reply {
  if (reply.kind !== 'array') return reply;
  const [cursor, keys] = reply.items;
  const ended = cursor?.kind === 'bulk' && cursor.bytes.length === 1 && cursor.bytes[0] === 0x30;
  if (!ended) return reply;
  const next = slotBehind(table, slot, argv);
  if (next === undefined) return reply;
  const isNamed = nameInCursor(argv[1]!) !== undefined;
  const first = isNamed
    ? fromName(intervalOf(table, next).from as string)
    : String(firstCursorIn(table, next));
  return array([bulk(first), keys!]);
}

/** Moves a SCAN's cursor forward to the start of the interval, if it is before it. */
export function scanWithin(table: Slots, { from }: Interval, argv: Args): Args {
  const [scan, cursor, ...options] = argv as [Buffer, Buffer, ...Buffer[]];
  const reached = reachedBy(cursor, isByRange(table));
  if (reached !== undefined && !isBefore(reached, from)) return argv;
  const isNumber = nameInCursor(cursor) === undefined;
  // In a table by range only a replica can resolve a numeric cursor, so one that is not 0 stays as it is.
  if (isByRange(table) && isNumber && scanCursor(cursor) > 0) return argv;
  const first = isNumber ? Buffer.from(String(cursorAt(table, from))) : fromName(from as string);
  return [scan, first, ...options];
}

/** The part of a slot's SCAN reply that lies in an interval: where the interval ends, the cursor is 0. */
export function replyWithin(reply: Reply, own: Interval): Reply {
  const [cursor, page] = reply.kind === 'array' ? reply.items : [];
  if (cursor?.kind !== 'bulk' || page?.kind !== 'array') return reply;
  const byName = isByName(own.from);
  const places = page.items.map((key) => positionOfKey((key as Reply & { kind: 'bulk' }).bytes, byName));
  const reached = reachedBy(cursor.bytes, byName);
  const isPast = [...places, ...(reached === undefined ? [] : [reached])].some((at) => !isBefore(at, own.to));
  const kept = page.items.filter((_, at) => isWithin(places[at]!, own));
  return array([isPast ? ENDED : cursor, array(kept)]);
}

const ENDED = bulk('0');

/** The position at which a cursor stands; undefined for a numeric cursor in a table by range, which only a replica can resolve. */
function reachedBy(cursor: Buffer, byName: boolean): Position | undefined {
  const name = nameInCursor(cursor);
  if (name !== undefined || byName) return name;
  return Math.floor(scanCursor(cursor) / POSITIONS_PER_HASH);
}

/** The same SCAN from the beginning of a slot. */
function fromStart(argv: Args): Args {
  const isNamed = nameInCursor(argv[1]!) !== undefined;
  return [argv[0]!, isNamed ? fromName('') : Buffer.from('0'), ...argv.slice(2)];
}

/** Whether a SCAN's reply has no keys. */
function foundNone(reply: Reply): boolean {
  const keys = reply.kind === 'array' ? reply.items[1] : undefined;
  return keys?.kind === 'array' && keys.items.length === 0;
}

const NOTHING_LEFT = array([ENDED, EMPTY_ARRAY]);
/** Slots that one call may find empty before it answers with no keys. */
const EMPTY_SLOTS_MAX = 64;

export interface ScannedTable {
  readonly table: Slots;
  /** Whether the scan includes the slot: on the cluster port only some slots count. */
  isHere(slot: number): boolean;
  ask(slot: number, argv: Args, done: (outcome: RouteOutcome) => void): void;
}

/** SCAN: goes on to the next slot while slots are empty, so that a client need not ask for each. */
export function scanFrom(
  first: number,
  argv: Args,
  answer: (reply: Reply) => void,
  scanned: ScannedTable,
  slotsLeft = EMPTY_SLOTS_MAX,
): void {
  const { table } = scanned;
  let found: number | undefined = first;
  while (found !== undefined && !scanned.isHere(found)) found = slotAfter(table, found);
  if (found === undefined) return answer(NOTHING_LEFT);
  const slot = found;
  scanned.ask(slot, slot === first ? argv : fromStart(argv), (outcome) => {
    const reply = replyTo(outcome);
    const merged = scanReply(reply, slot, table, argv);
    const next = slotBehind(table, slot, argv);
    if (reply === merged || !foundNone(merged) || slotsLeft <= 1 || next === undefined) answer(merged);
    else scanFrom(next, fromStart(argv), answer, scanned, slotsLeft - 1);
  });
}
