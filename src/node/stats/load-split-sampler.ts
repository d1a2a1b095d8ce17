/**
 * Samples which keys of a slot are used together: for some commands, transactions and scripts that its leader runs, the positions of the first
 * and the last key. So PM sees where the slot can be cut without separating keys that are used together (pm/slots/load-split-key.ts).
 *
 * A use is one command, transaction or script. Samples are taken only while the node is busy, since only then are slots split for their load.
 */

import type { PossibleCut } from '../../cluster/activity.js';
import {
  comparePositions,
  type Interval,
  isBefore,
  isByName,
  isWithin,
  maxPosition,
  minPosition,
  type Position,
  positionOfKey,
  SPLIT_KEY_BYTES_MAX,
} from '../../slot/model/position.js';
import { fromLatin1 } from '../../util/bytes.js';

/** Samples that are kept: the newest. */
const SAMPLES_MAX = 512;
/** Samples in a second, so that the kept ones cover some seconds. */
const SAMPLES_PER_SECOND = 64;
const SPLIT_CANDIDATES_MAX = 32;

export interface KeySpan {
  readonly from: Position;
  readonly to: Position;
}

export class LoadSplitSampler {
  private readonly samples: KeySpan[] = [];
  private oldest = 0;
  /** Uses since the last sampled one. */
  private requestsSinceSample = 0;
  /** One use in so many is sampled. */
  private sampleInterval = 1;
  /** Commands left in the current use; 0: the next command begins a new one. */
  private commandsLeft = 0;
  private isSampled = false;
  private currentSpan: KeySpan | undefined;

  constructor(private readonly isByRange: boolean) {}

  /** Sets the interval between samples. It is odd, so that clients that repeat a few commands in turn are not always sampled at the same one. */
  adjustRate(commandsPerSecond: number): void {
    this.sampleInterval = Math.floor(commandsPerSecond / SAMPLES_PER_SECOND) | 1;
  }

  /** Called when a transaction of `runs` commands begins, also when it has to begin again. */
  beginRequest(commandCount: number): void {
    this.commandsLeft = commandCount;
    this.currentSpan = undefined;
    this.requestsSinceSample++;
    this.isSampled = this.requestsSinceSample >= this.sampleInterval;
    if (this.isSampled) this.requestsSinceSample = 0;
  }

  /** To be called before a command runs. False: it isn't sampled, and `ended` must not be called. */
  beginCommand(): boolean {
    if (this.commandsLeft === 0) this.beginRequest(1);
    if (this.isSampled) return true;
    this.commandsLeft--;
    return false;
  }

  /** Adds keys to the current sample: a command's own, or those of a call that a script makes. */
  addKeys(getKeys: () => readonly Buffer[]): void {
    if (!this.isSampled) return;
    for (const key of getKeys()) {
      const position = positionOfKey(
        key.subarray(0, this.isByRange ? SPLIT_KEY_BYTES_MAX : key.length),
        this.isByRange,
      );
      const { from, to } = this.currentSpan ?? { from: position, to: position };
      this.currentSpan = { from: minPosition(from, position), to: maxPosition(to, position) };
    }
  }

  /** To be called after a sampled command has run. */
  endCommand(): void {
    this.commandsLeft--;
    if (this.commandsLeft > 0 || this.currentSpan === undefined) return;
    this.samples[this.oldest] = this.currentSpan;
    this.oldest = (this.oldest + 1) % SAMPLES_MAX;
    this.currentSpan = undefined;
  }

  /** Possible cuts of a slot that has this interval now. */
  splitCandidates(interval: Interval): readonly PossibleCut[] {
    const inOrder = [...this.samples.slice(this.oldest), ...this.samples.slice(0, this.oldest)];
    return findSplitCandidates(inOrder, interval);
  }
}

/**
 * Places to cut the interval, each with the number of uses left of it, right of it, and across it. Pure.
 *
 * The places come from the older half of the samples, and the newer half is counted. So with ascending keys all counted uses lie right of every
 * place, which shows that no cut would share the load. Uses outside the interval date from before a split, and are left out.
 */
export function findSplitCandidates(inOrder: readonly KeySpan[], interval: Interval): readonly PossibleCut[] {
  const inRange = inOrder.filter(({ from, to }) => isWithin(from, interval) && isWithin(to, interval));
  const half = Math.floor(inRange.length / 2);
  const [older, counted] = [inRange.slice(0, half), inRange.slice(half)];
  // Take both ends: if all uses begin with the same key, only a cut after it shows that they span more.
  const endpoints = older.flatMap(({ from, to }) => [from, to]).sort(comparePositions);
  const positions = new Set<Position>();
  for (let part = 1; part <= SPLIT_CANDIDATES_MAX; part++) {
    const position = endpoints[Math.floor((part * (endpoints.length - 1)) / SPLIT_CANDIDATES_MAX)];
    if (position !== undefined && isBefore(interval.from, position)) positions.add(position);
  }
  return [...positions].map((position) => {
    const left = counted.filter(({ to }) => isBefore(to, position)).length;
    const right = counted.filter(({ from }) => !isBefore(from, position)).length;
    const at = isByName(position)
      ? { at: 0, atKey: fromLatin1(position) }
      : { at: position, atKey: new Uint8Array() };
    return { ...at, left, right, across: counted.length - left - right };
  });
}
