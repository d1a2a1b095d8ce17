/**
 * Decides which tables have their leaders spread over the nodes instead of on one home node
 * (`pm/home-nodes.ts`). Spreading lets a table use several event loops, but makes every request that spans
 * slots cross the network. It therefore pays only for a table that saturates its home with requests that rarely
 * span slots. Even then it may not, because each leader batches fewer writes, so PM checks the result.
 */
import type { Env } from '../runtime/env.js';
import { maxOf } from '../util/lists.js';
import { countLeaders, type SlotLeadership } from './home-nodes.js';
import type { NodeRegistry } from './nodes/registry.js';
import { CROSSING_FRACTION_MAX } from './slots/load-split-key.js';
import { MEASURED_AFTER_MS } from './slots/utilization.js';

/** The share of an event loop at which a table saturates its home, unless `split-busy` sets another. */
const BUSY_UTILIZATION = 0.75;
/** A table stays spread for this long after it was last busy, so that bursts do not move leaders back and forth. */
const SPREAD_FOR_MS = 600_000;
/** A table that was spread for its load stays busy down to this multiple of the threshold. */
const KEEP_FACTOR = 0.5;
/**
 * Leaders are also apart after a failover, and a new PM leader does not know why they are. The load of such a table
 * includes its nodes' work as followers, so it can be twice what one home would have.
 */
const ADOPT_FACTOR = 2;
/** A table counts as spread already if no node leads more than this share of its slots. */
const SPREAD_SHARE_MAX = 2 / 3;
/** After this time, the leaders have moved, and their load is known. */
const TRIAL_MS = 2 * MEASURED_AFTER_MS;
/** A busy table returns to its home if spreading has left it less than this share of its rate. */
const TRIAL_RATE_MIN = 0.95;
const RETRY_AFTER_MS = 3_600_000;

/** The last attempt to spread a table. */
interface Trial {
  readonly startMs: number;
  readonly commandsBefore: number;
  hasFailed: boolean | undefined;
}

export class TableSpreading {
  /** When each table was last busy, oldest first. */
  private readonly busyAtMs = new Map<number, number>();
  private readonly trials = new Map<number, Trial>();

  constructor(
    private readonly env: Pick<Env, 'monotonicMs'>,
    private readonly nodes: Pick<NodeRegistry, 'utilization' | 'leaderOf'>,
    private readonly busyUtilization = BUSY_UTILIZATION,
  ) {}

  /** `slots` are those of one table. Called in every round of balancing. */
  isSpread(slots: readonly SlotLeadership[]): boolean {
    const nowMs = this.env.monotonicMs();
    const { tableId } = slots[0]!;
    this.forgetIdleTables(nowMs);
    const groupIds = slots.map(({ groupId }) => groupId);
    const { utilization, commands, crossingFraction } = this.nodes.utilization.sustainedLoadOf(
      groupIds,
      nowMs,
    );
    const trial = this.trials.get(tableId);
    if (trial !== undefined && nowMs >= trial.startMs + TRIAL_MS)
      trial.hasFailed ??=
        utilization >= this.busyUtilization && commands < TRIAL_RATE_MIN * trial.commandsBefore;
    if (crossingFraction > CROSSING_FRACTION_MAX || trial?.hasFailed) {
      this.busyAtMs.delete(tableId);
      return false;
    }
    const areLeadersApart = maxOf(countLeaders(slots).values()) <= slots.length * SPREAD_SHARE_MAX;
    const isBusy = areLeadersApart
      ? utilization >= this.busyUtilization * (this.busyAtMs.has(tableId) ? KEEP_FACTOR : ADOPT_FACTOR)
      : utilization >= this.busyUtilization && this.hasSpareNode(slots, nowMs);
    if (isBusy) {
      if (!areLeadersApart && slots.length > 1 && !this.busyAtMs.has(tableId))
        this.trials.set(tableId, { startMs: nowMs, commandsBefore: commands, hasFailed: undefined });
      this.busyAtMs.delete(tableId);
      this.busyAtMs.set(tableId, nowMs);
    }
    // A busy table with one slot is remembered too, so that its halves get different leaders once it has split.
    if (this.busyAtMs.has(tableId)) return slots.length > 1;
    // A new PM leader has no measurements yet, and must not gather a table that its predecessor has spread.
    return (
      areLeadersApart && groupIds.every((id) => nowMs - this.nodes.leaderOf(id)!.sinceMs < MEASURED_AFTER_MS)
    );
  }

  private hasSpareNode(slots: readonly SlotLeadership[], nowMs: number): boolean {
    const members = new Set(slots.flatMap(({ memberNodeIds }) => memberNodeIds));
    return members.values().some((nodeId) => this.nodes.utilization.hasHeadroom(nodeId, nowMs));
  }

  private forgetIdleTables(nowMs: number): void {
    for (const [tableId, { startMs }] of this.trials)
      if (startMs + RETRY_AFTER_MS <= nowMs) this.trials.delete(tableId);
    for (const [tableId, atMs] of this.busyAtMs) {
      if (atMs + SPREAD_FOR_MS > nowMs) return;
      this.busyAtMs.delete(tableId);
    }
  }
}
