/**
 * The best place to split a slot of a table by range: the middle of its data on disk. If the slot is written to at one end only, as by ascending
 * keys, the place is that end: then the old slot gets no more writes, and the new slot takes the new keys.
 */

import { nameOf, parseRecordKey, recordRangeEnd, recordRangeStart } from '../../slot/model/key-encoding.js';
import { CUT_BYTES_MAX, earlierOf, laterOf } from '../../slot/model/position.js';
import type { SlotState } from '../../slot/state/slot-state.js';
import type { Engine, EngineRange } from '../../storage/engine/engine.js';
import { firstRows } from '../../storage/engine/rows.js';
import { packed } from '../../util/bytes.js';

/** Below this size LevelDB may know no size, because the data is in memory. Then keys are counted. */
const MEASURABLE_BYTES = 32 * 1024 * 1024;
/** The most keys that are walked to find the middle one. */
const COUNTED_MAX = 100_000;
const STEP_KEYS = 1000;
/** Most steps of the binary search between two names: more than a good place needs. */
const STEPS_MAX = 64;
/** Bytes of a name that one step of the search treats as a number. */
const DIGITS = 6;
/** The search ends when the two sides differ by less than this share of the slot's bytes. */
const NEAR = 1 / 32;

type Rows = Pick<Engine, 'iterate' | 'sizeOf'>;

/** The key name at which to split; undefined: there is no good place, or none yet. */
export async function cutPlaceOf(
  engine: Rows,
  { stateId, keys, order, own }: Pick<SlotState, 'stateId' | 'keys' | 'order' | 'own'>,
): Promise<string | undefined> {
  const all = { from: recordRangeStart(stateId, ''), to: recordRangeEnd(stateId), keysOnly: true } as const;
  const bytes = (await engine.sizeOf?.(all)) ?? 0;
  const isMeasured = bytes >= MEASURABLE_BYTES;
  const middle = await (isMeasured
    ? middleByBytes(engine, stateId, all, bytes)
    : middleKey(engine, all, keys));
  if (middle === undefined) return undefined;
  const [low, high] = order.written?.mostIn(own.all ?? order.whole) ?? [middle, middle];
  // A prefix of a name is a valid place too.
  return (earlierOf(laterOf(middle, low), high) as string).slice(0, CUT_BYTES_MAX);
}

async function middleKey(engine: Rows, all: EngineRange, keys: number): Promise<string | undefined> {
  let left = keys >>> 1;
  if (left === 0 || left > COUNTED_MAX) return undefined;
  const cursor = engine.iterate(all);
  try {
    for (;;) {
      const rows = await cursor.next(Math.min(STEP_KEYS, left + 1));
      if (rows.length === 0) return undefined;
      if (left < rows.length) return nameOfRow(rows[left]![0]);
      left -= rows.length;
    }
  } finally {
    await cursor.close();
  }
}

async function middleByBytes(
  engine: Rows,
  stateId: number,
  all: EngineRange,
  bytes: number,
): Promise<string | undefined> {
  const ends = [all, { ...all, isBackwards: true } as const].map((range) =>
    firstRows(engine, range, 1, nameOfRow),
  );
  let [low, high] = (await Promise.all(ends)).map(([name]) => name);
  if (low === undefined || high === undefined || engine.sizeOf === undefined) return undefined;
  let nearest = low;
  for (let step = 0; step < STEPS_MAX && low < high; step++) {
    const between = halfway(low, high);
    if (between === undefined) break;
    nearest = between;
    const before = await engine.sizeOf({ from: all.from, to: recordRangeStart(stateId, between) });
    if (before * 2 < bytes) low = between;
    else high = between;
    if (Math.abs(before * 2 - bytes) < bytes * NEAR) break;
  }
  // The name of a real key, not a computed one.
  const from = recordRangeStart(stateId, nearest);
  const [first] = await firstRows(engine, { ...all, from }, 1, nameOfRow);
  return first;
}

function nameOfRow(row: Buffer): string {
  return nameOf(parseRecordKey(row).key);
}

/** A name half-way between two names; undefined: there is next to nothing between them. */
function halfway(low: string, high: string): string | undefined {
  let at = 0;
  while (low[at] === high[at]) at++;
  const [one, other] = [low, high].map((name) => numberOf(name, at)) as [number, number];
  const middle = Math.floor((one + other) / 2);
  if (middle === one) return undefined;
  const digits = Buffer.alloc(DIGITS);
  digits.writeUIntBE(middle, 0, DIGITS);
  return low.slice(0, at) + packed(digits);
}

function numberOf(name: string, at: number): number {
  const digits = Buffer.alloc(DIGITS);
  digits.write(name.slice(at, at + DIGITS), 'latin1');
  return digits.readUIntBE(0, DIGITS);
}
