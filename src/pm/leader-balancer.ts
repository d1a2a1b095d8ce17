/**
 * Decides when leaders move to other nodes, and how many at a time. leader-balance-plan.ts picks the leaders to move; once all nodes lead equally many
 * groups, leader-swap.ts does. An operator may name a preferred node: it gets all leaderships that it can have, under the conditions below, and
 * other nodes get them only while it is away.
 *
 * An election or a returning node must never set off a storm of transfers. So a leader is moved only when the group's members are the desired ones,
 * it has led for `SETTLED_MS`, and its successor has been up as long and is nearly caught up. After a transfer order the group is left alone for
 * `ORDER_REST_MS`, whether its leader moved or not. Each round sends a few orders, and counts those of the last seconds as carried out: else it would
 * relieve the same node twice.
 */

import { changingGroups } from '../cluster/changing-groups.js';
import { isAsDesired } from '../cluster/group-members.js';
import { userTables } from '../cluster/manager-table.js';
import type { GroupInfo, ReplicaReport, TransferOrder } from '../cluster/topology.js';
import type { Env } from '../runtime/env.js';
import { grouped } from '../util/group-by.js';
import { placeLeaders } from './leader-balance-plan.js';
import { type LoadedLeadership, loadExchange } from './leader-swap.js';
import type { State } from './model.js';
import type { LeaderView, NodeRegistry } from './nodes/registry.js';

const SETTLED_MS = 10_000;
/** An order counts as carried out for this long. */
const ORDER_PENDING_MS = 10_000;
const ORDER_REST_MS = 30_000;
/** A leader that an operator chose stays longer than one that the balancer chose. */
const MANUAL_REST_MS = 300_000;
/**
 * Planning visits every slot, so after a plan without orders the next one waits this long per slot: five seconds with ten thousand slots, less than
 * the manager's tick with a hundred.
 */
const REST_MS_A_SLOT = 0.5;
/** A round sends at most this many orders, or `ORDERS_SHARE` of all slots if that is more: the number of rounds doesn't grow with the slots. */
const ORDERS_A_ROUND = 32;
const ORDERS_SHARE = 0.01;
const LAG_ENTRIES_MAX = 1000;

export class Balancer {
  private nextPlanMs = Number.NEGATIVE_INFINITY;
  private readonly restUntilMs = new Map<number, number>();
  private readonly pending = new Map<number, { readonly toNodeId: number; readonly untilMs: number }>();

  constructor(
    private readonly env: Env,
    private readonly nodeRegistry: NodeRegistry,
    /** Name of the node that shall lead all it can; undefined: leaders are spread. */
    private readonly preferredLeader?: string,
  ) {}

  /** Leaves the group alone for a while: an operator has just chosen its leader. */
  rest(groupId: number): void {
    this.restUntilMs.set(groupId, this.env.monotonicMs() + MANUAL_REST_MS);
    this.pending.delete(groupId);
  }

  /** The transfer orders to send now, keyed by the node that leads their groups. */
  plan(state: State): ReadonlyMap<number, readonly TransferOrder[]> {
    const nowMs = this.env.monotonicMs();
    if (nowMs < this.nextPlanMs) return new Map();
    this.forgetPast();
    // The manager's own table is left out: the manager would have to move with its slot's leader.
    const groups = userTables(state.tables).flatMap((table) => {
      const changing = changingGroups(table);
      return table.groups.flatMap((group) => this.leadership(table.tableId, group, changing));
    });
    const preferred = preferredNodeIds(state, this.preferredLeader);
    const isPreferred = (nodeId: number): boolean => preferred.has(nodeId);
    const ordersMax = Math.max(ORDERS_A_ROUND, Math.floor(groups.length * ORDERS_SHARE));
    const placed = placeLeaders(groups, isPreferred, ordersMax);
    const isEven = placed.size === 0 && this.pending.size === 0 && preferred.size === 0;
    const moves = isEven ? loadExchange(groups) : [...placed].slice(0, ordersMax);
    const orders = [...moves].map(([groupId, toNodeId]): TransferOrder => ({ groupId, toNodeId }));
    if (orders.length === 0) this.nextPlanMs = nowMs + groups.length * REST_MS_A_SLOT;
    for (const { groupId, toNodeId } of orders) {
      this.restUntilMs.set(groupId, nowMs + ORDER_REST_MS);
      this.pending.set(groupId, { toNodeId, untilMs: nowMs + ORDER_PENDING_MS });
    }
    return grouped(orders, ({ groupId }) => this.nodeRegistry.leaderOf(groupId)!.nodeId);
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
    const mayMove = !changing.has(groupId) && this.isSettled(group, leader);
    const others = mayMove ? this.targets(group, leader) : [];
    const load = this.nodeRegistry.lastingLoadOf(groupId);
    return [{ groupId, tableId, leaderNodeId, targetNodeIds: [leaderNodeId, ...others], load }];
  }

  private isSettled(group: GroupInfo, leader: LeaderView): boolean {
    const ledForMs = this.env.monotonicMs() - leader.sinceMs;
    const rests = ledForMs < SETTLED_MS || this.restUntilMs.has(group.groupId);
    return !rests && hasDesiredMembers(group, leader.report);
  }

  private targets(group: GroupInfo, leader: LeaderView): readonly number[] {
    return this.nodeRegistry.holdersOf(group.groupId).filter((nodeId) => {
      const replica = this.nodeRegistry.replicaOf(nodeId, group.groupId);
      const follows = replica?.role === 'follower' && replica.term === leader.report.term;
      const isNear = follows && replica.lastIndex + LAG_ENTRIES_MAX >= leader.report.lastIndex;
      return isNear && this.nodeRegistry.upForMs(nodeId) >= SETTLED_MS;
    });
  }

  private forgetPast(): void {
    const nowMs = this.env.monotonicMs();
    for (const [groupId, untilMs] of this.restUntilMs) if (untilMs <= nowMs) this.restUntilMs.delete(groupId);
    for (const [groupId, { untilMs }] of this.pending) if (untilMs <= nowMs) this.pending.delete(groupId);
  }
}

/** Ids of the nodes with this name. There are several when a node was wiped and joined again; only one of them is alive. */
export function preferredNodeIds(state: State, name: string | undefined): ReadonlySet<number> {
  return new Set(state.nodes.filter((node) => node.name === name).map(({ nodeId }) => nodeId));
}

/** A leader of an earlier version doesn't report its configuration, and can't change it either. */
function hasDesiredMembers(group: GroupInfo, { configuration }: ReplicaReport): boolean {
  return configuration === undefined ? group.members === undefined : isAsDesired(group, configuration);
}
