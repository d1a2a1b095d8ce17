/**
 * Plans Raft membership changes: computes the leader's next step from the group's current configuration
 * toward its desired members. It performs no I/O; `node/replicas/membership-changer.ts` executes the step.
 *
 * 1. A leader that is no longer desired transfers its leadership to a desired voter that has caught up, if
 *    there is one, so that writes continue without interruption.
 * 2. Missing desired members are added as learners, and learners that are not desired are removed.
 * 3. When every learner has caught up, a single change promotes the learners and removes the undesired
 *    voters. If more than one voter changes, this uses joint consensus, and Raft leaves the joint
 *    configuration automatically.
 *
 * Invariants: only one change is in progress at a time. A change is proposed only if a majority of the
 * resulting voters are live and caught up, so the change itself cannot make the group unavailable. Every step
 * is derived from the current and the desired members, so a new leader resumes where the previous one
 * stopped.
 *
 * A node has at most one replica of a group. If the node of a desired member still has an earlier incarnation
 * as a voter, that voter is removed first and the new member is added afterward. This happens one node at a
 * time, so the group is never short of more than one live voter.
 */
import type { Configuration, MemberId } from '../../raft/message.js';
import type { PeerProgress } from '../../raft/progress.js';
import type { ConfigurationChange } from '../../raft/ready.js';
import { incarnationOf, nodeIdOf } from '../../slot/model/replica-descriptor.js';

export interface GroupProgress {
  /** The leader's own member id. */
  readonly self: MemberId;
  readonly configuration: Configuration;
  readonly desired: readonly MemberId[];
  readonly lastIndex: number;
  /** Whether a leadership transfer is in progress. */
  readonly transferring: boolean;
  /**
   * False after leadership transfers have failed. An undesired leader then removes itself, and Raft transfers
   * the leadership afterward.
   */
  readonly mayTransfer: boolean;
  readonly peers: readonly PeerProgress[];
  readonly nowMs: number;
  /** A peer is not live if the latest heartbeat that it acknowledged is older than this. */
  readonly aliveMs: number;
}

export type MembershipStep =
  | { readonly kind: 'done' }
  /** `isUnsafe` means that proceeding now could cost the group its quorum. */
  | { readonly kind: 'wait'; readonly reason: string; readonly isUnsafe: boolean }
  | { readonly kind: 'transferLeader'; readonly to: MemberId }
  | { readonly kind: 'change'; readonly change: ConfigurationChange };

/** A member that is at most this many entries behind counts as caught up. */
export const LAG_ENTRIES_MAX = 1000;

export function planMembershipStep(group: GroupProgress): MembershipStep {
  const { configuration, desired } = group;
  if (group.transferring) return waitStep('a leadership transfer is in progress');
  if (configuration.votersOutgoing.length > 0) return waitStep('the group is still in a joint configuration');
  if (isAsDesired(configuration, desired)) return { kind: 'done' };
  const successor = group.mayTransfer ? chooseSuccessor(group) : undefined;
  if (successor !== undefined) return { kind: 'transferLeader', to: successor };
  return planLearnerChange(group) ?? planVoterChange(group);
}

/** Returns whether the configuration has exactly the desired voters, has no learners, and is not joint. */
export function isAsDesired(configuration: Configuration, desired: readonly MemberId[]): boolean {
  const { voters, votersOutgoing, learners } = configuration;
  if (votersOutgoing.length > 0 || learners.length > 0 || voters.length !== desired.length) return false;
  return desired.every((member) => voters.includes(member));
}

/** If the leader is not desired, returns the caught-up desired voter with the longest log. */
function chooseSuccessor({ self, configuration, desired, ...group }: GroupProgress): MemberId | undefined {
  if (desired.includes(self)) return undefined;
  const ready = group.peers.filter(
    (peer) => desired.includes(peer.id) && configuration.voters.includes(peer.id) && hasCaughtUp(peer, group),
  );
  return ready.sort((a, b) => b.match - a.match || a.id - b.id)[0]?.id;
}

/**
 * Adds missing members as learners, and removes learners that are no longer desired. The voters do not
 * change.
 */
function planLearnerChange({ configuration, desired }: GroupProgress): MembershipStep | undefined {
  const { voters, learners } = configuration;
  const remove = learners.filter((member) => !desired.includes(member));
  const voterNodeIds = new Set(voters.map(nodeIdOf));
  const addLearners = desired.filter(
    (member) => !learners.includes(member) && !voterNodeIds.has(nodeIdOf(member)),
  );
  if (addLearners.length === 0 && remove.length === 0) return undefined;
  return changeStep({ addLearners, remove });
}

function planVoterChange(group: GroupProgress): MembershipStep {
  const { configuration, peers, self } = group;
  const { voters, learners: add } = configuration;
  const caughtUp = new Set(peers.filter((peer) => hasCaughtUp(peer, group)).map(({ id }) => id)).add(self);
  const behind = add.filter((member) => !caughtUp.has(member));
  if (behind.length > 0) return waitStep(`waiting for learners to catch up: ${behind.map(formatMember)}`);
  const remove = votersToRemove(group, caughtUp);
  const newVoters = [...voters.filter((member) => !remove.includes(member)), ...add];
  if (newVoters.length === 0)
    return waitStep('cannot replace the only voter with another member on the same node', true);
  const ready = newVoters.filter((member) => caughtUp.has(member));
  if (ready.length * 2 > newVoters.length) return changeStep({ add, remove });
  const missing = newVoters.filter((member) => !caughtUp.has(member)).map(formatMember);
  return waitStep(`too many of the new voters are down or far behind: ${missing}`, true);
}

/**
 * Returns the undesired voters to remove now. Normally that is all of them. However, a voter blocks a desired
 * member on the same node (a later incarnation, which is a replacement with a new member id). If there are
 * such voters, only one of them is removed, preferably not the leader, together with any undesired voters
 * that lag.
 */
function votersToRemove(
  { configuration: { voters }, desired, self }: GroupProgress,
  caughtUp: ReadonlySet<MemberId>,
): readonly MemberId[] {
  const undesired = voters.filter((member) => !desired.includes(member));
  const awaitedNodeIds = new Set(desired.filter((member) => !voters.includes(member)).map(nodeIdOf));
  const blocking = undesired.filter((member) => awaitedNodeIds.has(nodeIdOf(member)));
  if (blocking.length === 0) return undesired;
  const first = blocking.find((member) => member !== self) ?? self;
  return undesired.filter((member) => member === first || !caughtUp.has(member));
}

/** Returns whether the peer has replied recently, is receiving entries, and is not far behind. */
export function hasCaughtUp(
  { state, match, ackedSentAtMs }: PeerProgress,
  { lastIndex, nowMs, aliveMs }: Pick<GroupProgress, 'lastIndex' | 'nowMs' | 'aliveMs'>,
): boolean {
  const isAlive = ackedSentAtMs + aliveMs > nowMs;
  return isAlive && state === 'replicate' && match + LAG_ENTRIES_MAX >= lastIndex;
}

function changeStep(fields: Partial<ConfigurationChange>): MembershipStep {
  return { kind: 'change', change: { add: [], addLearners: [], remove: [], transition: 'auto', ...fields } };
}

function waitStep(reason: string, isUnsafe = false): MembershipStep {
  return { kind: 'wait', reason, isUnsafe };
}

/** Formats a member id as `<node id>.<incarnation>`. */
function formatMember(member: MemberId): string {
  return `${nodeIdOf(member)}.${incarnationOf(member)}`;
}
