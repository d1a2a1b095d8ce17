/**
 * A slot's copy on a disk, and what the copies that are up make of it in a moment: elections, replication, commit and changes of members, as Raft
 * has them, without messages. Configurations and the leader's next step are those of the program.
 */
import { planMembershipStep } from '../../../src/node/topology/membership-plan.js';
import {
  applyConfigurationEntry,
  emptyConfiguration,
  encodeMembershipChange,
  isJoint,
  isVoter,
  membersOf,
  planMembershipChange,
  singleVoterConfiguration,
} from '../../../src/raft/membership.js';
import type { Configuration, MemberId } from '../../../src/raft/message.js';
import type { Random } from '../../../src/runtime/random.js';

/** Moments until a newcomer has all, about. */
const COPYING = 20;

export interface Entry {
  readonly term: number;
  /** Of a write; empty: none. */
  readonly key: string;
  readonly configuration?: Configuration;
}

export class Copy {
  log: readonly Entry[] = [];
  commit = 0;
  term = 0;
  isLeader = false;

  constructor(
    readonly member: MemberId,
    /** Before the first entry. */
    public initial: Configuration = emptyConfiguration,
  ) {}

  /** As applied. */
  get configuration(): Configuration {
    return (
      this.log.slice(0, this.commit).findLast((entry) => entry.configuration)?.configuration ?? this.initial
    );
  }

  get lastTerm(): number {
    return this.log.at(-1)?.term ?? 0;
  }

  get keys(): readonly string[] {
    return this.log.flatMap(({ key }) => (key === '' ? [] : [key]));
  }

  isAtLeastAsFresh(other: Copy): boolean {
    return (
      this.lastTerm > other.lastTerm ||
      (this.lastTerm === other.lastTerm && this.log.length >= other.log.length)
    );
  }

  append(entry: Omit<Entry, 'term'>): void {
    this.log = [...this.log, { ...entry, term: this.term }];
  }

  /** As an operator has said: all that it has counts, and nobody else. */
  goOnAlone(): void {
    this.commit = this.log.length;
    this.term++;
    this.append({ key: '', configuration: singleVoterConfiguration(this.member) });
    this.commit = this.log.length;
  }
}

export interface Moment {
  readonly rng: Random;
  /** What is written, if there is a leader. */
  readonly key: string;
  /** Undefined: the topology doesn't know the group. */
  readonly desired: readonly MemberId[] | undefined;
  /** A write was answered. */
  acknowledged(key: string): void;
}

/** `copies`: those that can speak with each other. */
export function step(copies: readonly Copy[], moment: Moment): void {
  const leader = leaderOf(copies);
  for (const copy of copies) copy.isLeader = copy === leader;
  if (leader === undefined) return;
  if (moment.key !== '') leader.append({ key: moment.key });
  for (const copy of copies) if (copy !== leader) receive(copy, leader, moment.rng);
  const before = leader.commit;
  leader.commit = Math.max(before, committed(leader, copies));
  for (const { key } of leader.log.slice(before, leader.commit)) if (key !== '') moment.acknowledged(key);
  changeMembers(leader, copies, moment.desired);
}

function leaderOf(copies: readonly Copy[]): Copy | undefined {
  const mayLead = (copy: Copy): boolean => isVoter(copy.configuration, copy.member);
  const leads = copies.find((copy) => copy.isLeader && mayLead(copy) && hasVotes(copy, copies, () => true));
  if (leads !== undefined) return leads;
  const elected = copies.find(
    (copy) => mayLead(copy) && hasVotes(copy, copies, (other) => copy.isAtLeastAsFresh(other)),
  );
  if (elected === undefined) return undefined;
  elected.term = Math.max(...copies.map(({ term }) => term)) + 1;
  elected.append({ key: '' });
  return elected;
}

function hasVotes(copy: Copy, copies: readonly Copy[], votes: (other: Copy) => boolean): boolean {
  return isQuorum(copy.configuration, (id) => copies.some((other) => other.member === id && votes(other)));
}

function isQuorum({ voters, votersOutgoing }: Configuration, has: (id: MemberId) => boolean): boolean {
  const isMajority = (set: readonly MemberId[]): boolean => set.filter(has).length * 2 > set.length;
  return isMajority(voters) && (votersOutgoing.length === 0 || isMajority(votersOutgoing));
}

/** A follower may be a little late, but never loses what it has in common with its leader. */
function receive(copy: Copy, leader: Copy, rng: Random): void {
  if (!membersOf(leader.configuration).includes(copy.member)) return;
  // A newcomer needs all data, which takes a while.
  if (copy.log.length === 0 && !isVoter(leader.configuration, copy.member) && rng.below(COPYING) > 0) return;
  copy.term = leader.term;
  if (copy.log.length === 0) copy.initial = leader.initial;
  let common = 0;
  while (common < copy.log.length && copy.log[common] === leader.log[common]) common++;
  const isLate = rng.below(3) === 0;
  const length = isLate ? Math.max(common, leader.log.length - rng.below(3)) : leader.log.length;
  copy.log = leader.log.slice(0, length);
  copy.commit = Math.max(copy.commit, Math.min(leader.commit, length));
}

/** Only with an entry of the leader's own term on top. */
function committed(leader: Copy, copies: readonly Copy[]): number {
  for (let length = leader.log.length; length > leader.commit; length--) {
    const entry = leader.log[length - 1]!;
    const has = (id: MemberId): boolean =>
      copies.some((copy) => copy.member === id && copy.log[length - 1] === entry);
    if (entry.term === leader.term && isQuorum(leader.configuration, has)) return length;
  }
  return 0;
}

function changeMembers(
  leader: Copy,
  copies: readonly Copy[],
  desired: readonly MemberId[] | undefined,
): void {
  const { configuration, log, commit } = leader;
  const isUnderWay = log.slice(commit).some((entry) => entry.configuration !== undefined);
  if (desired === undefined || isUnderWay || log[commit - 1]?.term !== leader.term) return;
  const change = (from: Parameters<typeof planMembershipChange>[1]): void => {
    const plan = planMembershipChange(configuration, from);
    if (plan.kind === 'planned')
      leader.append({
        key: '',
        configuration: applyConfigurationEntry(configuration, encodeMembershipChange(plan.step)),
      });
  };
  if (isJoint(configuration)) return change({ add: [], addLearners: [], remove: [], transition: 'auto' });
  const next = planMembershipStep({
    ...{ self: leader.member, configuration, desired, lastIndex: log.length, transferring: false },
    mayTransfer: true,
    peers: copies
      .filter((copy) => copy !== leader && copy.term === leader.term)
      .map(({ member: id, log: { length: match } }) => {
        return { id, match, state: match === 0 ? 'probe' : 'replicate', ackedSentAtMs: 0 };
      }),
    nowMs: 0,
    aliveMs: 1,
  });
  if (next.kind === 'change') change(next.change);
  if (next.kind !== 'transferLeader') return;
  leader.isLeader = false;
  const successor = copies.find(({ member }) => member === next.to)!;
  successor.isLeader = successor.isAtLeastAsFresh(leader);
  if (!successor.isLeader) return;
  successor.term++;
  successor.append({ key: '' });
}
