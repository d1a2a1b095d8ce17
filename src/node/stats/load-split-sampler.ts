/**
 * Samples which keys of a slot are used together: for some commands, transactions and scripts that its leader runs, the positions of the first
 * and the last key. So PM sees where the slot can be cut without separating keys that are used together (pm/slots/load-split-key.ts).
 *
 * A use is one command, transaction or script. Samples are taken only while the node is busy, since only then are slots split for their load.
 */

import type { PossibleCut } from '../../cluster/activity.js';
import {
  CUT_BYTES_MAX,
  compared,
  earlierOf,
  type Interval,
  isBefore,
  isByName,
  isWithin,
  laterOf,
  type Position,
  positionOfKey,
} from '../../slot/model/position.js';
import { unpacked } from '../../util/bytes.js';

/** Samples that are kept: the newest. */
const USES_MAX = 512;
/** Samples in a second, so that the kept ones cover some seconds. */
const USES_A_SECOND = 64;
const CUTS_MAX = 32;

export interface Use {
  readonly from: Position;
  readonly to: Position;
}

export class SampledUses {
  private readonly uses: Use[] = [];
  private oldest = 0;
  /** Uses since the last sampled one. */
  private unseen = 0;
  /** One use in so many is sampled. */
  private oneIn = 1;
  /** Commands left in the current use; 0: the next command begins a new one. */
  private runsLeft = 0;
  private isSampled = false;
  private use: Use | undefined;

  constructor(private readonly byName: boolean) {}

  /** Sets the interval between samples. It is odd, so that clients that repeat a few commands in turn are not always sampled at the same one. */
  pace(commandsPerSecond: number): void {
    this.oneIn = Math.floor(commandsPerSecond / USES_A_SECOND) | 1;
  }

  /** Called when a transaction of `runs` commands begins, also when it has to begin again. */
  begin(runs: number): void {
    this.runsLeft = runs;
    this.use = undefined;
    this.unseen++;
    this.isSampled = this.unseen >= this.oneIn;
    if (this.isSampled) this.unseen = 0;
  }

  /** To be called before a command runs. False: it isn't sampled, and `ended` must not be called. */
  beginRun(): boolean {
    if (this.runsLeft === 0) this.begin(1);
    if (this.isSampled) return true;
    this.runsLeft--;
    return false;
  }

  /** Adds keys to the current sample: a command's own, or those of a call that a script makes. */
  touched(keysOf: () => readonly Buffer[]): void {
    if (!this.isSampled) return;
    for (const key of keysOf()) {
      const position = positionOfKey(key.subarray(0, this.byName ? CUT_BYTES_MAX : key.length), this.byName);
      const { from, to } = this.use ?? { from: position, to: position };
      this.use = { from: earlierOf(from, position), to: laterOf(to, position) };
    }
  }

  /** To be called after a sampled command has run. */
  ended(): void {
    this.runsLeft--;
    if (this.runsLeft > 0 || this.use === undefined) return;
    this.uses[this.oldest] = this.use;
    this.oldest = (this.oldest + 1) % USES_MAX;
    this.use = undefined;
  }

  /** Possible cuts of a slot that has this interval now. */
  cuts(interval: Interval): readonly PossibleCut[] {
    const inOrder = [...this.uses.slice(this.oldest), ...this.uses.slice(0, this.oldest)];
    return possibleCuts(inOrder, interval);
  }
}

/**
 * Places to cut the interval, each with the number of uses left of it, right of it, and across it. Pure.
 *
 * The places come from the older half of the samples, and the newer half is counted. So with ascending keys all counted uses lie right of every
 * place, which shows that no cut would share the load. Uses outside the interval date from before a split, and are left out.
 */
export function possibleCuts(inOrder: readonly Use[], interval: Interval): readonly PossibleCut[] {
  const own = inOrder.filter(({ from, to }) => isWithin(from, interval) && isWithin(to, interval));
  const half = Math.floor(own.length / 2);
  const [older, counted] = [own.slice(0, half), own.slice(half)];
  // Take both ends: if all uses begin with the same key, only a cut after it shows that they span more.
  const ends = older.flatMap(({ from, to }) => [from, to]).sort(compared);
  const places = new Set<Position>();
  for (let part = 1; part <= CUTS_MAX; part++) {
    const place = ends[Math.floor((part * (ends.length - 1)) / CUTS_MAX)];
    if (place !== undefined && isBefore(interval.from, place)) places.add(place);
  }
  return [...places].map((place) => {
    const left = counted.filter(({ to }) => isBefore(to, place)).length;
    const right = counted.filter(({ from }) => !isBefore(from, place)).length;
    const at = isByName(place) ? { at: 0, atKey: unpacked(place) } : { at: place, atKey: new Uint8Array() };
    return { ...at, left, right, across: counted.length - left - right };
  });
}
