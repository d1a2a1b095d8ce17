/**
 * Lets a periodic loop (reports, changes of members) skip idle replicas: of a thousand on a node most sleep, and those don't change.
 *
 * The pump knows which ones are awake, and a replica whose group changes in the topology is kept for the next look (replicas.ts).
 * Every `ALL_EVERY_MS` the loop gets all replicas, so that it also sees a change that woke none.
 */
import type { Env } from '../../runtime/env.js';
import type { NodeSlot } from '../node-slot.js';

const ALL_EVERY_MS = 5000;

export interface RestlessSource {
  all(): Iterable<NodeSlot>;
  awake(): Iterable<NodeSlot>;
  /** False once the replica was shut or removed. */
  isHere(slot: NodeSlot): boolean;
}

export class RestlessSlots {
  private kept = new Set<NodeSlot>();
  private allDueMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly env: Pick<Env, 'monotonicMs'>,
    private readonly source: RestlessSource,
  ) {}

  /** Makes the next `take` return this replica, even if it sleeps. */
  keep(slot: NodeSlot): void {
    this.kept.add(slot);
  }

  /** Replicas that have been awake at any time since the last call, and those that were kept. */
  take(): readonly NodeSlot[] {
    const { kept, source } = this;
    this.kept = new Set();
    const nowMs = this.env.monotonicMs();
    if (nowMs >= this.allDueMs) {
      this.allDueMs = nowMs + ALL_EVERY_MS;
      return [...source.all()];
    }
    for (const slot of source.awake()) kept.add(slot);
    return [...kept].filter((slot) => source.isHere(slot));
  }
}
