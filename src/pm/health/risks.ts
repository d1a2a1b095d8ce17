/**
 * What is at risk, worst first, in sentences for operators: slots without a leader, slots with too few copies, and certificates that
 * end soon. Pure reads of the metadata and of what nodes report.
 */

import { desiredMembers, hasMember } from '../../cluster/group-members.js';
import { userTables } from '../../cluster/manager-table.js';
import type { GroupInfo, GroupMember, NodeInfo, TableInfo } from '../../cluster/topology.js';
import type { State } from '../model.js';
import { type CopiesView, copiesLeft, quorumOf } from '../replicas/quorum.js';
import { recoveryCommand } from '../replicas/recovery-advice.js';
import { wantedCopies } from '../replicas/replica-count.js';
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
type Lack =
  | 'is down'
  | 'has a damaged copy'
  | 'is unreachable from the leader'
  | 'gets its copy'
  | 'lags behind the leader';

/** The nodes' reports. Without the observations of a HealthView, every replica on a live node counts as reachable and caught up. */
type RiskView = CopiesView & Partial<Pick<HealthView, 'arePartitioned' | 'lagMs'>>;

interface MissingCopy {
  readonly nodeId: number;
  readonly lack: Lack;
}

/** What is wrong with a slot. Slots of a table with the same trouble share a sentence. */
interface Trouble {
  readonly isLed: boolean;
  readonly hasMajority: boolean;
  /** How many of the `copies` can be counted on now. */
  readonly left: number;
  readonly copies: number;
  readonly missing: readonly MissingCopy[];
  /** Whether the slot has no majority, but a copy that it can be recovered from. */
  readonly isRecoverable: boolean;
  /** Whether the slot has no leader, and some of its running voters cannot reach each other. */
  readonly isPartitioned?: boolean;
}

const RANGES_NAMED_MAX = 8;

/** Desired copies that can't be counted on now. */
export function missingCopies(group: GroupInfo, view: RiskView): readonly MissingCopy[] {
  const voters = view.leaderOf(group.groupId)?.report.configuration?.voters;
  const missing = desiredMembers(group).flatMap((member) => missingCopy(group, member, voters, view));
  return missing.sort((a, b) => a.nodeId - b.nodeId);
}

/** `voters` are those that the slot's leader reports; undefined without a leader. Empty when the copy is there. */
function missingCopy(
  { groupId }: GroupInfo,
  member: GroupMember,
  voters: readonly GroupMember[] | undefined,
  view: RiskView,
): readonly MissingCopy[] {
  const { nodeId } = member;
  if (!view.isAlive(nodeId)) return [{ nodeId, lack: 'is down' }];
  if (view.damageOf(nodeId, groupId) !== undefined) return [{ nodeId, lack: 'has a damaged copy' }];
  const leader = view.leaderOf(groupId);
  if (leader === undefined || voters === undefined) return [];
  if (view.arePartitioned?.(leader.nodeId, nodeId))
    return [{ nodeId, lack: 'is unreachable from the leader' }];
  if (!hasMember(voters, member)) return [{ nodeId, lack: 'gets its copy' }];
  return view.lagMs?.(groupId, nodeId) ? [{ nodeId, lack: 'lags behind the leader' }] : [];
}

export function risksOf(state: State, view: RiskView): readonly Risk[] {
  const troubles = state.tables.flatMap((table) => risksOfTable(state, table, view));
  const worst = (kind: Risk['kind']): readonly Risk[] => troubles.filter((risk) => risk.kind === kind);
  return [...worst('no-leader'), ...worst('few-copies'), ...waitingForMachines(state, view)];
}

/** Tables that have fewer copies than were asked for: they get the others by themselves (pm/replicas/replica-count.ts). */
function waitingForMachines({ tables, nodes }: State, view: Pick<CopiesView, 'isAlive'>): readonly Risk[] {
  const away = nodes.filter(({ nodeId }) => !view.isAlive(nodeId)).map(({ nodeId }) => nameOf(nodes, nodeId));
  const help = away.length === 0 ? 'add machines' : `start ${away.join(', ')}, or add machines`;
  return userTables(tables)
    .filter((table) => wantedCopies(table) > table.replicas)
    .map((table) => {
      const copies = `${table.replicas} of ${wantedCopies(table)} copies`;
      return { kind: 'few-machines', text: `table ${table.name}: ${copies}: ${help}` };
    });
}

const DAY_MS = 86_400_000;
/** A certificate is a risk from this many days before it expires. Talus renews its own certificates earlier than that. */
const CERTIFICATE_DAYS = 30;

