/**
 * The elements that came most often, as Redis finds them (HeavyKeeper): a table of *cells*, in which an element's count falls by chance when
 * others meet it there, and a heap of the k highest, the lowest first.
 *
 *   head  u32 k | u32 width | u32 depth | f64 decay
 *   rows  0 u32 cell    ->  u32 print | u32 count     of cells that aren't empty
 *         1 u32 place   ->  u32 print | u32 count | element     in the heap, from 0 on
 *         2 element     ->  u32 place     where it stands there
 *
 * So a command touches the rows of a few elements, whatever k is.
 */
import type { Random } from '../../runtime/random.js';
import type { Change, EditableStream, Stream } from '../../slot/model/txn.js';
import { murmur32 } from '../util/murmur.js';

export interface TopHead {
  readonly k: number;
  readonly width: number;
  readonly depth: number;
  readonly decay: number;
}

export interface Counted {
  readonly print: number;
  readonly count: number;
}

export interface Placed extends Counted {
  readonly element: Buffer;
}

const HEAD_BYTES = 20;
const [CELL, PLACE, ELEMENT] = [0, 1, 2];
const PRINT_SEED = 1919;
const COUNT_MAX = 0xffffffff;
/** Redis has the powers of the decay up to here, and puts higher ones together. */
const POWERS = 256;

export function encodeTop({ k, width, depth, decay }: TopHead): Buffer {
  const out = Buffer.alloc(HEAD_BYTES);
  [k, width, depth].forEach((value, i) => void out.writeUInt32LE(value, 4 * i));
  out.writeDoubleLE(decay, 12);
  return out;
}

export function topOf(head: Buffer): TopHead {
  const [k, width, depth] = [0, 4, 8].map((at) => head.readUInt32LE(at));
  return { k: k!, width: width!, depth: depth!, decay: head.readDoubleLE(12) };
}

function numbered(kind: number, number: number): Buffer {
  const key = Buffer.alloc(5, kind);
  key.writeUInt32BE(number, 1);
  return key;
}

export const cellKey = (cell: number): Buffer => numbered(CELL!, cell);
export const placeKey = (place: number): Buffer => numbered(PLACE!, place);
export const elementKey = (element: Buffer): Buffer => Buffer.concat([Buffer.of(ELEMENT!), element]);
export const numberOfKey = (key: Buffer): number => key.readUInt32BE(1);

export function encodeCounted({ print, count }: Counted, element?: Buffer): Buffer {
  const out = Buffer.alloc(8 + (element?.length ?? 0));
  out.writeUInt32LE(print);
  out.writeUInt32LE(count, 4);
  element?.copy(out, 8);
  return out;
}

export function countedOf(value: Buffer): Counted {
  return { print: value.readUInt32LE(), count: value.readUInt32LE(4) };
}

export function placedOf(value: Buffer): Placed {
  return { ...countedOf(value), element: value.subarray(8) };
}

export function encodePlace(place: number): Buffer {
  const out = Buffer.alloc(4);
  out.writeUInt32LE(place);
  return out;
}

export class TopList {
  constructor(
    readonly head: TopHead,
    protected readonly value: Stream,
  ) {}

  placeOf(element: Buffer): number | undefined {
    return this.row(elementKey(element))?.readUInt32LE();
  }

  count(element: Buffer): number {
    const print = murmur32(element, PRINT_SEED);
    const isListed = this.placeOf(element) !== undefined;
    const lowest = this.at(0)?.count ?? 0;
    let most = 0;
    for (const cell of this.cellsOf(element)) {
      const found = this.cellAt(cell);
      if (found?.print === print && (!isListed || found.count >= lowest)) most = Math.max(most, found.count);
    }
    return most;
  }

  /** In the order of the heap. */
  listed(): Placed[] {
    const { rows } = this.value;
    const from = rows.below(placeKey(0));
    const to = rows.below(elementKey(Buffer.alloc(0)));
    if (from === to) return [];
    return [...rows.from(from, 'up', to - from)].map(({ value }) => placedOf(value));
  }

  protected at(place: number): Placed | undefined {
    const row = this.row(placeKey(place));
    return row && placedOf(row);
  }

  protected cellAt(cell: number): Counted | undefined {
    const row = this.row(cellKey(cell));
    return row && countedOf(row);
  }

