/**
 * The leader's plan against a model of the core: from any members to any wish, one change at a time, and never into a
 * configuration whose majority isn't there.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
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
import { plain } from '../raft/network.js';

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

/** Nodes 1-7; a wished member is one that is there already, or a newcomer of a higher incarnation. */
const situation: fc.Arbitrary<Situation> = fc
  .record({
    // Of each node: what it is now, and what is wished of it.
    now: fc.array(fc.constantFrom('voter', 'voter', 'voter', 'learner', 'nothing'), {
      minLength: 7,
      maxLength: 7,
    }),
    desired: fc.array(fc.constantFrom('stay', 'stay', 'renew', 'nothing'), { minLength: 7, maxLength: 7 }),
    dead: fc.array(fc.integer({ min: 1, max: 7 }), { maxLength: 3 }),
    leader: fc.nat(6),
  })
  .map(({ now, desired: wished, dead, leader }) => {
    const nodes = [1, 2, 3, 4, 5, 6, 7];
    const is = (nodeId: number, what: string): boolean => now[nodeId - 1] === what;
    const old = (nodeId: number): MemberId => toMemberId(nodeId, nodeId % 2);
    const desired = nodes.flatMap((nodeId) => {
      if (wished[nodeId - 1] === 'nothing') return [];
      const stays = wished[nodeId - 1] === 'stay' && !is(nodeId, 'nothing');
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
    const living = voters.filter((voter) => !dead.has(nodeIdOf(voter)));
    // A group that can't elect can't change; and PM never wishes for nobody.
    return desired.length > 0 && living.length * 2 > voters.length;
  });

/** A group whose core does at once what it is asked for, and whose living members catch up at once where they may be born. */
class ModelGroup {
  configuration: Configuration;
  leader: MemberId;
  changes = 0;
  private readonly standing = new Map<number, MemberId>();

  constructor(readonly at: Situation) {
    const sorted = (members: readonly MemberId[]): MemberId[] => [...members].sort((a, b) => a - b);
    this.configuration = plain(sorted(at.voters), sorted(at.learners));
    for (const member of [...at.voters, ...at.learners]) this.standing.set(nodeIdOf(member), member);
    const living = at.voters.filter((voter) => this.lives(voter));
    this.leader = living[at.leader % living.length]!;
  }

  get settled(): boolean {
    return isAsDesired(this.configuration, this.at.desired);
  }

  step(): MembershipStep {
    const step = planMembershipStep(this.progress());
    if (step.kind === 'change') this.change(step.change);
    if (step.kind === 'transferLeader') {
      assert.ok(this.at.desired.includes(step.to) && this.hasAll(step.to), 'a wished one that has all');
      assert.ok(this.configuration.voters.includes(step.to));
      this.leader = step.to;
    }
    this.bury();
    this.bear();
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
    const hasAll = this.hasAll(id);
    return {
      id,
      state: hasAll ? 'replicate' : 'probe',
      match: hasAll ? LAST_INDEX : 0,
      ackedSentAtMs: hasAll ? NOW_MS : Number.NEGATIVE_INFINITY,
    };
  }

  /** What the core does, up to leaving the joint configuration by itself. */
  private change(change: ConfigurationChange): void {
    this.changes++;
    const plan = planMembershipChange(this.configuration, change);
    assert.ok(plan.kind === 'planned', JSON.stringify(change));
    this.become(applyMembershipChange(this.configuration, plan.step));
    if (this.configuration.votersOutgoing.length > 0)
      this.become(applyMembershipChange(this.configuration, { kind: 'leaveJoint' }));
    if (this.configuration.voters.includes(this.leader)) return;
    const successor = this.configuration.voters.find((voter) => this.hasAll(voter));
    assert.ok(successor !== undefined, 'somebody takes over from a leader that removed itself');
    this.leader = successor;
  }

  private become(result: ReturnType<typeof applyMembershipChange>): void {
    assert.ok(result.kind === 'changed');
    this.configuration = result.configuration;
    for (const half of [this.configuration.voters, this.configuration.votersOutgoing]) {
      const able = half.filter((voter) => this.hasAll(voter));
      assert.ok(half.length === 0 || able.length * 2 > half.length, `majority of ${half} lost: ${able}`);
    }
  }

  /** Removed replicas of living nodes go. */
  private bury(): void {
    const { voters, learners } = this.configuration;
    for (const [nodeId, member] of [...this.standing]) {
      const isMember = voters.includes(member) || learners.includes(member);
      if (!isMember && this.lives(member)) this.standing.delete(nodeId);
    }
  }

  /** Members that are called are born where nobody else stands. */
  private bear(): void {
    const { voters, learners } = this.configuration;
    for (const member of [...voters, ...learners]) {
      if (this.lives(member) && !this.standing.has(nodeIdOf(member)))
        this.standing.set(nodeIdOf(member), member);
    }
  }

  private hasAll(member: MemberId): boolean {
    return this.lives(member) && this.standing.get(nodeIdOf(member)) === member;
  }

  private lives(member: MemberId): boolean {
    return !this.at.dead.has(nodeIdOf(member));
  }
}

const STEPS_MAX = 60;

test('from any members to any wish whose nodes live; a majority of living voters at every moment', () => {
  const living = situation.filter(({ voters, desired, dead }) => {
    // The one wish that can't come true: the same node anew, with nobody to hold the data meanwhile.
    const isImpossible =
      voters.length === 1 && desired.length === 1 && nodeIdOf(desired[0]!) === nodeIdOf(voters[0]!);
    return (
      desired.every((member) => !dead.has(nodeIdOf(member))) && (!isImpossible || desired[0] === voters[0])
    );
  });
  fc.assert(
    fc.property(living, (at) => {
      const group = new ModelGroup(at);
      for (let step = 0; step < STEPS_MAX && !group.settled; step++) group.step();
      assert.ok(group.settled, `stuck at ${JSON.stringify(group.configuration)}`);
      assert.equal(group.step().kind, 'done');
    }),
    { numRuns: 3000 },
  );
});

test('with nodes away it goes as far as is safe, waits, and goes on by itself when they are back', () => {
  fc.assert(
    fc.property(situation, (at) => {
      const group = new ModelGroup(at);
      let waits = 0;
      for (let step = 0; step < STEPS_MAX && !group.settled; step++)
        waits += Number(group.step().kind === 'wait');
      assert.ok(group.settled || waits > 0, 'what does not come true waits for somebody');
      assert.ok(group.changes < STEPS_MAX / 2, 'and does not go round in circles');
    }),
    { numRuns: 3000 },
  );
});

/** A led group for the stories below: member 1 leads. */
function progress(more: Partial<GroupProgress>, behind: readonly MemberId[] = []): GroupProgress {
  const configuration = more.configuration ?? plain([1, 2, 3]);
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
    ...more,
  };
}

const NEW_4 = toMemberId(4, 1);
const NEW_5 = toMemberId(5, 2);

test('three become five: learners, then one joint change of both', () => {
  const desired = [1, 2, 3, NEW_4, NEW_5];
  const called = planMembershipStep(progress({ desired }));
  assert.deepEqual(called, {
    kind: 'change',
    change: { add: [], addLearners: [NEW_4, NEW_5], remove: [], transition: 'auto' },
  });
  const configuration = plain([1, 2, 3], [NEW_4, NEW_5]);
  assert.equal(
    planMembershipStep(progress({ desired, configuration }, [NEW_5])).kind,
    'wait',
    'one has not caught up',
  );
  assert.deepEqual(planMembershipStep(progress({ desired, configuration })), {
    kind: 'change',
    change: { add: [NEW_4, NEW_5], addLearners: [], remove: [], transition: 'auto' },
  });
});

test('a change under way, or a hand-over, is waited for', () => {
  const joint = { ...plain([1, 2, 3, 4]), votersOutgoing: [1, 2, 3], autoLeave: true };
  assert.equal(planMembershipStep(progress({ desired: [1, 2, 3, 4], configuration: joint })).kind, 'wait');
  assert.equal(planMembershipStep(progress({ desired: [1], transferring: true })).kind, 'wait');
});

test('an unwished leader hands over to the wished voter that has most; when that fails, it removes itself', () => {
  const group = progress({ desired: [2, 3] });
  const peers = group.peers.map((peer) => (peer.id === 2 ? { ...peer, match: LAST_INDEX - 1 } : peer));
  assert.deepEqual(planMembershipStep({ ...group, peers }), { kind: 'transferLeader', to: 3 });
  assert.deepEqual(planMembershipStep({ ...group, mayTransfer: false }), {
    kind: 'change',
    change: { add: [], addLearners: [], remove: [1], transition: 'auto' },
  });
});

test('five do not become three of whom two are away', () => {
  const configuration = plain([1, 2, 3, 4, 5]);
  const group = progress({ desired: [1, 2, 3], configuration });
  const peers = group.peers.map((peer) =>
    peer.id <= 3 ? { ...peer, ackedSentAtMs: NOW_MS - ALIVE_MS } : peer,
  );
  const step = planMembershipStep({ ...group, peers });
  assert.ok(step.kind === 'wait' && step.isUnsafe);
  assert.match(step.reason, /2\.0,3\.0/);
});
