/** Some of the names that were written lately: they show where a table by range is written to. */
import { type Interval, isWithin } from '../model/position.js';

/** One of this many names is kept. */
const EVERY = 16;
const KEPT = 64;
/** With fewer names than this, `mostIn` gives no result. */
const FEWEST = 32;

export class WrittenNames {
  private readonly names: string[] = [];
  private seen = 0;

  saw(name: string): void {
    if (this.seen % EVERY === 0) this.names[(this.seen / EVERY) % KEPT] = name;
    this.seen++;
  }

  /** The names between which most of those in the interval lie; undefined when too few are known. */
  mostIn(interval: Interval): readonly [low: string, high: string] | undefined {
    const inOrder = this.names.filter((name) => isWithin(name, interval)).sort();
    const outside = Math.floor(inOrder.length / 10);
    return inOrder.length < FEWEST ? undefined : [inOrder[outside]!, inOrder.at(-1 - outside)!];
  }
}
