/**
 * Tests the leader's membership planner against a model of Raft. It must reach any desired membership from
 * any current one, one change at a time, and never enter a configuration without a live quorum.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import {
  type GroupProgress,
  isAsDesired,
  LAG_ENTRIES_MAX,
  type MembershipStep,
  planMembershipStep,
} from '../../src/node/topology/membership-plan.js';
import { applyMembershipChange, planMembershipChange } from '../../src/raft/membership.js';
import type { Configuration, MemberId } from '../../src/raft/message.js';
import type { PeerProgress } from '../../src/raft/progress.js';
import type { ConfigurationChange } from '../../src/raft/ready.js';
import { nodeIdOf, toMemberId } from '../../src/slot/model/replica-descriptor.js';
import { simpleConfiguration } from '../raft/network.js';

const LAST_INDEX = 10_000;
const NOW_MS = 50_000;
const ALIVE_MS = 1000;

interface Situation {
  readonly voters: readonly MemberId[];
  readonly learners: readonly MemberId[];
  readonly desired: readonly MemberId[];
  readonly dead: ReadonlySet<number>;
  readonly leader: number;
}

/**
 * Uses nodes 1 to 7. A desired member is either an existing member or a new one with a higher incarnation.
 */
const situation: fc.Arbitrary<Situation> = fc
  .record({
    // The current role of each node, and the desired change for it.
    now: fc.array(fc.constantFrom('voter', 'voter', 'voter', 'learner', 'nothing'), {
      minLength: 7,
      maxLength: 7,
    }),
    desired: fc.array(fc.constantFrom('stay', 'stay', 'renew', 'nothing'), { minLength: 7, maxLength: 7 }),
    dead: fc.array(fc.integer({ min: 1, max: 7 }), { maxLength: 3 }),
    leader: fc.nat(6),
  })
  .map(({ now, desired: choices, dead, leader }) => {
    const nodes = [1, 2, 3, 4, 5, 6, 7];
    const is = (nodeId: number, what: string): boolean => now[nodeId - 1] === what;
    const old = (nodeId: number): MemberId => toMemberId(nodeId, nodeId % 2);
    const desired = nodes.flatMap((nodeId) => {
      if (choices[nodeId - 1] === 'nothing') return [];
      const stays = choices[nodeId - 1] === 'stay' && !is(nodeId, 'nothing');
      return [stays ? old(nodeId) : toMemberId(nodeId, 10 + nodeId)];
    });
    return {
      voters: nodes.filter((nodeId) => is(nodeId, 'voter')).map(old),
      learners: nodes.filter((nodeId) => is(nodeId, 'learner')).map(old),
      desired,
      dead: new Set(dead),
      leader,
    };
  })
  .filter(({ voters, desired, dead }) => {
    const live = voters.filter((voter) => !dead.has(nodeIdOf(voter)));
    // A group without a quorum cannot change, and PM never desires an empty membership.
    return desired.length > 0 && live.length * 2 > voters.length;
  });

/**
 * A group that applies every change immediately. A live member catches up as soon as its replica can be
 * created.
 */
class ModelGroup {
  configuration: Configuration;
  leader: MemberId;
  changes = 0;
  private readonly replicaByNode = new Map<number, MemberId>();

  constructor(readonly at: Situation) {
    const sorted = (members: readonly MemberId[]): MemberId[] => [...members].sort((a, b) => a - b);
    this.configuration = simpleConfiguration(sorted(at.voters), sorted(at.learners));
    for (const member of [...at.voters, ...at.learners]) this.replicaByNode.set(nodeIdOf(member), member);
    const live = at.voters.filter((voter) => this.isAlive(voter));
    this.leader = live[at.leader % live.length]!;
  }

  get settled(): boolean {
    return isAsDesired(this.configuration, this.at.desired);
  }

  step(): MembershipStep {
    const step = planMembershipStep(this.progress());
    if (step.kind === 'change') this.change(step.change);
    if (step.kind === 'transferLeader') {
      assert.ok(
        this.at.desired.includes(step.to) && this.isCaughtUp(step.to),
        'leadership goes to a desired member that is caught up',
      );
      assert.ok(this.configuration.voters.includes(step.to));
      this.leader = step.to;
    }
    this.destroyRemoved();
    this.createMissing();
    return step;
  }

