/**
 * Checks whether keys have changed since a moment, for reads over several slots that take no locks (docs/units.md).
 *
 * The slot's leader counts changes from the first such read on. Many keys share a counter, so an unchanged key may be reported as changed, but never
 * the other way round. Marks of another leader, or of this one in an earlier term, prove nothing.
 */

/** Number of counters, a power of two. */
const COUNTERS = 8192;

export class ChangeMarks {
  private counters: Float64Array | undefined;
  private count = 0;
  private epoch = 0;

  /** Forgets all marks. `epoch` is random, so that another leader's marks are not mistaken for this one's. */
  restart(epoch: number): void {
    this.epoch = epoch;
    this.counters = undefined;
  }

  /** The present moment, for `isUnchanged`. */
  now(): string {
    this.counters ??= new Float64Array(COUNTERS);
    return `${this.epoch}:${this.count}`;
  }

  touched(name: string): void {
    if (this.counters !== undefined) this.counters[counterOf(name)] = ++this.count;
  }

  touchedAll(): void {
    this.counters?.fill(++this.count);
  }

  /** `names` is undefined for all keys that the slot has, or might have. */
  isUnchanged(names: readonly string[] | undefined, mark: string): boolean {
    const { counters } = this;
    const [epoch, count] = mark.split(':').map(Number);
    if (names === undefined) return counters !== undefined && epoch === this.epoch && count === this.count;
    return (
      counters !== undefined &&
      epoch === this.epoch &&
      names.every((name) => counters[counterOf(name)]! <= count!)
    );
  }
}

function counterOf(name: string): number {
  let hash = 0;
  for (let at = 0; at < name.length; at++) hash = (Math.imul(hash, 31) + name.charCodeAt(at)) | 0;
  return (hash ^ (hash >>> 15)) & (COUNTERS - 1);
}
