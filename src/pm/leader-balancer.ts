/**
 * The leader balancer of the placement manager (PM). It decides when to transfer Raft leadership between
 * nodes, and limits the rate of transfers. `pm/home-nodes.ts` chooses the transfers.
 *
 * An election or a restarted node must never trigger a storm of transfers, so these rules apply:
 * - A leader moves only if its group has the desired members, it has led for `STABLE_AFTER_MS`, and the
 *   target has been up for as long and is nearly caught up.
 * - After a transfer is requested, the group is left alone for `TRANSFER_COOLDOWN_MS`, whether or not the
 *   transfer succeeded.
 * - Each round requests only a few transfers, or those of one table that changes its home. It assumes that
 *   recently requested transfers have succeeded, because it would otherwise relieve the same node twice.
 */

import { splittingOrMergingGroups } from '../cluster/changing-groups.js';
import { desiredNodeIds, matchesDesiredMembers } from '../cluster/group-members.js';
import { userTables } from '../cluster/manager-table.js';
import type { GroupInfo, ReplicaReport, TransferOrder } from '../cluster/topology.js';
import type { Env } from '../runtime/env.js';
import { reportedMismatches } from './consistency/mismatches.js';
import { planLeaders, type SlotLeadership } from './home-nodes.js';
import type { State } from './model.js';
import type { LeaderView, NodeRegistry } from './nodes/registry.js';
import { TableSpreading } from './table-spreading.js';

const STABLE_AFTER_MS = 10_000;
/** A requested transfer is assumed to have succeeded for this long. */
const TRANSFER_PENDING_MS = 10_000;
const TRANSFER_COOLDOWN_MS = 30_000;
/** A leader that an operator chose is left alone for longer than one that the balancer chose. */
const MANUAL_TRANSFER_COOLDOWN_MS = 300_000;
/**
 * Planning visits every slot, so after a round without transfers the next round is delayed by this much per
 * slot. That is five seconds for ten thousand slots, and less than one PM tick for a hundred.
 */
const IDLE_DELAY_MS_PER_SLOT = 0.5;
/**
 * A round requests at most this many transfers, or `TRANSFERS_PER_ROUND_FRACTION` of all slots if that is
 * more. This keeps the number of rounds from growing with the number of slots.
 */
const TRANSFERS_PER_ROUND = 32;
const TRANSFERS_PER_ROUND_FRACTION = 0.01;
const LAG_ENTRIES_MAX = 1000;
const UNAPPLIED_ENTRIES_MAX = 64;

export interface LeaderSettings {
  /** The name of the node that should lead every group that it can. */
  readonly preferredLeader?: string | undefined;
  /** Spreads the leaders of every table, whatever its load. */
  readonly spreadLeaders?: boolean;
  /** `busy` is the share of an event loop at which a slot is split, and its table spread. */
  readonly autoSplitLimits?: { readonly busy?: number };
}

export class LeaderBalancer {
  private readonly spreading: TableSpreading;
  private nextPlanMs = Number.NEGATIVE_INFINITY;
  private readonly cooldownUntilMs = new Map<number, number>();
  private readonly pending = new Map<number, { readonly toNodeId: number; readonly untilMs: number }>();

  constructor(
    private readonly env: Env,
    private readonly nodeRegistry: NodeRegistry,
    private readonly settings: LeaderSettings,
  ) {
    this.spreading = new TableSpreading(env, nodeRegistry, settings.autoSplitLimits?.busy || undefined);
  }

  /** Excludes the group from balancing for a while, because an operator has just chosen its leader. */
  startCooldown(groupId: number): void {
    this.cooldownUntilMs.set(groupId, this.env.monotonicMs() + MANUAL_TRANSFER_COOLDOWN_MS);
    this.pending.delete(groupId);
  }

