/**
 * Decides when leaders move to other nodes, and how many at a time. leader-balance-plan.ts picks the leaders to move; once all nodes lead equally many
 * groups, leader-swap.ts does. An operator may name a preferred node: it gets all leaderships that it can have, under the conditions below, and
 * other nodes get them only while it is away.
 *
 * An election or a returning node must never set off a storm of transfers. So a leader is moved only when the group's members are the desired ones,
 * it has led for `STABLE_AFTER_MS`, and its successor has been up as long and is nearly caught up. After a transfer order the group is left alone for
 * `TRANSFER_COOLDOWN_MS`, whether its leader moved or not. Each round sends a few orders, and counts those of the last seconds as carried out: else it would
 * relieve the same node twice.
 */

import { splittingOrMergingGroups } from '../cluster/changing-groups.js';
import { matchesDesiredMembers } from '../cluster/group-members.js';
import { userTables } from '../cluster/manager-table.js';
import type { GroupInfo, ReplicaReport, TransferOrder } from '../cluster/topology.js';
import type { Env } from '../runtime/env.js';
import { groupBy } from '../util/group-by.js';
import { placeLeaders } from './leader-balance-plan.js';
import { type LoadedLeadership, planLeaderSwap } from './leader-swap.js';
import type { State } from './model.js';
import type { LeaderView, NodeRegistry } from './nodes/registry.js';

const STABLE_AFTER_MS = 10_000;
/** An order counts as carried out for this long. */
const TRANSFER_PENDING_MS = 10_000;
const TRANSFER_COOLDOWN_MS = 30_000;
/** A leader that an operator chose stays longer than one that the balancer chose. */
const MANUAL_TRANSFER_COOLDOWN_MS = 300_000;
/**
 * Planning visits every slot, so after a plan without orders the next one waits this long per slot: five seconds with ten thousand slots, less than
 * the manager's tick with a hundred.
 */
const IDLE_DELAY_MS_PER_SLOT = 0.5;
/** A round sends at most this many orders, or `TRANSFERS_PER_ROUND_FRACTION` of all slots if that is more: the number of rounds doesn't grow with the slots. */
const TRANSFERS_PER_ROUND = 32;
const TRANSFERS_PER_ROUND_FRACTION = 0.01;
const LAG_ENTRIES_MAX = 1000;

export class LeaderBalancer {
  private nextPlanMs = Number.NEGATIVE_INFINITY;
  private readonly cooldownUntilMs = new Map<number, number>();
  private readonly pending = new Map<number, { readonly toNodeId: number; readonly untilMs: number }>();

  constructor(
    private readonly env: Env,
    private readonly nodeRegistry: NodeRegistry,
    /** Name of the node that shall lead all it can; undefined: leaders are spread. */
    private readonly preferredLeader?: string,
  ) {}

  /** Leaves the group alone for a while: an operator has just chosen its leader. */
  startCooldown(groupId: number): void {
    this.cooldownUntilMs.set(groupId, this.env.monotonicMs() + MANUAL_TRANSFER_COOLDOWN_MS);
    this.pending.delete(groupId);
  }

  /** The transfer orders to send now, keyed by the node that leads their groups. */
  plan(state: State): ReadonlyMap<number, readonly TransferOrder[]> {
    const nowMs = this.env.monotonicMs();
    if (nowMs < this.nextPlanMs) return new Map();
    this.dropExpired();
    // The manager's own table is left out: the manager would have to move with its slot's leader.
    const groups = userTables(state.tables).flatMap((table) => {
      const changing = splittingOrMergingGroups(table);
      return table.groups.flatMap((group) => this.leadership(table.tableId, group, changing));
    });
    const preferred = preferredNodeIds(state, this.preferredLeader);
    const isPreferred = (nodeId: number): boolean => preferred.has(nodeId);
    const ordersMax = Math.max(TRANSFERS_PER_ROUND, Math.floor(groups.length * TRANSFERS_PER_ROUND_FRACTION));
    const placed = placeLeaders(groups, isPreferred, ordersMax);
    const isBalanced = placed.size === 0 && this.pending.size === 0 && preferred.size === 0;
    const moves = isBalanced ? planLeaderSwap(groups) : [...placed].slice(0, ordersMax);
    const orders = [...moves].map(([groupId, toNodeId]): TransferOrder => ({ groupId, toNodeId }));
    if (orders.length === 0) this.nextPlanMs = nowMs + groups.length * IDLE_DELAY_MS_PER_SLOT;
    for (const { groupId, toNodeId } of orders) {
      this.cooldownUntilMs.set(groupId, nowMs + TRANSFER_COOLDOWN_MS);
      this.pending.set(groupId, { toNodeId, untilMs: nowMs + TRANSFER_PENDING_MS });
    }
    return groupBy(orders, ({ groupId }) => this.nodeRegistry.leaderOf(groupId)!.nodeId);
  }

  /** The group as input for balancing; empty without a leader. A group that must keep its leader counts too, with that node as its only target. */
  private leadership(
    tableId: number,
    group: GroupInfo,
    changing: ReadonlySet<number>,
  ): readonly LoadedLeadership[] {
    const leader = this.nodeRegistry.leaderOf(group.groupId);
    if (leader === undefined) return [];
    const { groupId } = group;
    const leaderNodeId = this.pending.get(groupId)?.toNodeId ?? leader.nodeId;
    // Two slots that are being merged must keep one leader.
    const mayMove = !changing.has(groupId) && this.isStable(group, leader);
    const others = mayMove ? this.eligibleFollowers(group, leader) : [];
    const load = this.nodeRegistry.sustainedLoadOf(groupId);
    return [{ groupId, tableId, leaderNodeId, targetNodeIds: [leaderNodeId, ...others], load }];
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
      const isCaughtUp = follows && replica.lastIndex + LAG_ENTRIES_MAX >= leader.report.lastIndex;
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

/** Ids of the nodes with this name. There are several when a node was wiped and joined again; only one of them is alive. */
export function preferredNodeIds(state: State, name: string | undefined): ReadonlySet<number> {
  return new Set(state.nodes.filter((node) => node.name === name).map(({ nodeId }) => nodeId));
}

/** A leader of an earlier version doesn't report its configuration, and can't change it either. */
function hasDesiredMembers(group: GroupInfo, { configuration }: ReplicaReport): boolean {
  return configuration === undefined
    ? group.members === undefined
    : matchesDesiredMembers(group, configuration);
}
