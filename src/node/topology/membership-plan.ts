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
import { incarnationOf, nodeOf } from '../../slot/model/replica-descriptor.js';

export interface GroupProgress {
  /** The leader. */
  readonly self: MemberId;
  readonly configuration: Configuration;
  readonly desired: readonly MemberId[];
  readonly lastIndex: number;
  /** Leadership is being handed over. */
  readonly transferring: boolean;
  /** False after handovers have failed: an undesired leader then removes itself, and Raft hands over after that. */
  readonly mayHandOver: boolean;
  readonly peers: readonly PeerProgress[];
  readonly nowMs: number;
  /** A peer whose newest answered heartbeat is older does not count as alive. */
  readonly aliveMs: number;
}

export type MembershipStep =
  | { readonly kind: 'done' }
  /** `isUnsafe`: going on now could cost the group its majority. */
  | { readonly kind: 'wait'; readonly why: string; readonly isUnsafe: boolean }
  | { readonly kind: 'handOver'; readonly to: MemberId }
  | { readonly kind: 'change'; readonly change: ConfigurationChange };

/** A member at most this many entries behind counts as caught up. */
export const LAG_ENTRIES_MAX = 1000;

export function planMembers(group: GroupProgress): MembershipStep {
  const { configuration, desired } = group;
  if (group.transferring) return waiting('leadership is being handed over');
  if (configuration.votersOutgoing.length > 0) return waiting('a joint configuration is not left yet');
  if (isAsDesired(configuration, desired)) return { kind: 'done' };
  const successor = group.mayHandOver ? successorOf(group) : undefined;
  if (successor !== undefined) return { kind: 'handOver', to: successor };
  return learnersFirst(group) ?? changeVoters(group);
}

/** Whether the configuration has exactly the desired voters, no learners, and is not joint. */
export function isAsDesired(configuration: Configuration, desired: readonly MemberId[]): boolean {
  const { voters, votersOutgoing, learners } = configuration;
  if (votersOutgoing.length > 0 || learners.length > 0 || voters.length !== desired.length) return false;
  return desired.every((member) => voters.includes(member));
}

/** For an undesired leader: the desired voter that has most of the log. */
function successorOf({ self, configuration, desired, ...group }: GroupProgress): MemberId | undefined {
  if (desired.includes(self)) return undefined;
  const ready = group.peers.filter(
    (peer) => desired.includes(peer.id) && configuration.voters.includes(peer.id) && hasCaughtUp(peer, group),
  );
  return ready.sort((a, b) => b.match - a.match || a.id - b.id)[0]?.id;
}

/** Adds missing members as learners, and removes learners that are no longer desired. The voters stay the same. */
function learnersFirst({ configuration, desired }: GroupProgress): MembershipStep | undefined {
  const { voters, learners } = configuration;
  const remove = learners.filter((member) => !desired.includes(member));
  const taken = new Set(voters.map(nodeOf));
  const addLearners = desired.filter((member) => !learners.includes(member) && !taken.has(nodeOf(member)));
  if (addLearners.length === 0 && remove.length === 0) return undefined;
  return change({ addLearners, remove });
}

function changeVoters(group: GroupProgress): MembershipStep {
  const { configuration, peers, self } = group;
  const { voters, learners: add } = configuration;
  const hasAll = new Set(peers.filter((peer) => hasCaughtUp(peer, group)).map(({ id }) => id)).add(self);
  const behind = add.filter((member) => !hasAll.has(member));
  if (behind.length > 0) return waiting(`members ${behind.map(shown)} have not caught up yet`);
  const remove = leaving(group, hasAll);
  const after = [...voters.filter((member) => !remove.includes(member)), ...add];
  if (after.length === 0) return waiting('the only voter is to be another member of the same node', true);
  const ready = after.filter((member) => hasAll.has(member));
  if (ready.length * 2 > after.length) return change({ add, remove });
  const missing = after.filter((member) => !hasAll.has(member)).map(shown);
  return waiting(`of the voters to be, ${missing} are away or far behind`, true);
}

/** The undesired voters to remove now: all, unless some occupy the node of a desired member. Then only one of those, and any that lag. */
function leaving(
  { configuration: { voters }, desired, self }: GroupProgress,
  hasAll: ReadonlySet<MemberId>,
): readonly MemberId[] {
  const undesired = voters.filter((member) => !desired.includes(member));
  const awaited = new Set(desired.filter((member) => !voters.includes(member)).map(nodeOf));
  const inTheWay = undesired.filter((member) => awaited.has(nodeOf(member)));
  if (inTheWay.length === 0) return undesired;
  const first = inTheWay.find((member) => member !== self) ?? self;
  return undesired.filter((member) => member === first || !hasAll.has(member));
}

/** Whether the peer has answered recently, is being sent entries, and is not far behind. */
export function hasCaughtUp(
  { state, match, ackedSentAtMs }: PeerProgress,
  { lastIndex, nowMs, aliveMs }: Pick<GroupProgress, 'lastIndex' | 'nowMs' | 'aliveMs'>,
): boolean {
  const isAlive = ackedSentAtMs + aliveMs > nowMs;
  return isAlive && state === 'replicate' && match + LAG_ENTRIES_MAX >= lastIndex;
}

function change(some: Partial<ConfigurationChange>): MembershipStep {
  return { kind: 'change', change: { add: [], addLearners: [], remove: [], transition: 'auto', ...some } };
}

function waiting(why: string, isUnsafe = false): MembershipStep {
  return { kind: 'wait', why, isUnsafe };
}

/** For people: the node, and its incarnation after a dot. */
function shown(member: MemberId): string {
  return `${nodeOf(member)}.${incarnationOf(member)}`;
}
