/**
 * Risks: the warnings that the placement manager (PM) shows to operators in `talus status` and on the
 * dashboard. This file defines the `Risk` type and detects slots without a leader, under-replicated slots and
 * expiring certificates. It only reads the metadata and the nodes' reports.
 */

import { desiredMembers, hasMember } from '../../cluster/group-members.js';
import { userTables } from '../../cluster/manager-table.js';
import type { GroupInfo, GroupMember, NodeInfo, TableInfo } from '../../cluster/topology.js';
import { plural } from '../../util/plural.js';
import type { State } from '../model.js';
import {
  failedMembers,
  isLostBeforeRemoval,
  quorumStatus,
  type ReplicasView,
  survivingReplicas,
} from '../replicas/quorum.js';
import { recoveryAdvice } from '../replicas/recovery-advice.js';
import { targetReplicaCount } from '../replicas/replica-count.js';
import type { HealthView } from './health-view.js';

export interface Risk {
  /**
   * A machine-readable code. `no-pm` means that the metadata cannot be changed, `no-table` that the default
   * table does not exist yet, `few-copies` that slots are under-replicated, and `few-machines` that the
   * cluster is too small for a table's requested replica count. Later versions may add kinds.
   */
  readonly kind:
    | 'no-pm'
    | 'other-cluster'
    | 'outdated-metadata'
    | 'lost-writes'
    | 'rolled-back'
    | 'no-table'
    | 'no-leader'
    | 'few-copies'
    | 'few-machines'
    | 'colocated'
    | 'few-zones'
    | 'diverged'
    | 'unreachable'
    | 'unreachable-pm'
    | 'disconnected'
    | 'stalled'
    | 'open-table'
    | 'restoring'
    | 'backup-late'
    | 'backup-gap'
    | 'certificate';
  readonly text: string;
}

/**
 * The reason why a desired replica is unavailable. A risk message prints it after the node's name.
 */
type MissingReason =
  | 'is down'
  | 'has a corrupt replica'
  | 'no longer has a usable replica'
  | 'is unreachable from the leader'
  | 'is still receiving its replica'
  | 'is lagging behind the leader';

/**
 * The nodes' reports. Without the extra observations of a `HealthView`, every replica on a live node is
 * assumed to be reachable and caught up.
 */
type RiskView = ReplicasView & Partial<Pick<HealthView, 'arePartitioned' | 'lagMs'>>;

interface MissingReplica {
  readonly nodeId: number;
  readonly missingReason: MissingReason;
}

/**
 * Describes what is wrong with a slot. Slots of one table that have the same problem are reported in a single
 * risk.
 */
interface SlotProblem {
  readonly hasLeader: boolean;
  readonly hasMajority: boolean;
  /** The number of replicas, out of `total`, that are currently usable. */
  readonly available: number;
  readonly total: number;
  readonly missing: readonly MissingReplica[];
  /** True if the slot has lost quorum but has a replica from which it can be recovered. */
  readonly isRecoverable: boolean;
  /** True if the slot has no leader and some of its live voters cannot reach each other. */
  readonly isPartitioned?: boolean;
}

const LISTED_RANGES_MAX = 8;

/**
 * Returns the desired replicas (the members that PM has assigned to the group) that are currently unusable,
 * sorted by node id.
 */
export function missingReplicas(group: GroupInfo, view: RiskView): readonly MissingReplica[] {
  const voters = view.leaderOf(group.groupId)?.report.configuration?.voters;
  const missing = desiredMembers(group).flatMap((member) => checkReplica(group, member, voters, view));
  return missing.sort((a, b) => a.nodeId - b.nodeId);
}

/**
 * Returns whether the slot has fewer healthy replicas than desired. A replica that is being moved does not count as
 * missing, because the old one keeps voting until the new one has caught up.
 */
export function isUnderReplicated(group: GroupInfo, view: RiskView): boolean {
  const missing = missingReplicas(group, view);
  if (missing.length === 0) return false;
  if (missing.some(({ missingReason }) => missingReason !== 'is still receiving its replica')) return true;
  const voters = view.leaderOf(group.groupId)?.report.configuration?.voters ?? [];
  const healthy = voters.filter(
    (voter) =>
      // A node that is receiving a new replica has discarded its previous one.
      !missing.some(({ nodeId }) => nodeId === voter.nodeId) &&
      checkReplica(group, voter, voters, view).length === 0,
  );
  return healthy.length < desiredMembers(group).length;
}