/** A risk for each node whose certificate expires soon: other processes refuse its connections from then on. */
export function endingCertificates(
  { nodes }: Pick<State, 'nodes'>,
  view: { certificateEndsMs(nodeId: number): number | undefined },
  nowMs: number,
): readonly Risk[] {
  return nodes.flatMap(({ nodeId }) => {
    const endsMs = view.certificateEndsMs(nodeId) ?? Number.POSITIVE_INFINITY;
    const days = Math.max(0, Math.floor((endsMs - nowMs) / DAY_MS));
    if (days >= CERTIFICATE_DAYS) return [];
    const text = `the certificate of ${nameOf(nodes, nodeId)} ends in ${days} days: put a new one into its tls-cert-file`;
    return [{ kind: 'certificate', text } as const];
  });
}

function risksOfTable(state: State, table: TableInfo, view: RiskView): readonly Risk[] {
  const troubles = new Map<string, { readonly trouble: Trouble; readonly slots: number[] }>();
  for (const [slot, group] of table.groups.entries()) {
    const trouble = troubleOf(table, group, view);
    if (trouble === undefined) continue;
    const key = JSON.stringify(trouble);
    const known = troubles.get(key) ?? { trouble, slots: [] };
    known.slots.push(slot);
    troubles.set(key, known);
  }
  return [...troubles.values()].map(({ trouble, slots }) => {
    const { kind, text } = riskOf(state.nodes, recoveryCommand(table.name, state.nodes, view), trouble);
    return { kind, text: `table ${table.name}, ${rangesText(slots)}: ${text}` };
  });
}

/** Undefined for a healthy slot. For one without leader and majority it counts the actual voters, not the desired members. */
function troubleOf(table: TableInfo, group: GroupInfo, view: RiskView): Trouble | undefined {
  const { voters, living, hasMajority } = quorumOf(group, view);
  const isLed = view.leaderOf(group.groupId) !== undefined;
  if (!isLed && !hasMajority) {
    const missing = voters.flatMap((member) => missingCopy(group, member, undefined, view));
    missing.sort((one, other) => one.nodeId - other.nodeId);
    const isRecoverable = copiesLeft(group, view).length > 0;
    return { isLed, hasMajority, left: living.length, copies: voters.length, missing, isRecoverable };
  }
  const missing = missingCopies(group, view);
  const desired = desiredMembers(group).length;
  if (isLed && missing.length === 0 && desired >= table.replicas) return undefined;
  const copies = Math.max(desired, table.replicas);
  const isPartitioned =
    !isLed && living.some((one) => living.some((other) => view.arePartitioned?.(one.nodeId, other.nodeId)));
  const left = desired - missing.length;
  return { isLed, hasMajority, left, copies, missing, isRecoverable: false, isPartitioned };
}

function riskOf(nodes: readonly NodeInfo[], recovery: string, trouble: Trouble): Risk {
  const { isLed, hasMajority, left, copies, missing, isRecoverable } = trouble;
  const why = missing.map((copy) => `${nameOf(nodes, copy.nodeId)} ${copy.lack}`).join(', ');
  if (isLed) {
    const isGrowing = missing.length === 0 || missing.some(({ lack }) => lack === 'gets its copy');
    const isOnEdge = !isGrowing && (left - 1) * 2 <= copies;
    const end = !hasMajority ? '; that is no majority' : isOnEdge ? '; the next loss stops them' : '';
    return { kind: 'few-copies', text: `${left} of ${copies} copies, ${why || 'add machines'}${end}` };
  }
  if (trouble.isPartitioned)
    return { kind: 'no-leader', text: `no leader, its replicas cannot reach each other${why && `; ${why}`}` };
  if (hasMajority)
    return {
      kind: 'no-leader',
      text: `no leader, the ${left} copies there are elect one${why && `; ${why}`}`,
    };
  const help = isRecoverable ? `: start them again, or if they are lost for good: ${recovery}` : '';
  return { kind: 'no-leader', text: `no leader, ${left} of ${copies} copies are no majority, ${why}${help}` };
}

function nameOf(nodes: readonly NodeInfo[], nodeId: number): string {
  return `${nodes.find((node) => node.nodeId === nodeId)?.name ?? 'node'} (${nodeId})`;
}

/** `slot 4`, `slots 0-7, 9`. */
function rangesText(slots: readonly number[]): string {
  const ranges: [first: number, last: number][] = [];
  for (const slot of slots) {
    const range = ranges.at(-1);
    if (range !== undefined && range[1] === slot - 1) range[1] = slot;
    else ranges.push([slot, slot]);
  }
  const named = ranges
    .slice(0, RANGES_NAMED_MAX)
    .map(([first, last]) => (first === last ? `${first}` : `${first}-${last}`));
  const more = ranges.length > RANGES_NAMED_MAX ? ', ...' : '';
  return `${slots.length === 1 ? 'slot' : 'slots'} ${named.join(', ')}${more}`;
}
