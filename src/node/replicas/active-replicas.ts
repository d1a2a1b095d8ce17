/**
 * Lets a periodic loop (reports, changes of members) skip idle replicas: of a thousand on a node most sleep, and those don't change.
 *
 * The pump knows which ones are awake, and a replica whose group changes in the topology is kept for the next look (replicas.ts).
 * Every `FULL_SCAN_INTERVAL_MS` the loop gets all replicas, so that it also sees a change that woke none.
 */
import type { Env } from '../../runtime/env.js';
import type { NodeSlot } from '../node-slot.js';

const FULL_SCAN_INTERVAL_MS = 5000;

export interface ReplicaSource {
  all(): Iterable<NodeSlot>;
  awake(): Iterable<NodeSlot>;
  /** False once the replica was shut or removed. */
  isOpen(slot: NodeSlot): boolean;
}

export class RecentlyActiveReplicas {
  private marked = new Set<NodeSlot>();
  private fullScanDueMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly env: Pick<Env, 'monotonicMs'>,
    private readonly source: ReplicaSource,
  ) {}

  /** Makes the next `take` return this replica, even if it sleeps. */
  markActive(slot: NodeSlot): void {
    this.marked.add(slot);
  }

  /** Replicas that have been awake at any time since the last call, and those that were kept. */
  take(): readonly NodeSlot[] {
    const { marked, source } = this;
    this.marked = new Set();
    const nowMs = this.env.monotonicMs();
    if (nowMs >= this.fullScanDueMs) {
      this.fullScanDueMs = nowMs + FULL_SCAN_INTERVAL_MS;
      return [...source.all()];
    }
    for (const slot of source.awake()) marked.add(slot);
    return [...marked].filter((slot) => source.isOpen(slot));
  }
}