  private progress(): GroupProgress {
    const { voters, learners } = this.configuration;
    return {
      self: this.leader,
      configuration: this.configuration,
      desired: this.at.desired,
      lastIndex: LAST_INDEX,
      transferring: false,
      mayTransfer: true,
      peers: [...voters, ...learners].filter((id) => id !== this.leader).map((id) => this.peer(id)),
      nowMs: NOW_MS,
      aliveMs: ALIVE_MS,
    };
  }

  private peer(id: MemberId): PeerProgress {
    const isCaughtUp = this.isCaughtUp(id);
    return {
      id,
      state: isCaughtUp ? 'replicate' : 'probe',
      match: isCaughtUp ? LAST_INDEX : 0,
      ackedSentAtMs: isCaughtUp ? NOW_MS : Number.NEGATIVE_INFINITY,
    };
  }

  /** Applies a change as Raft does, including leaving the joint configuration automatically. */
  private change(change: ConfigurationChange): void {
    this.changes++;
    const plan = planMembershipChange(this.configuration, change);
    assert.ok(plan.kind === 'planned', JSON.stringify(change));
    this.applyResult(applyMembershipChange(this.configuration, plan.step));
    if (this.configuration.votersOutgoing.length > 0)
      this.applyResult(applyMembershipChange(this.configuration, { kind: 'leaveJoint' }));
    if (this.configuration.voters.includes(this.leader)) return;
    const successor = this.configuration.voters.find((voter) => this.isCaughtUp(voter));
    assert.ok(successor !== undefined, 'a caught-up voter succeeds a leader that removed itself');
    this.leader = successor;
  }

  private applyResult(result: ReturnType<typeof applyMembershipChange>): void {
    assert.ok(result.kind === 'changed');
    this.configuration = result.configuration;
    for (const half of [this.configuration.voters, this.configuration.votersOutgoing]) {
      const caughtUp = half.filter((voter) => this.isCaughtUp(voter));
      assert.ok(
        half.length === 0 || caughtUp.length * 2 > half.length,
        `voters ${half} lost their quorum; caught up: ${caughtUp}`,
      );
    }
  }

  /** Destroys removed replicas on live nodes. */
  private destroyRemoved(): void {
    const { voters, learners } = this.configuration;
    for (const [nodeId, member] of [...this.replicaByNode]) {
      const isMember = voters.includes(member) || learners.includes(member);
      if (!isMember && this.isAlive(member)) this.replicaByNode.delete(nodeId);
    }
  }

  /** Creates replicas for new members on nodes that have no other replica of the group. */
  private createMissing(): void {
    const { voters, learners } = this.configuration;
    for (const member of [...voters, ...learners]) {
      if (this.isAlive(member) && !this.replicaByNode.has(nodeIdOf(member)))
        this.replicaByNode.set(nodeIdOf(member), member);
    }
  }

  private isCaughtUp(member: MemberId): boolean {
    return this.isAlive(member) && this.replicaByNode.get(nodeIdOf(member)) === member;
  }

  private isAlive(member: MemberId): boolean {
    return !this.at.dead.has(nodeIdOf(member));
  }
}

const STEPS_MAX = 60;

test('reaches any desired membership on live nodes, and always keeps a live quorum', async () => {
  const live = situation.filter(({ voters, desired, dead }) => {
    // The only voter cannot be replaced on its own node. PM withdraws that change (`pm/replicas/sole-replica.ts`).
    const isImpossible =
      voters.length === 1 && desired.length === 1 && nodeIdOf(desired[0]!) === nodeIdOf(voters[0]!);
    return (
      desired.every((member) => !dead.has(nodeIdOf(member))) && (!isImpossible || desired[0] === voters[0])
    );
  });
  await fc.assert(
    fc.property(live, (at) => {
      const group = new ModelGroup(at);
      for (let step = 0; step < STEPS_MAX && !group.settled; step++) group.step();
      assert.ok(group.settled, `stuck at ${JSON.stringify(group.configuration)}`);
      assert.equal(group.step().kind, 'done');
    }),
    { numRuns: 3000 },
  );
});

