/**
 * What is at risk, worst first, in sentences for operators: slots without a leader, slots with too few copies, and certificates that
 * end soon. Pure reads of the metadata and of what nodes report.
 */

import { desiredMembers, hasMember } from '../../cluster/group-members.js';
import { userTables } from '../../cluster/manager-table.js';
import type { GroupInfo, GroupMember, NodeInfo, TableInfo } from '../../cluster/topology.js';
import { plural } from '../../util/plural.js';
import type { State } from '../model.js';
import { quorumStatus, type ReplicasView, survivingReplicas } from '../replicas/quorum.js';
import { recoveryAdvice } from '../replicas/recovery-advice.js';
import { targetReplicaCount } from '../replicas/replica-count.js';
import type { HealthView } from './health-view.js';

export interface Risk {
  /** A machine-readable code. Later versions may add kinds. */
  readonly kind:
    | 'no-pm'
    | 'other-cluster'
    | 'lost-writes'
    | 'rolled-back'
    | 'no-table'
    | 'no-leader'
    | 'few-copies'
    | 'few-machines'
    | 'diverged'
    | 'unreachable'
    | 'unreachable-pm'
    | 'disconnected'
    | 'stalled'
    | 'certificate';
  readonly text: string;
}

/** Why a desired copy isn't there. */
type MissingReason =
  | 'is down'
  | 'has a corrupt replica'
  | 'is unreachable from the leader'
  | 'gets its copy'
  | 'is lagging behind the leader';

/** The nodes' reports. Without the observations of a HealthView, every replica on a live node counts as reachable and caught up. */
type RiskView = ReplicasView & Partial<Pick<HealthView, 'arePartitioned' | 'lagMs'>>;

interface MissingReplica {
  readonly nodeId: number;
  readonly missingReason: MissingReason;
}

/** What is wrong with a slot. Slots of a table with the same trouble share a sentence. */
interface SlotProblem {
  readonly hasLeader: boolean;
  readonly hasMajority: boolean;
  /** How many of the `copies` can be counted on now. */
  readonly available: number;
  readonly total: number;
  readonly missing: readonly MissingReplica[];
  /** Whether the slot has no majority, but a copy that it can be recovered from. */
  readonly isRecoverable: boolean;
  /** Whether the slot has no leader, and some of its running voters cannot reach each other. */
  readonly isPartitioned?: boolean;
}

const LISTED_RANGES_MAX = 8;

/** Desired copies that can't be counted on now. */
export function missingReplicas(group: GroupInfo, view: RiskView): readonly MissingReplica[] {
  const voters = view.leaderOf(group.groupId)?.report.configuration?.voters;
  const missing = desiredMembers(group).flatMap((member) => checkReplica(group, member, voters, view));
  return missing.sort((a, b) => a.nodeId - b.nodeId);
}

/** `voters` are those that the slot's leader reports; undefined without a leader. Empty when the copy is there. */
function checkReplica(
  { groupId }: GroupInfo,
  member: GroupMember,
  voters: readonly GroupMember[] | undefined,
  view: RiskView,
): readonly MissingReplica[] {
  const { nodeId } = member;
  if (!view.isAlive(nodeId)) return [{ nodeId, missingReason: 'is down' }];
  if (view.getCorruption(nodeId, groupId) !== undefined)
    return [{ nodeId, missingReason: 'has a corrupt replica' }];
  const leader = view.leaderOf(groupId);
  if (leader === undefined || voters === undefined) return [];
  if (view.arePartitioned?.(leader.nodeId, nodeId))
    return [{ nodeId, missingReason: 'is unreachable from the leader' }];
  if (!hasMember(voters, member)) return [{ nodeId, missingReason: 'gets its copy' }];
  return view.lagMs?.(groupId, nodeId) ? [{ nodeId, missingReason: 'is lagging behind the leader' }] : [];
}

export function replicationRisks(state: State, view: RiskView): readonly Risk[] {
  const problems = state.tables.flatMap((table) => tableRisks(state, table, view));
  const ofKind = (kind: Risk['kind']): readonly Risk[] => problems.filter((risk) => risk.kind === kind);
  return [...ofKind('no-leader'), ...ofKind('few-copies'), ...tooFewMachinesRisks(state, view)];
}

/** Tables that have fewer copies than were asked for: they get the others by themselves (pm/replicas/replica-count.ts). */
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
/** A certificate is a risk from this many days before it expires. Talus renews its own certificates earlier than that. */
const CERTIFICATE_DAYS = 30;

/** A risk for each node whose certificate expires soon: other processes refuse its connections from then on. */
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

/** Undefined for a healthy slot. For one without leader and majority it counts the actual voters, not the desired members. */
function diagnoseSlot(table: TableInfo, group: GroupInfo, view: RiskView): SlotProblem | undefined {
  const { voters, liveVoters, hasMajority } = quorumStatus(group, view);
  const hasLeader = view.leaderOf(group.groupId) !== undefined;
  if (!hasLeader && !hasMajority) {
    const missing = voters.flatMap((member) => checkReplica(group, member, undefined, view));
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
  const missing = missingReplicas(group, view);
  const desired = desiredMembers(group).length;
  if (hasLeader && missing.length === 0 && desired >= table.replicas) return undefined;
  const total = Math.max(desired, table.replicas);
  const isPartitioned =
    !hasLeader && liveVoters.some((a) => liveVoters.some((b) => view.arePartitioned?.(a.nodeId, b.nodeId)));
  const available = desired - missing.length;
  return { hasLeader, hasMajority, available, total, missing, isRecoverable: false, isPartitioned };
}

function describeProblem(nodes: readonly NodeInfo[], recovery: string, problem: SlotProblem): Risk {
  const { hasLeader, hasMajority, available, total, missing, isRecoverable } = problem;
  const reason = missing
    .map(
      (replica) =>
        `${nodeLabel(nodes, replica.nodeId)} ${replica.missingReason === 'gets its copy' ? 'is still receiving its replica' : replica.missingReason}`,
    )
    .join(', ');
  if (hasLeader) {
    const isGrowing =
      missing.length === 0 || missing.some(({ missingReason }) => missingReason === 'gets its copy');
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

/** `slot 4`, `slots 0-7, 9`. */
function formatSlotRanges(slots: readonly number[]): string {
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
