/**
 * Random operator actions during a run: draining nodes, rebalancing, moving replicas, and splitting and
 * merging slots. Rejections are ignored.
 *
 * At the end, all drained nodes are reactivated and every started operation must finish. Without
 * reactivation, a replica that has no target node would correctly wait forever.
 */

import { splittingOrMergingGroups } from '../../src/cluster/changing-groups.js';
import { isRunning } from '../../src/pm/operations/operation.js';
import type { Random } from '../../src/runtime/random.js';
import { isByRange, slotOf } from '../../src/slot/model/table-layout.js';
import { pick } from './scenario.js';
import type { SimPlacement } from './sim-placement.js';

/**
 * Split keys for range-partitioned tables: unused names and key prefixes, as an operator would choose them.
 * None separates a pair of keys that always change together (`workload.ts`).
 */
const SPLIT_KEYS = [
  'd',
  'hash1',
  'i',
  'lm',
  'log1',
  'm',
  'reg1',
  'reg3-2',
  's',
  'y',
  '{pair1}',
  '{pair2}',
  '|',
];

const KINDS = ['drain', 'drain', 'activate', 'rebalance', 'move'] as const;

/**
 * Starts a drain, activation, rebalance or move. Returns its description, or undefined if PM is unavailable.
 */
export function startRandomOperation({ pm }: SimPlacement, random: Random): string | undefined {
  const state = pm?.manager.catalog.state;
  if (pm === undefined || state === undefined || state.nodes.length === 0) return undefined;
  const { operations } = pm.manager;
  const kind = pick(random, KINDS);
  const nodeIds = state.nodes.map(({ nodeId }) => String(nodeId));
  const [one, other] = [pick(random, nodeIds), pick(random, nodeIds)];
  const request = (): Promise<unknown> => {
    if (kind === 'drain') return operations.drain(one);
    if (kind === 'activate') return operations.activate(one);
    if (kind === 'rebalance') return operations.rebalance(false);
    return operations.move('default', 0, one, other);
  };
  request().catch(() => {});
  return `an operator requests ${kind}, nodes ${one} and ${other}`;
}

/** Requests a split, a merge or a new slot count, even if earlier changes are still in progress. */
export function changeSlots({ pm }: SimPlacement, random: Random): string | undefined {
  const state = pm?.manager.catalog.state;
  const table = state && pick(random, state.tables);
  if (pm === undefined || table === undefined) return undefined;
  const { operations } = pm.manager;
  const { name } = table;
  const kind = pick(random, ['split', 'merge', 'slots', 'slots'] as const);
  const [randomSlot, slots] = [random.below(table.slots), 1 + random.below(6)];
  const key = isByRange(table) ? pick(random, SPLIT_KEYS) : undefined;
  const slot = key === undefined ? randomSlot : slotOf(table, key);
  const request = (): Promise<unknown> => {
    // Choosing a split key automatically takes longer than a run lasts.
    if (key !== undefined && kind !== 'merge') return operations.splitSlot(name, slot, { key });
    if (kind === 'split') return operations.splitSlot(name, slot);
    if (kind === 'merge') return operations.mergeSlot(name, slot);
    return operations.setSlots(name, slots);
  };
  request().catch(() => {});
  return kind === 'slots' && key === undefined
    ? `table ${name} is set to ${slots} slots`
    : `an operator requests ${kind} for slot ${slot} of ${name}, key ${key ?? 'unspecified'}`;
}

/**
 * Reactivates draining nodes, and returns true once all operations have finished. Call it repeatedly, because
 * a PM that has just restarted does not act yet.
 */
export function areOperationsDone({ pm }: SimPlacement): boolean {
  const state = pm?.manager.catalog.state;
  if (pm === undefined || state === undefined) return false;
  const draining = state.nodes.filter((node) => node.draining);
  for (const { nodeId } of draining) pm.manager.operations.activate(String(nodeId)).catch(() => {});
  const isChanging = state.tables.some((table) => splittingOrMergingGroups(table).size > 0);
  return draining.length === 0 && !isChanging && !state.operations.some(isRunning);
}