test('with nodes down, the planner makes only safe changes and then waits', async () => {
  await fc.assert(
    fc.property(situation, (at) => {
      const group = new ModelGroup(at);
      let waits = 0;
      for (let step = 0; step < STEPS_MAX && !group.settled; step++)
        waits += Number(group.step().kind === 'wait');
      assert.ok(group.settled || waits > 0, 'a group that has not settled is waiting');
      assert.ok(group.changes < STEPS_MAX / 2, 'the planner does not loop');
    }),
    { numRuns: 3000 },
  );
});

/** Returns the progress of a group that member 1 leads. */
function progress(overrides: Partial<GroupProgress>, behind: readonly MemberId[] = []): GroupProgress {
  const configuration = overrides.configuration ?? simpleConfiguration([1, 2, 3]);
  const others = [...configuration.voters, ...configuration.learners].filter((id) => id !== 1);
  return {
    self: 1,
    configuration,
    desired: [1, 2, 3],
    lastIndex: LAST_INDEX,
    transferring: false,
    mayTransfer: true,
    peers: others.map((id) => ({
      id,
      state: 'replicate',
      match: behind.includes(id) ? LAST_INDEX - LAG_ENTRIES_MAX - 1 : LAST_INDEX,
      ackedSentAtMs: NOW_MS,
    })),
    nowMs: NOW_MS,
    aliveMs: ALIVE_MS,
    ...overrides,
  };
}

const NEW_4 = toMemberId(4, 1);
const NEW_5 = toMemberId(5, 2);

test('growing from three to five adds learners, and then promotes both in one joint change', () => {
  const desired = [1, 2, 3, NEW_4, NEW_5];
  const first = planMembershipStep(progress({ desired }));
  assert.deepEqual(first, {
    kind: 'change',
    change: { add: [], addLearners: [NEW_4, NEW_5], remove: [], transition: 'auto' },
  });
  const configuration = simpleConfiguration([1, 2, 3], [NEW_4, NEW_5]);
  assert.equal(
    planMembershipStep(progress({ desired, configuration }, [NEW_5])).kind,
    'wait',
    'one learner has not caught up',
  );
  assert.deepEqual(planMembershipStep(progress({ desired, configuration })), {
    kind: 'change',
    change: { add: [NEW_4, NEW_5], addLearners: [], remove: [], transition: 'auto' },
  });
});

test('waits for a membership change or leadership transfer in progress', () => {
  const joint = { ...simpleConfiguration([1, 2, 3, 4]), votersOutgoing: [1, 2, 3], autoLeave: true };
  assert.equal(planMembershipStep(progress({ desired: [1, 2, 3, 4], configuration: joint })).kind, 'wait');
  assert.equal(planMembershipStep(progress({ desired: [1], transferring: true })).kind, 'wait');
});

test('a leader that must leave transfers to the most up-to-date desired voter, or removes itself if that fails', () => {
  const group = progress({ desired: [2, 3] });
  const peers = group.peers.map((peer) => (peer.id === 2 ? { ...peer, match: LAST_INDEX - 1 } : peer));
  assert.deepEqual(planMembershipStep({ ...group, peers }), { kind: 'transferLeader', to: 3 });
  assert.deepEqual(planMembershipStep({ ...group, mayTransfer: false }), {
    kind: 'change',
    change: { add: [], addLearners: [], remove: [1], transition: 'auto' },
  });
});

test('does not shrink from five to three if two of the three are down', () => {
  const configuration = simpleConfiguration([1, 2, 3, 4, 5]);
  const group = progress({ desired: [1, 2, 3], configuration });
  const peers = group.peers.map((peer) =>
    peer.id <= 3 ? { ...peer, ackedSentAtMs: NOW_MS - ALIVE_MS } : peer,
  );
  const step = planMembershipStep({ ...group, peers });
  assert.ok(step.kind === 'wait' && step.isUnsafe);
  assert.match(step.reason, /2\.0,3\.0/);
});
