/**
 * Sampling for load-based splitting. For some of the requests that the leader of a slot (shard) runs, this
 * records the lowest and highest position of the request's keys. A key's *position* is its place in the
 * table's order: its hash slot or, in a range-partitioned table (`isByRange`), its name. The placement
 * manager uses the samples to choose a split key that does not separate keys that are accessed together
 * (`pm/slots/load-split-key.ts`).
 *
 * A request is one command, transaction or script. Samples are taken only while the node is busy, because
 * only then are slots split by load.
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

/** Number of most recent samples that are kept. */
const SAMPLES_MAX = 512;
/** Target sampling rate, chosen so that the retained samples cover several seconds. */
const SAMPLES_PER_SECOND = 64;
const SPLIT_CANDIDATES_MAX = 32;

export interface KeySpan {
  readonly from: Position;
  readonly to: Position;
}

export class LoadSplitSampler {
  private readonly samples: KeySpan[] = [];
  private oldest = 0;
  /** Number of requests since the last sampled one. */
  private requestsSinceSample = 0;
  /** One in this many requests is sampled. */
  private sampleInterval = 1;
  /** Commands left in the current request. If it is 0, the next command starts a new request. */
  private commandsLeft = 0;
  private isSampled = false;
  private currentSpan: KeySpan | undefined;

  constructor(private readonly isByRange: boolean) {}

  /**
   * Sets the sampling interval from the current load. The interval is odd, so that a client that cycles
   * through a few commands is not always sampled at the same one.
   */
  adjustRate(commandsPerSecond: number): void {
    this.sampleInterval = Math.floor(commandsPerSecond / SAMPLES_PER_SECOND) | 1;
  }

  /** Called when a transaction of `commandCount` commands starts or restarts. */
  beginRequest(commandCount: number): void {
    this.commandsLeft = commandCount;
    this.currentSpan = undefined;
    this.requestsSinceSample++;
    this.isSampled = this.requestsSinceSample >= this.sampleInterval;
    if (this.isSampled) this.requestsSinceSample = 0;
  }

  /**
   * Must be called before a command runs. Returns false if the command is not sampled, in which case
   * `endCommand` must not be called.
   */
  beginCommand(): boolean {
    if (this.commandsLeft === 0) this.beginRequest(1);
    if (this.isSampled) return true;
    this.commandsLeft--;
    return false;
  }

  /**
   * Adds keys to the current sample. They are either a command's own keys or those of a call that a script
   * makes.
   */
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

  /** Must be called after a sampled command has run. */
  endCommand(): void {
    this.commandsLeft--;
    if (this.commandsLeft > 0 || this.currentSpan === undefined) return;
    this.samples[this.oldest] = this.currentSpan;
    this.oldest = (this.oldest + 1) % SAMPLES_MAX;
    this.currentSpan = undefined;
  }

  /**
   * Returns the candidate split keys for a slot that currently covers `interval`. Each candidate is either a
   * hash slot (`at`) or a key name (`atKey`).
   */
  splitCandidates(interval: Interval): readonly PossibleCut[] {
    const inOrder = [...this.samples.slice(this.oldest), ...this.samples.slice(0, this.oldest)];
    return findSplitCandidates(inOrder, interval);
  }
}

/**
 * Returns candidate split keys for the interval, each with the number of samples to its left, to its right,
 * and across it. This is a pure function.
 *
 * The candidates come from the older half of the samples, and the counts from the newer half. With ascending
 * keys, all counted samples are therefore to the right of every candidate, which shows that no split would
 * divide the load. Samples outside the interval predate a split, and are ignored.
 */
export function findSplitCandidates(inOrder: readonly KeySpan[], interval: Interval): readonly PossibleCut[] {
  const inRange = inOrder.filter(({ from, to }) => isWithin(from, interval) && isWithin(to, interval));
  const half = Math.floor(inRange.length / 2);
  const [older, counted] = [inRange.slice(0, half), inRange.slice(half)];
  // Use both endpoints. If all samples start with the same key, only a candidate after that key reveals that
  // they span more keys.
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
