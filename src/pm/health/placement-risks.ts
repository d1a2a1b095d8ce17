/** Detects slots whose replicas are healthy, but could fail together because they share a zone or a machine. */

import { desiredNodeIds } from '../../cluster/group-members.js';
import type { GroupInfo } from '../../cluster/topology.js';
import { acceptsReplicas, allGroups, type NodeRecord, type State } from '../model.js';
import { findSeparableGroups, type MoveNode } from '../operations/move-plan.js';
import { countMachines } from '../replica-placement.js';
import type { ReplicasView } from '../replicas/quorum.js';
import { formatSlotRanges, type Risk } from './risks.js';

/** Returns the ids of the groups whose replicas a rebalance would separate. */
export function colocatedGroups(state: State, view: ReplicasView): ReadonlySet<number> {
  const hasSharedMachines = countMachines(state.nodes) < state.nodes.length;
  if (!hasSharedMachines && new Set(state.nodes.map(({ zone }) => zone)).size < 2) return new Set();
  return findSeparableGroups(
    state.nodes.map(
      (node): MoveNode => ({ ...node, role: acceptsReplicas(node, view) ? 'accepting' : 'inactive' }),
    ),
    allGroups(state).map((group) => ({ groupId: group.groupId, nodeIds: desiredNodeIds(group), weight: 1 })),
  );
}

export function placementRisks(state: State, view: ReplicasView): readonly Risk[] {
  const nodes = new Map(state.nodes.map((node) => [node.nodeId, node]));
  // A cluster in a single zone is not meant to survive the loss of that zone.
  const hasZones = new Set(state.nodes.map(({ zone }) => zone).filter((zone) => zone !== '')).size > 1;
  const colocated = colocatedGroups(state, view);
  const diagnose = (group: GroupInfo): Risk | undefined => {
    const isColocated = colocated.has(group.groupId);
    if (!isColocated && !hasZones) return undefined;
    const members = desiredNodeIds(group).flatMap((nodeId) => nodes.get(nodeId) ?? []);
    return isColocated ? colocationRisk(members) : quorumZoneRisk(members);
  };
  return state.tables.flatMap(({ name, groups }) => {
    const found = groups.flatMap((group, slot) => {
      const risk = diagnose(group);
      return risk === undefined ? [] : [{ ...risk, slot }];
    });
    return [...Map.groupBy(found, ({ text }) => text)].map(([text, same]) => ({
      kind: same[0]!.kind,
      text: `table ${name}, ${formatSlotRanges(same.map(({ slot }) => slot))}: ${text}`,
    }));
  });
}

function colocationRisk(members: readonly NodeRecord[]): Risk {
  const machine = mostCommon(members.flatMap((node) => node.machine ?? []));
  const [domain, { name, count }] =
    machine.count > 1 ? ['machine', machine] : ['zone', mostCommon(members.map(({ zone }) => zone))];
  return {
    kind: 'colocated',
    text: `${count} of ${members.length} replicas share ${domain} ${JSON.stringify(name)}; run \`talus rebalance\` to separate them`,
  };
}

function quorumZoneRisk(members: readonly NodeRecord[]): Risk | undefined {
  const { name, count } = mostCommon(members.map(({ zone }) => zone));
  if (count === 1 || count * 2 < members.length) return undefined;
  return {
    kind: 'few-zones',
    text: `${count} of ${members.length} replicas share zone ${JSON.stringify(name)}, whose failure would cause a loss of quorum; start a node in another zone, and run \`talus rebalance\``,
  };
}

function mostCommon(names: readonly string[]): { readonly name: string; readonly count: number } {
  let best = { name: '', count: 0 };
  for (const [name, { length }] of Map.groupBy(names, (each) => each))
    if (length > best.count) best = { name, count: length };
  return best;
}
