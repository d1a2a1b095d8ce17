/**
 * Approximates how recently or how often each key was used, for the eviction policies. It is a count-min sketch:
 * a key maps to two cells, which it may share with other keys, and the colder cell gives its estimate. A
 * collision can only make a cold key look warmer.
 *
 * The sketch stores no key names and is never written to disk, so it covers more keys than fit in memory, and a
 * read causes no write.
 */

/** `lru` tracks the time of the last access, `lrm` that of the last modification, and `lfu` the frequency. */
export type AccessMeasure = 'lru' | 'lrm' | 'lfu';

const CELLS_MIN = 1 << 14;
const CELLS_MAX = 1 << 24;
const CELLS_PER_KEY = 4;
const CELL_MAX = 0xffff;
/** The logical clock advances this many times while as many cells are updated as the sketch has. */
const TICKS_PER_TURNOVER = 1024;
/** All frequencies are halved after this many accesses per cell. */
const ACCESSES_PER_HALVING = 4;

export class AccessSketch {
  private cells = new Uint16Array(CELLS_MIN);
  /** The logical clock. It wraps around, and skips 0, which marks a cell that was never used. */
  private now = 1;
  /** Number of updates since the clock last advanced, or the frequencies were last halved. */
  private updates = 0;
  private lastName: string | undefined;

  constructor(readonly measure: AccessMeasure) {}

  /** Grows the sketch for this many keys, and keeps its estimates. */
  reserve(keys: number): void {
    while (this.cells.length < Math.min(keys * CELLS_PER_KEY, CELLS_MAX)) {
      const larger = new Uint16Array(2 * this.cells.length);
      larger.set(this.cells);
      larger.set(this.cells, this.cells.length);
      this.cells = larger;
    }
  }

  onRead(name: string): void {
    if (this.measure !== 'lrm') this.onWrite(name);
  }

  onWrite(name: string): void {
    // One command usually looks up its key several times.
    if (name === this.lastName) return;
    this.lastName = name;
    const hash = hashName(name);
    const mask = this.cells.length - 1;
    if (this.measure === 'lfu') this.increment(hash & mask, mix(hash) & mask);
    else this.stamp(hash & mask, mix(hash) & mask);
  }

  /** Returns a number that is higher for a key that should be evicted sooner. */
  coldness(name: string): number {
    const hash = hashName(name);
    const mask = this.cells.length - 1;
    const [first, second] = [this.cells[hash & mask]!, this.cells[mix(hash) & mask]!];
    return this.measure === 'lfu' ? -Math.min(first, second) : Math.max(this.age(first), this.age(second));
  }

  private age(stamp: number): number {
    return stamp === 0 ? CELL_MAX + 1 : (this.now - stamp) & CELL_MAX;
  }

  private stamp(first: number, second: number): void {
    const { cells, now } = this;
    if (cells[first] === now && cells[second] === now) return;
    cells[first] = now;
    cells[second] = now;
    if (++this.updates < cells.length / TICKS_PER_TURNOVER) return;
    this.updates = 0;
    this.now = (now % CELL_MAX) + 1;
  }

  /** Raises only the cells that hold the current estimate (a conservative update). */
  private increment(first: number, second: number): void {
    const { cells } = this;
    const count = Math.min(cells[first]! + 1, cells[second]! + 1, CELL_MAX);
    cells[first] = Math.max(cells[first]!, count);
    cells[second] = Math.max(cells[second]!, count);
    if (++this.updates < cells.length * ACCESSES_PER_HALVING) return;
    this.updates = 0;
    for (let at = 0; at < cells.length; at++) cells[at]! >>= 1;
  }
}

function hashName(name: string): number {
  let hash = 0x811c9dc5;
  for (let at = 0; at < name.length; at++) hash = Math.imul(hash ^ name.charCodeAt(at), 0x01000193);
  return mix(hash);
}

/** MurmurHash3's finalizer. */
function mix(value: number): number {
  const first = Math.imul(value ^ (value >>> 16), 0x85ebca6b);
  const second = Math.imul(first ^ (first >>> 13), 0xc2b2ae35);
  return second ^ (second >>> 16);
}