/**
 * Returns the reason why the replica is unusable, or an empty list if it is healthy. `voters` are the voters
 * that the slot's leader reports, or undefined if there is no leader.
 */
function checkReplica(
  group: GroupInfo,
  member: GroupMember,
  voters: readonly GroupMember[] | undefined,
  view: RiskView,
): readonly MissingReplica[] {
  const { groupId } = group;
  const { nodeId } = member;
  if (!view.isAlive(nodeId)) return [{ nodeId, missingReason: 'is down' }];
  if (view.getCorruption(nodeId, groupId) !== undefined)
    return [{ nodeId, missingReason: 'has a corrupt replica' }];
  if (isLostBeforeRemoval(group, member, view))
    return [{ nodeId, missingReason: 'no longer has a usable replica' }];
  const leader = view.leaderOf(groupId);
  if (leader === undefined || voters === undefined) return [];
  if (view.arePartitioned?.(leader.nodeId, nodeId))
    return [{ nodeId, missingReason: 'is unreachable from the leader' }];
  if (!hasMember(voters, member)) return [{ nodeId, missingReason: 'is still receiving its replica' }];
  return view.lagMs?.(groupId, nodeId) ? [{ nodeId, missingReason: 'is lagging behind the leader' }] : [];
}

/** Returns the risks that concern leaders and replicas, the most severe first. */
export function replicationRisks(state: State, view: RiskView): readonly Risk[] {
  const problems = state.tables.flatMap((table) => tableRisks(state, table, view));
  const ofKind = (kind: Risk['kind']): readonly Risk[] => problems.filter((risk) => risk.kind === kind);
  return [...ofKind('no-leader'), ...ofKind('few-copies'), ...tooFewMachinesRisks(state, view)];
}

/**
 * Returns a risk for each table that has fewer replicas than requested. PM adds the rest automatically as
 * machines join (`pm/replicas/up-replicate.ts`).
 */
function tooFewMachinesRisks({ tables, nodes }: State, view: Pick<ReplicasView, 'isAlive'>): readonly Risk[] {
  const downNodes = nodes
    .filter(({ nodeId }) => !view.isAlive(nodeId))
    .map(({ nodeId }) => nodeLabel(nodes, nodeId));
  const help =
    downNodes.length === 0
      ? 'add nodes on more machines'
      : `start ${downNodes.join(', ')}, or add nodes on more machines`;
  return userTables(tables)
    .filter((table) => targetReplicaCount(table) > table.replicas)
    .map((table) => {
      const total = `${table.replicas} of ${targetReplicaCount(table)} requested replicas`;
      return { kind: 'few-machines', text: `table ${table.name} has only ${total}; ${help}` };
    });
}

const DAY_MS = 86_400_000;
/**
 * A certificate is reported as a risk this many days before it expires. Talus renews the certificates that it
 * manages earlier than that.
 */
const CERTIFICATE_DAYS = 30;

/**
 * Returns a risk for each node whose certificate expires soon. Other processes reject the node's connections
 * once it has expired.
 */
export function expiringCertificateRisks(
  { nodes }: Pick<State, 'nodes'>,
  view: { certificateEndsMs(nodeId: number): number | undefined },
  nowMs: number,
): readonly Risk[] {
  return nodes.flatMap(({ nodeId }) => {
    const expiresAtMs = view.certificateEndsMs(nodeId) ?? Number.POSITIVE_INFINITY;
    const days = Math.max(0, Math.floor((expiresAtMs - nowMs) / DAY_MS));
    if (days >= CERTIFICATE_DAYS) return [];
    const text = `the TLS certificate of ${nodeLabel(nodes, nodeId)} expires in ${plural(days, 'day')}; replace the certificate in that node's tls-cert-file`;
    return [{ kind: 'certificate', text } as const];
  });
}

function tableRisks(state: State, table: TableInfo, view: RiskView): readonly Risk[] {
  const problems = new Map<string, { readonly problem: SlotProblem; readonly slots: number[] }>();
  for (const [slot, group] of table.groups.entries()) {
    const problem = diagnoseSlot(table, group, view);
    if (problem === undefined) continue;
    const key = JSON.stringify(problem);
    const entry = problems.get(key) ?? { problem, slots: [] };
    entry.slots.push(slot);
    problems.set(key, entry);
  }
  return [...problems.values()].map(({ problem, slots }) => {
    const { kind, text } = describeProblem(
      state.nodes,
      recoveryAdvice(table.name, state.nodes, view),
      problem,
    );
    return { kind, text: `table ${table.name}, ${formatSlotRanges(slots)}: ${text}` };
  });
}