  protected row(key: Buffer): Buffer | undefined {
    return this.value.rows.get(key);
  }

  protected cellsOf(element: Buffer): number[] {
    const { width, depth } = this.head;
    return Array.from({ length: depth }, (_, row) => row * width + (murmur32(element, row) % width));
  }
}

export class EditableTopList extends TopList {
  private readonly changes = new Map<string, Change>();
  private readonly powers: readonly number[];

  constructor(
    head: TopHead,
    protected override readonly value: EditableStream,
    private readonly random: Random,
  ) {
    super(head, value);
    const powers = [1];
    for (let i = 1; i < POWERS; i++) powers.push(powers[i - 1]! * head.decay);
    this.powers = powers;
  }

  /** Answers the element that it drives out. */
  add(element: Buffer, by: number): Buffer | undefined {
    const lowest = this.at(0)?.count ?? 0;
    const most = this.countUp(element, by);
    if (most < lowest) return undefined;
    const print = murmur32(element, PRINT_SEED);
    const place = this.placeOf(element);
    if (place !== undefined) {
      this.put(place, { print, count: most, element });
      this.sink(place);
      return undefined;
    }
    const out = this.at(0)?.element;
    if (out !== undefined) this.change(elementKey(out), undefined);
    this.put(0, { print, count: most, element });
    this.sink(0);
    return out;
  }

  save(): void {
    this.value.write([...this.changes.values()]);
  }

  protected override row(key: Buffer): Buffer | undefined {
    const change = this.changes.get(key.toString('latin1'));
    return change === undefined ? super.row(key) : change.value;
  }

  private change(key: Buffer, value: Buffer | undefined): void {
    this.changes.set(key.toString('latin1'), { key, value });
  }

  private put(place: number, placed: Placed): void {
    this.change(placeKey(place), encodeCounted(placed, placed.element));
    this.change(elementKey(placed.element), encodePlace(place));
  }

  /** In the element's cells; answers the highest count that is its own. */
  private countUp(element: Buffer, by: number): number {
    const print = murmur32(element, PRINT_SEED);
    let most = 0;
    for (const cell of this.cellsOf(element)) {
      const before = this.cellAt(cell) ?? { print, count: 0 };
      const after = before.print === print || before.count === 0 ? before.count + by : undefined;
      const next =
        after === undefined ? this.decayed(before, print, by) : { print, count: Math.min(after, COUNT_MAX) };
      if (next.print === print) most = Math.max(most, next.count);
      if (next.count !== before.count || next.print !== before.print)
        this.change(cellKey(cell), next.count === 0 ? undefined : encodeCounted(next));
    }
    return most;
  }

  /** Each of so many takes one off another's count, by a chance that falls with it; who takes the last one has the cell, with what is left. */
  private decayed(before: Counted, print: number, by: number): Counted {
    let { count } = before;
    for (let left = by; left > 0; left--) {
      if (this.random.float() >= this.chance(count)) continue;
      count--;
      if (count === 0) return { print, count: left };
    }
    return { print: before.print, count };
  }

  private chance(count: number): number {
    const { powers } = this;
    if (count < POWERS) return powers[count]!;
    const last = POWERS - 1;
    return power(powers[last]!, Math.floor(count / last)) * powers[count % last]!;
  }

  /** Puts the one at this place below those that are lower. */
  private sink(place: number): void {
    const { k } = this.head;
    const moving = this.at(place)!;
    let at = place;
    for (;;) {
      const left = 2 * at + 1;
      if (left >= k) break;
      const right = left + 1;
      const child = right < k && this.countAt(right) < this.countAt(left) ? right : left;
      if (this.countAt(child) > moving.count || (at !== place && this.countAt(child) === moving.count)) break;
      const below = this.at(child);
      if (below === undefined) this.change(placeKey(at), undefined);
      else this.put(at, below);
      at = child;
    }
    if (at !== place) this.put(at, moving);
  }

  private countAt(place: number): number {
    return this.at(place)?.count ?? 0;
  }
}

/** Uses products alone, which are the same on every machine. */
function power(base: number, exponent: number): number {
  let result = 1;
  let square = base;
  for (let left = exponent; left > 0; left = Math.floor(left / 2)) {
    if (left % 2 === 1) result *= square;
    square *= square;
  }
  return result;
}
