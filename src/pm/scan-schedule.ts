/**
 * Decides in which ticks the placement manager (PM) scans all slots, which the planners, the leader balancer
 * and stall detection each do. While the cluster is changing, PM scans in every tick. An idle cluster is
 * scanned less often, because its scans find something only when a timeout has expired.
 */
import type { State } from './model.js';
import type { NodeRegistry } from './nodes/registry.js';

/**
 * The cluster is idle once nothing has changed for this long. It exceeds the time that the leader balancer
 * waits for a new leader or a restarted node, so that balancing is not delayed.
 */
const IDLE_AFTER_MS = 12_000;
/** The interval between the scans of an idle cluster. Up to a hundred slots are scanned in every tick. */
const IDLE_INTERVAL_MS_PER_SLOT = 8;
const IDLE_INTERVAL_MS_MAX = 10_000;

export class ScanSchedule {
  private lastState: State | undefined;
  private lastSummary = '';
  private changedAtMs = 0;
  private scannedAtMs = 0;

  constructor(private readonly registry: Pick<NodeRegistry, 'changeCount' | 'isAlive'>) {}

  /**
   * Returns whether this tick should scan the slots. `hasUnfinishedWork` is true while an operation, split,
   * merge or membership change is in progress.
   */
  isDue(state: State, hasUnfinishedWork: boolean, nowMs: number): boolean {
    const { registry } = this;
    // A node that stops reporting causes no event, so liveness is compared directly.
    const summary = [
      registry.changeCount,
      ...state.nodes.map(({ nodeId }) => registry.isAlive(nodeId)),
    ].join();
    if (hasUnfinishedWork || state !== this.lastState || summary !== this.lastSummary)
      this.changedAtMs = nowMs;
    this.lastState = state;
    this.lastSummary = summary;
    const slots = state.tables.reduce((sum, { groups }) => sum + groups.length, 0);
    const idleIntervalMs = Math.min(IDLE_INTERVAL_MS_MAX, slots * IDLE_INTERVAL_MS_PER_SLOT);
    if (nowMs - this.changedAtMs >= IDLE_AFTER_MS && nowMs - this.scannedAtMs < idleIntervalMs) return false;
    this.scannedAtMs = nowMs;
    return true;
  }
}
