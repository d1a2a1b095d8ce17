/**
 * Formats the mismatches found by the replica consistency check for `talus status` and `talus verify`. A
 * mismatch means that the replicas of a slot (shard) hold different data. If a majority of them agree, the
 * others are rebuilt automatically. Otherwise an operator must intervene.
 */
import type { Mismatch } from '../../cluster/consistency.js';
import { slotOfGroup } from '../../slot/model/table-layout.js';
import type { Risk } from '../health/risks.js';
import type { State } from '../model.js';

interface MismatchView {
  isAlive(nodeId: number): boolean;
  mismatchesOf(nodeId: number): readonly Mismatch[];
}

/** Returns a mismatch for each group for which a node reports one. Those without a majority take precedence. */
export function reportedMismatches(nodes: State['nodes'], view: MismatchView): ReadonlyMap<number, Mismatch> {
  const byGroup = new Map<number, Mismatch>();
  for (const { nodeId } of nodes)
    for (const mismatch of view.isAlive(nodeId) ? view.mismatchesOf(nodeId) : [])
      if (byGroup.get(mismatch.groupId)?.hasMajority !== false) byGroup.set(mismatch.groupId, mismatch);
  return byGroup;
}

/** Returns one risk (a warning for operators) for each slot with a mismatch. */
export function divergenceRisks(
  { nodes, tables }: Pick<State, 'nodes' | 'tables'>,
  view: MismatchView,
): readonly Risk[] {
  return [...reportedMismatches(nodes, view).values()].flatMap((mismatch) =>
    tables.flatMap((table): Risk[] => {
      const slot = slotOfGroup(table, mismatch.groupId);
      if (slot === undefined) return [];
      const advice = mismatch.hasMajority ? `. Confirm the repair with: talus verify ${table.name}` : '';
      const text = `table ${table.name}, slot ${slot}: ${describeMismatch(nodes, mismatch)}${advice}`;
      return [{ kind: 'diverged', text }];
    }),
  );
}

export function describeMismatch(nodes: State['nodes'], { hasMajority, nodeIds }: Mismatch): string {
  const names = nodeNames(nodes, nodeIds);
  return hasMajority
    ? `the data on ${names} differed from the majority of replicas, so it was quarantined and will be rebuilt`
    : `the replicas on ${names} differ and no majority agrees, so they cannot be repaired automatically; see "Replicas have diverged" in docs/guides/runbook.md`;
}

export function nodeNames(nodes: State['nodes'], nodeIds: readonly number[]): string {
  const nameOf = (id: number): string => nodes.find(({ nodeId }) => nodeId === id)?.name ?? 'node';
  return nodeIds.map((nodeId) => `${nameOf(nodeId)} (${nodeId})`).join(', ');
}
