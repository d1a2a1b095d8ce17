/**
 * Plans a leader's next step from its group's present members to the desired ones; node/replicas/membership-changer.ts takes the step. Pure.
 *
 *   1. An undesired leader hands over to a desired voter that has caught up, if there is one: the log then goes on without a gap.
 *   2. Desired members that are missing become learners; learners that are not desired are removed.
 *   3. When every learner has caught up, one change makes voters of them and removes the undesired: joint if more than one voter
 *      changes, and the core leaves the joint configuration by itself.
 *
 * Invariants: one change at a time; none is proposed unless a majority of the voters that it ends with is alive and has caught up,
 * so that the change itself can't be what stops the group. Every step follows from what is there and what is desired, so a new
 * leader goes on where another one stopped.
 *
 * A node holds one replica of a group. Where a desired member's node still votes as an earlier incarnation, that one is removed first,
 * one node at a time, then the new member is added: the group lacks at most one live voter meanwhile.
 */
import type { Configuration, MemberId } from '../../raft/message.js';
import type { PeerProgress } from '../../raft/progress.js';
import type { ConfigurationChange } from '../../raft/ready.js';
import { incarnationOf, nodeIdOf } from '../../slot/model/replica-descriptor.js';

export interface GroupProgress {
  /** The leader. */
  readonly self: MemberId;
  readonly configuration: Configuration;
  readonly desired: readonly MemberId[];
  readonly lastIndex: number;
  /** Leadership is being handed over. */
  readonly transferring: boolean;
  /** False after handovers have failed: an undesired leader then removes itself, and Raft hands over after that. */
  readonly mayTransfer: boolean;
  readonly peers: readonly PeerProgress[];
  readonly nowMs: number;
  /** A peer whose newest answered heartbeat is older does not count as alive. */
  readonly aliveMs: number;
}

export type MembershipStep =
  | { readonly kind: 'done' }
  /** `isUnsafe`: going on now could cost the group its majority. */
  | { readonly kind: 'wait'; readonly reason: string; readonly isUnsafe: boolean }
  | { readonly kind: 'handOver'; readonly to: MemberId }
  | { readonly kind: 'change'; readonly change: ConfigurationChange };

/** A member at most this many entries behind counts as caught up. */
export const LAG_ENTRIES_MAX = 1000;

export function planMembershipStep(group: GroupProgress): MembershipStep {
  const { configuration, desired } = group;
  if (group.transferring) return waitStep('a leadership transfer is in progress');
  if (configuration.votersOutgoing.length > 0) return waitStep('the group is still in a joint configuration');
  if (isAsDesired(configuration, desired)) return { kind: 'done' };
  const successor = group.mayTransfer ? chooseSuccessor(group) : undefined;
  if (successor !== undefined) return { kind: 'handOver', to: successor };
  return planLearnerChange(group) ?? planVoterChange(group);
}

/** Whether the configuration has exactly the desired voters, no learners, and is not joint. */
export function isAsDesired(configuration: Configuration, desired: readonly MemberId[]): boolean {
  const { voters, votersOutgoing, learners } = configuration;
  if (votersOutgoing.length > 0 || learners.length > 0 || voters.length !== desired.length) return false;
  return desired.every((member) => voters.includes(member));
}

/** For an undesired leader: the desired voter that has most of the log. */
function chooseSuccessor({ self, configuration, desired, ...group }: GroupProgress): MemberId | undefined {
  if (desired.includes(self)) return undefined;
  const ready = group.peers.filter(
    (peer) => desired.includes(peer.id) && configuration.voters.includes(peer.id) && hasCaughtUp(peer, group),
  );
  return ready.sort((a, b) => b.match - a.match || a.id - b.id)[0]?.id;
}

/** Adds missing members as learners, and removes learners that are no longer desired. The voters stay the same. */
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
    return waitStep('the only voter would have to be replaced by another member on the same node', true);
  const ready = newVoters.filter((member) => caughtUp.has(member));
  if (ready.length * 2 > newVoters.length) return changeStep({ add, remove });
  const missing = newVoters.filter((member) => !caughtUp.has(member)).map(formatMember);
  return waitStep(`too many of the new voters are down or far behind: ${missing}`, true);
}

/** The undesired voters to remove now: all, unless some occupy the node of a desired member. Then only one of those, and any that lag. */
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

/** Whether the peer has answered recently, is being sent entries, and is not far behind. */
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

/** For people: the node, and its incarnation after a dot. */
function formatMember(member: MemberId): string {
  return `${nodeIdOf(member)}.${incarnationOf(member)}`;
}
