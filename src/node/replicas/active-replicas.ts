/**
 * Tracks recently active replicas, so that a periodic loop (for reports or membership changes, for example)
 * can skip the idle ones. A node may have a thousand replicas, but most of them are quiesced and do not
 * change.
 *
 * The Raft scheduler knows which replicas are awake. In addition, `node/replicas/replicas.ts` marks a replica
 * as active when its group changes in the topology. Occasionally the loop gets all replicas,
 * so it also sees changes that woke none of them.
 */
import type { Env } from '../../runtime/env.js';
import type { NodeSlot } from '../node-slot.js';

/** The interval between full scans grows with the number of replicas, so that their cost per second does not. */
const FULL_SCAN_MS_MIN = 5000;
const FULL_SCAN_MS_PER_REPLICA = 20;

export interface ReplicaSource {
  all(): Iterable<NodeSlot>;
  awake(): Iterable<NodeSlot>;
  /** Returns false once the replica has been quarantined or removed. */
  isOpen(slot: NodeSlot): boolean;
}

export class RecentlyActiveReplicas {
  private marked = new Set<NodeSlot>();
  private fullScanDueMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly env: Pick<Env, 'monotonicMs'>,
    private readonly source: ReplicaSource,
  ) {}

  /** Makes the next `take` return this replica, even if it is quiesced. */
  markActive(slot: NodeSlot): void {
    this.marked.add(slot);
  }

  /** Returns the replicas that have been awake or were marked as active since the previous call. */
  take(): readonly NodeSlot[] {
    const { marked, source } = this;
    this.marked = new Set();
    const nowMs = this.env.monotonicMs();
    if (nowMs >= this.fullScanDueMs) {
      const all = [...source.all()];
      this.fullScanDueMs = nowMs + Math.max(FULL_SCAN_MS_MIN, all.length * FULL_SCAN_MS_PER_REPLICA);
      return all;
    }
    for (const slot of source.awake()) marked.add(slot);
    return [...marked].filter((slot) => source.isOpen(slot));
  }
}