  /** Returns the transfers to request now, keyed by the node that currently leads each group. */
  plan(state: State): ReadonlyMap<number, readonly TransferOrder[]> {
    const nowMs = this.env.monotonicMs();
    if (nowMs < this.nextPlanMs) return new Map();
    this.dropExpired();
    const mismatches = reportedMismatches(state.nodes, this.nodeRegistry);
    const alive = new Set(
      state.nodes.map(({ nodeId }) => nodeId).filter((id) => this.nodeRegistry.isAlive(id)),
    );
    // Skip PM's metadata table, because moving its leader would move PM leadership as well.
    const groups = userTables(state.tables).flatMap((table) => {
      const changing = splittingOrMergingGroups(table);
      // Two slots that are being merged must stay with the same leader node. If replicas have diverged, new
      // ones are copied from the leader, so only an operator may choose it.
      const isPinned = ({ groupId }: GroupInfo): boolean =>
        changing.has(groupId) || mismatches.get(groupId)?.hasMajority === false;
      return table.groups.flatMap((group) => this.leadership(table.tableId, group, isPinned(group), alive));
    });
    const preferred = preferredNodeIds(state, this.settings.preferredLeader);
    const moves = planLeaders(groups, {
      isSpread: (slots) => this.settings.spreadLeaders || this.spreading.isSpread(slots),
      isPreferred: (nodeId) => preferred.has(nodeId),
      maySwap: this.pending.size === 0 && preferred.size === 0,
      movesMax: Math.max(TRANSFERS_PER_ROUND, Math.floor(groups.length * TRANSFERS_PER_ROUND_FRACTION)),
    });
    const orders = [...moves].map(([groupId, toNodeId]): TransferOrder => ({ groupId, toNodeId }));
    if (orders.length === 0) this.nextPlanMs = nowMs + groups.length * IDLE_DELAY_MS_PER_SLOT;
    for (const { groupId, toNodeId } of orders) {
      this.cooldownUntilMs.set(groupId, nowMs + TRANSFER_COOLDOWN_MS);
      this.pending.set(groupId, { toNodeId, untilMs: nowMs + TRANSFER_PENDING_MS });
    }
    return Map.groupBy(orders, ({ groupId }) => this.nodeRegistry.leaderOf(groupId)!.nodeId);
  }

  /**
   * Describes the group for the balancing algorithm, or returns an empty list if it has no leader. A group
   * that must keep its leader is still counted, with that leader as its only target.
   */
  private leadership(
    tableId: number,
    group: GroupInfo,
    isPinned: boolean,
    alive: ReadonlySet<number>,
  ): readonly SlotLeadership[] {
    const leader = this.nodeRegistry.leaderOf(group.groupId);
    if (leader === undefined) return [];
    const { groupId } = group;
    const leaderNodeId = this.pending.get(groupId)?.toNodeId ?? leader.nodeId;
    const mayMove = !isPinned && this.isStable(group, leader);
    const others = mayMove ? this.eligibleFollowers(group, leader) : [];
    const load = this.nodeRegistry.sustainedLoadOf(groupId);
    const targetNodeIds = [leaderNodeId, ...others];
    const members = desiredNodeIds(group).filter((nodeId) => alive.has(nodeId));
    const memberNodeIds = [...new Set([...targetNodeIds, ...members])];
    return [{ groupId, tableId, leaderNodeId, targetNodeIds, memberNodeIds, load }];
  }

  private isStable(group: GroupInfo, leader: LeaderView): boolean {
    const ledForMs = this.env.monotonicMs() - leader.sinceMs;
    const isCoolingDown = ledForMs < STABLE_AFTER_MS || this.cooldownUntilMs.has(group.groupId);
    return !isCoolingDown && hasDesiredMembers(group, leader.report);
  }

  private eligibleFollowers(group: GroupInfo, leader: LeaderView): readonly number[] {
    return this.nodeRegistry.nodesWithReplica(group.groupId).filter((nodeId) => {
      const replica = this.nodeRegistry.replicaOf(nodeId, group.groupId);
      const follows = replica?.role === 'follower' && replica.term === leader.report.term;
      // A new leader serves nothing until it has applied its log, which is slow with a cold cache. A
      // single split or merge can also take long, because a node applies them one at a time.
      const isCaughtUp =
        follows &&
        replica.keysOf === leader.report.keysOf &&
        replica.lastIndex + LAG_ENTRIES_MAX >= leader.report.lastIndex &&
        replica.appliedIndex + UNAPPLIED_ENTRIES_MAX >= replica.commitIndex;
      return isCaughtUp && this.nodeRegistry.upForMs(nodeId) >= STABLE_AFTER_MS;
    });
  }

  private dropExpired(): void {
    const nowMs = this.env.monotonicMs();
    for (const [groupId, untilMs] of this.cooldownUntilMs)
      if (untilMs <= nowMs) this.cooldownUntilMs.delete(groupId);
    for (const [groupId, { untilMs }] of this.pending) if (untilMs <= nowMs) this.pending.delete(groupId);
  }
}

/**
 * Returns the ids of the nodes with this name. There are several if a node was wiped and joined again, but
 * only one of them is alive.
 */
export function preferredNodeIds(state: State, name: string | undefined): ReadonlySet<number> {
  return new Set(state.nodes.filter((node) => node.name === name).map(({ nodeId }) => nodeId));
}

/** Returns whether the group has its desired members. */
function hasDesiredMembers(group: GroupInfo, { configuration }: ReplicaReport): boolean {
  return configuration === undefined
    ? group.members === undefined
    : matchesDesiredMembers(group, configuration);
}
