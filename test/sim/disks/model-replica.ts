/**
 * An abstract model of a Raft group for the disk loss simulation. One step performs elections, replication,
 * commit and membership changes among the running replicas, without messages. Configurations and membership
 * planning use the production code.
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

/** Average number of steps until a new replica has caught up. */
const CATCH_UP_STEPS = 20;

export interface Entry {
  readonly term: number;
  /** The key that the entry writes, or an empty string if it is not a write. */
  readonly key: string;
  readonly configuration?: Configuration;
}

export class ModelReplica {
  log: readonly Entry[] = [];
  commit = 0;
  term = 0;
  isLeader = false;

  constructor(
    readonly member: MemberId,
    /** The configuration before the first entry. */
    public initial: Configuration = emptyConfiguration,
  ) {}

  /** The configuration as of the last committed entry. */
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

  isAtLeastAsUpToDate(other: ModelReplica): boolean {
    return (
      this.lastTerm > other.lastTerm ||
      (this.lastTerm === other.lastTerm && this.log.length >= other.log.length)
    );
  }

  append(entry: Omit<Entry, 'term'>): void {
    this.log = [...this.log, { ...entry, term: this.term }];
  }

  /** Unsafe recovery: commits the entire log and makes this replica the only voter. */
  forceSingleVoter(): void {
    this.commit = this.log.length;
    this.term++;
    this.append({ key: '', configuration: singleVoterConfiguration(this.member) });
    this.commit = this.log.length;
  }
}

export interface StepInput {
  readonly rng: Random;
  /** The key to write, if there is a leader. */
  readonly key: string;
  /** Undefined if the group is not in the topology. */
  readonly desired: readonly MemberId[] | undefined;
  /** Called when a write is acknowledged. */
  acknowledged(key: string): void;
}

/** Advances the group by one step. `replicas` are those that can reach each other. */
export function step(replicas: readonly ModelReplica[], input: StepInput): void {
  const leader = leaderOf(replicas);
  for (const replica of replicas) replica.isLeader = replica === leader;
  if (leader === undefined) return;
  if (input.key !== '') leader.append({ key: input.key });
  for (const replica of replicas) if (replica !== leader) receive(replica, leader, input.rng);
  const before = leader.commit;
  leader.commit = Math.max(before, committed(leader, replicas));
  for (const { key } of leader.log.slice(before, leader.commit)) if (key !== '') input.acknowledged(key);
  changeMembers(leader, replicas, input.desired);
}

function leaderOf(replicas: readonly ModelReplica[]): ModelReplica | undefined {
  const mayLead = (replica: ModelReplica): boolean => isVoter(replica.configuration, replica.member);
  const leads = replicas.find(
    (replica) => replica.isLeader && mayLead(replica) && hasVotes(replica, replicas, () => true),
  );
  if (leads !== undefined) return leads;
  const elected = replicas.find(
    (replica) =>
      mayLead(replica) && hasVotes(replica, replicas, (other) => replica.isAtLeastAsUpToDate(other)),
  );
  if (elected === undefined) return undefined;
  elected.term = Math.max(...replicas.map(({ term }) => term)) + 1;
  elected.append({ key: '' });
  return elected;
}

function hasVotes(
  replica: ModelReplica,
  replicas: readonly ModelReplica[],
  votes: (other: ModelReplica) => boolean,
): boolean {
  return isQuorum(replica.configuration, (id) =>
    replicas.some((other) => other.member === id && votes(other)),
  );
}

function isQuorum({ voters, votersOutgoing }: Configuration, has: (id: MemberId) => boolean): boolean {
  const isMajority = (set: readonly MemberId[]): boolean => set.filter(has).length * 2 > set.length;
  return isMajority(voters) && (votersOutgoing.length === 0 || isMajority(votersOutgoing));
}

/**
 * Replicates to a follower. The follower may lag slightly, but never loses entries that it shares with the
 * leader.
 */
function receive(replica: ModelReplica, leader: ModelReplica, rng: Random): void {
  if (!membersOf(leader.configuration).includes(replica.member)) return;
  // A new replica needs all data, which takes a while.
  if (
    replica.log.length === 0 &&
    !isVoter(leader.configuration, replica.member) &&
    rng.below(CATCH_UP_STEPS) > 0
  )
    return;
  replica.term = leader.term;
  if (replica.log.length === 0) replica.initial = leader.initial;
  let common = 0;
  while (common < replica.log.length && replica.log[common] === leader.log[common]) common++;
  const isLate = rng.below(3) === 0;
  const length = isLate ? Math.max(common, leader.log.length - rng.below(3)) : leader.log.length;
  replica.log = leader.log.slice(0, length);
  replica.commit = Math.max(replica.commit, Math.min(leader.commit, length));
}

/** Returns the highest index that a quorum holds and whose entry is from the leader's term, or 0. */
function committed(leader: ModelReplica, replicas: readonly ModelReplica[]): number {
  for (let length = leader.log.length; length > leader.commit; length--) {
    const entry = leader.log[length - 1]!;
    const has = (id: MemberId): boolean =>
      replicas.some((replica) => replica.member === id && replica.log[length - 1] === entry);
    if (entry.term === leader.term && isQuorum(leader.configuration, has)) return length;
  }
  return 0;
}

function changeMembers(
  leader: ModelReplica,
  replicas: readonly ModelReplica[],
  desired: readonly MemberId[] | undefined,
): void {
  const { configuration, log, commit } = leader;
  const isChangePending = log.slice(commit).some((entry) => entry.configuration !== undefined);
  if (desired === undefined || isChangePending || log[commit - 1]?.term !== leader.term) return;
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
    peers: replicas
      .filter((replica) => replica !== leader && replica.term === leader.term)
      .map(({ member: id, log: { length: match } }) => {
        return { id, match, state: match === 0 ? 'probe' : 'replicate', ackedSentAtMs: 0 };
      }),
    nowMs: 0,
    aliveMs: 1,
  });
  if (next.kind === 'change') change(next.change);
  if (next.kind !== 'transferLeader') return;
  leader.isLeader = false;
  const successor = replicas.find(({ member }) => member === next.to)!;
  successor.isLeader = successor.isAtLeastAsUpToDate(leader);
  if (!successor.isLeader) return;
  successor.term++;
  successor.append({ key: '' });
}
