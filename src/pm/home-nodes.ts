/**
 * Chooses the leaders of all slots. A table has a *home node*, which leads every slot of the table that it has
 * a replica of. A request that spans slots then stays on one node, and the entries of all those slots share
 * one sync and one message to each follower.
 *
 * Such a table is balanced as if it were a single slot. The slots of a table that is *spread*
 * (`pm/table-spreading.ts`), and those that the home cannot lead, are balanced one by one. The home is not
 * stored: it is the node that already leads the most slots, so it follows failovers and drains.
 */
import { maxOf } from '../util/lists.js';
import { balanceLeaders } from './leader-balance-plan.js';
import { type LoadedLeadership, planLeaderSwap } from './leader-swap.js';

export interface SlotLeadership extends LoadedLeadership {
  /** The live nodes that have a replica, whether or not they could take over right now. */
  readonly memberNodeIds: readonly number[];
}

export interface LeaderPolicy {
  isSpread(slots: readonly SlotLeadership[]): boolean;
  /** A preferred node leads every slot that it can, and only the other slots are balanced. */
  isPreferred?(nodeId: number): boolean;
  /** Whether to even out the load once the numbers of leaders are even. */
  readonly maySwap?: boolean;
  /** A table that changes its home moves as a whole, so the plan may exceed this by that table's slots. */
  readonly movesMax?: number;
}

/** The slots that a home node leads, described as one slot. */
interface Home extends LoadedLeadership {
  readonly slots: readonly SlotLeadership[];
}

/** All homes count as the slots of this one table, so that they are balanced before anything else. */
const HOMES_TABLE_ID = Number.NEGATIVE_INFINITY;

/** Returns a map from group id to the node that should become the leader. Other groups keep their leader. */
export function planLeaders(
  slots: readonly SlotLeadership[],
  policy: LeaderPolicy,
): ReadonlyMap<number, number> {
  const { isPreferred = () => false, maySwap = false, movesMax = Number.POSITIVE_INFINITY } = policy;
  const moves = new Map<number, number>();
  const move = ({ groupId, leaderNodeId, targetNodeIds }: LoadedLeadership, to: number): void => {
    if (to !== leaderNodeId && targetNodeIds.includes(to)) moves.set(groupId, to);
  };
  const remaining: SlotLeadership[] = [];
  for (const slot of slots) {
    const preferred = slot.targetNodeIds.find(isPreferred);
    if (preferred === undefined) remaining.push(slot);
    else if (!isPreferred(slot.leaderNodeId) && moves.size < movesMax) move(slot, preferred);
  }
  const units = [...Map.groupBy(remaining, ({ tableId }) => tableId).values()].flatMap((ofTable) =>
    policy.isSpread(ofTable) ? ofTable : groupByHome(ofTable),
  );
  const balanced = balanceLeaders(units, movesMax - moves.size);
  for (const unit of units) {
    const to = balanced.get(unit.groupId);
    if (to !== undefined && moves.size < movesMax) for (const slot of slotsOf(unit)) move(slot, to);
    else for (const slot of slotsOf(unit)) if (moves.size < movesMax) move(slot, unit.leaderNodeId);
  }
  if (moves.size > 0 || !maySwap) return moves;
  const swap = planLeaderSwap(units);
  for (const unit of units.filter(({ groupId }) => swap.has(groupId)))
    for (const slot of slotsOf(unit)) move(slot, swap.get(unit.groupId)!);
  return moves;
}

function slotsOf(unit: Home | SlotLeadership): readonly SlotLeadership[] {
  return 'slots' in unit ? unit.slots : [unit];
}

/** Returns the table's home, if it has one, followed by the slots of which the home has no replica. */
function groupByHome(table: readonly SlotLeadership[]): readonly (Home | SlotLeadership)[] {
  const replicas = countByNode(table.flatMap(({ memberNodeIds }) => memberNodeIds));
  const home = findHome(table, replicas);
  if (home === undefined) return table;
  const slots = table.filter(({ memberNodeIds }) => memberNodeIds.includes(home));
  // A home that lacks some slots stays. Moving it would change the remainder, and so the balance, again.
  const canTakeOver = (nodeId: number): boolean =>
    nodeId === home || table.every(({ targetNodeIds }) => targetNodeIds.includes(nodeId));
  return [
    {
      groupId: slots[0]!.groupId,
      tableId: HOMES_TABLE_ID,
      leaderNodeId: home,
      targetNodeIds: [...replicas.keys()].filter(canTakeOver),
      load: slots.reduce((sum, { load }) => sum + load, 0),
      slots,
    },
    ...table.filter(({ memberNodeIds }) => !memberNodeIds.includes(home)),
  ];
}

/**
 * Among the nodes that have a replica of every slot, returns the one that leads the most. If there is none, a
 * home needs more than half of the slots, and a table without such a node has outgrown a single one.
 */
function findHome(
  table: readonly SlotLeadership[],
  replicas: ReadonlyMap<number, number>,
): number | undefined {
  const led = countLeaders(table);
  const ledBy = (nodeId: number): number => led.get(nodeId) ?? 0;
  const replicasMax = maxOf(replicas.values());
  const fullest = [...replicas.keys()].filter((id) => replicas.get(id) === replicasMax).sort((a, b) => a - b);
  if (replicasMax === table.length)
    return fullest.reduce((best, id) => (ledBy(id) > ledBy(best) ? id : best));
  if (replicasMax <= table.length / 2) return undefined;
  return (
    led.keys().find((id) => ledBy(id) > table.length / 2) ?? fullest.at(table[0]!.tableId % fullest.length)
  );
}

export function countLeaders(slots: readonly SlotLeadership[]): ReadonlyMap<number, number> {
  return countByNode(slots.map(({ leaderNodeId }) => leaderNodeId));
}

function countByNode(nodeIds: readonly number[]): ReadonlyMap<number, number> {
  const counts = new Map<number, number>();
  for (const nodeId of nodeIds) counts.set(nodeId, (counts.get(nodeId) ?? 0) + 1);
  return counts;
}
