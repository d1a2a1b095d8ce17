/**
 * Operators who empty nodes, even out, move single copies, split and merge slots while faults strike. Whatever is refused then is refused.
 *
 * In the end every node takes copies again, and what was begun must end: a copy that has no place would wait for ever, and rightly so.
 */

import { splittingOrMergingGroups } from '../../src/cluster/changing-groups.js';
import { isRunning } from '../../src/pm/operations/operation.js';
import type { Random } from '../../src/runtime/random.js';
import { isByRange, slotOf } from '../../src/slot/model/table-layout.js';
import type { SimPlacement } from './sim-placement.js';
import { pick } from './swarm.js';

/**
 * Where slots of a table by range are split: names that no key has, or the half of one, as people would choose them. Two keys that only ever change
 * together (workload.ts) are not parted.
 */
const CUTS = ['d', 'hash1', 'i', 'lm', 'log1', 'm', 'reg1', 'reg3-2', 's', 'y', '{pair1}', '{pair2}', '|'];

const KINDS = ['drain', 'drain', 'activate', 'rebalance', 'move'] as const;

/** What an operator did, for the story; undefined: nobody is there to ask. */
export function operate({ pm }: SimPlacement, random: Random): string | undefined {
  const state = pm?.manager.catalog.state;
  if (pm === undefined || state === undefined || state.nodes.length === 0) return undefined;
  const { operations } = pm.manager;
  const kind = pick(random, KINDS);
  const nodeIds = state.nodes.map(({ nodeId }) => String(nodeId));
  const [one, other] = [pick(random, nodeIds), pick(random, nodeIds)];
  const asked = (): Promise<unknown> => {
    if (kind === 'drain') return operations.drain(one);
    if (kind === 'activate') return operations.activate(one);
    if (kind === 'rebalance') return operations.rebalance(false);
    return operations.move('default', 0, one, other);
  };
  asked().catch(() => {});
  return `an operator asks to ${kind}, nodes ${one} and ${other}`;
}

/** Other slots for the table, while those before may still be on their way. */
export function changeSlots({ pm }: SimPlacement, random: Random): string | undefined {
  const state = pm?.manager.catalog.state;
  const table = state && pick(random, state.tables);
  if (pm === undefined || table === undefined) return undefined;
  const { operations } = pm.manager;
  const { name } = table;
  const kind = pick(random, ['split', 'merge', 'slots', 'slots'] as const);
  const [drawn, slots] = [random.below(table.slots), 1 + random.below(6)];
  const key = isByRange(table) ? pick(random, CUTS) : undefined;
  const slot = key === undefined ? drawn : slotOf(table, key);
  const asked = (): Promise<unknown> => {
    // How many slots it gets by itself is known after longer than a world lasts.
    if (key !== undefined && kind !== 'merge') return operations.splitSlot(name, slot, { key });
    if (kind === 'split') return operations.splitSlot(name, slot);
    if (kind === 'merge') return operations.mergeSlot(name, slot);
    return operations.setSlots(name, slots);
  };
  asked().catch(() => {});
  return kind === 'slots' && key === undefined
    ? `table ${name} shall have ${slots} slots`
    : `slot ${slot} of ${name} shall ${kind}, ${key ?? 'anywhere'}`;
}

/** Whether all that was begun has ended. Looked at until it has: a PM that has just come back does nothing yet. */
export function isOver({ pm }: SimPlacement): boolean {
  const state = pm?.manager.catalog.state;
  if (pm === undefined || state === undefined) return false;
  const draining = state.nodes.filter((node) => node.draining);
  for (const { nodeId } of draining) pm.manager.operations.activate(String(nodeId)).catch(() => {});
  const isChanging = state.tables.some((table) => splittingOrMergingGroups(table).size > 0);
  return draining.length === 0 && !isChanging && !state.operations.some(isRunning);
}