/**
 * Returns the slot's problem, or undefined if the slot is healthy. For a slot with neither a leader nor a
 * quorum, counts the actual voters instead of the desired members.
 */
function diagnoseSlot(table: TableInfo, group: GroupInfo, view: RiskView): SlotProblem | undefined {
  const { voters, liveVoters, hasMajority } = quorumStatus(group, view);
  const hasLeader = view.leaderOf(group.groupId) !== undefined;
  if (!hasLeader && !hasMajority) {
    // Name each node once, even if it has both a voter and a desired replacement.
    const byNode = new Map(
      [...failedMembers(group, view), ...voters].map((member) => [member.nodeId, member]),
    );
    const missing = [...byNode.values()].flatMap((member) => checkReplica(group, member, undefined, view));
    missing.sort((a, b) => a.nodeId - b.nodeId);
    const isRecoverable = survivingReplicas(group, view).length > 0;
    return {
      hasLeader,
      hasMajority,
      available: liveVoters.length,
      total: voters.length,
      missing,
      isRecoverable,
    };
  }
  const desired = desiredMembers(group).length;
  if (hasLeader && !isUnderReplicated(group, view) && desired >= table.replicas) return undefined;
  const missing = missingReplicas(group, view);
  const total = Math.max(desired, table.replicas);
  const isPartitioned =
    !hasLeader && liveVoters.some((a) => liveVoters.some((b) => view.arePartitioned?.(a.nodeId, b.nodeId)));
  const available = desired - missing.length;
  return { hasLeader, hasMajority, available, total, missing, isRecoverable: false, isPartitioned };
}

function describeProblem(nodes: readonly NodeInfo[], recovery: string, problem: SlotProblem): Risk {
  const { hasLeader, hasMajority, available, total, missing, isRecoverable } = problem;
  const reason = missing
    .map((replica) => `${nodeLabel(nodes, replica.nodeId)} ${replica.missingReason}`)
    .join(', ');
  if (hasLeader) {
    const isGrowing =
      missing.length === 0 ||
      missing.some(({ missingReason }) => missingReason === 'is still receiving its replica');
    const isOneFailureFromOutage = !isGrowing && (available - 1) * 2 <= total;
    const consequence = !hasMajority
      ? '; the healthy replicas do not form a quorum'
      : isOneFailureFromOutage
        ? '; one more failure will cause a loss of quorum'
        : '';
    return {
      kind: 'few-copies',
      text: `${available} of ${plural(total, 'replica')} healthy: ${reason || 'add nodes on more machines'}${consequence}`,
    };
  }
  if (problem.isPartitioned)
    return {
      kind: 'no-leader',
      text: `no leader, because the replicas cannot reach each other${reason && `; ${reason}`}`,
    };
  if (hasMajority)
    return {
      kind: 'no-leader',
      text: `no leader, election in progress with ${plural(available, 'available replica')}${reason && `; ${reason}`}`,
    };
  const help = isRecoverable ? `. Restart the failed nodes; if they are permanently lost, ${recovery}` : '';
  return {
    kind: 'no-leader',
    text: `no leader, quorum lost (${available} of ${plural(total, 'replica')} available): ${reason}${help}`,
  };
}

function nodeLabel(nodes: readonly NodeInfo[], nodeId: number): string {
  return `${nodes.find((node) => node.nodeId === nodeId)?.name ?? 'node'} (${nodeId})`;
}

/** Formats slot numbers as ranges, such as `slot 4` or `slots 0-7, 9`. */
export function formatSlotRanges(slots: readonly number[]): string {
  const ranges: [first: number, last: number][] = [];
  for (const slot of slots) {
    const range = ranges.at(-1);
    if (range !== undefined && range[1] === slot - 1) range[1] = slot;
    else ranges.push([slot, slot]);
  }
  const listed = ranges
    .slice(0, LISTED_RANGES_MAX)
    .map(([first, last]) => (first === last ? `${first}` : `${first}-${last}`));
  const more = ranges.length > LISTED_RANGES_MAX ? ', ...' : '';
  return `${slots.length === 1 ? 'slot' : 'slots'} ${listed.join(', ')}${more}`;
}
