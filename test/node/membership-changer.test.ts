/**
 * Tests the component that carries out membership changes: which groups it acts on, how often it retries, and
 * what it logs.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeSlot } from '../../src/node/node-slot.js';
import { MembershipChanger } from '../../src/node/replicas/membership-changer.js';
import type { ConfigurationResult } from '../../src/raft/leader.js';
import type { Configuration, MemberId } from '../../src/raft/message.js';
import type { ConfigurationChange } from '../../src/raft/ready.js';
import { KeyOwnership } from '../../src/slot/state/key-ownership.js';
import { VirtualClock } from '../pm/virtual-env.js';
import { simpleConfiguration } from '../raft/network.js';

const GROUP = 7;

/** A minimal slot for member 1, whose peers are all caught up. */
class FakeSlot {
  readonly descriptor = { groupId: GROUP, tableId: 0, slot: 0, memberId: 1, voters: [1, 2, 3] };
  isLeader = true;
  readonly state = { ownership: new KeyOwnership() };
  readonly splitMerge = { isBusy: false };
  configuration: Configuration = simpleConfiguration([1, 2, 3]);
  term = 4;
  readonly calls: string[] = [];
  unquiesceCount = 0;

  constructor(private readonly clock: { monotonicMs(): number }) {}

  get status() {
    return { configuration: this.configuration, term: this.term, lastIndex: 10, transferringTo: 0 };
  }

  get raft() {
    const others = [...this.configuration.voters, ...this.configuration.learners].filter((id) => id !== 1);
    const ackedSentAtMs = this.clock.monotonicMs();
    return { peers: others.map((id) => ({ id, state: 'replicate' as const, match: 10, ackedSentAtMs })) };
  }

  unquiesce(): void {
    this.unquiesceCount++;
  }

  transferLeadershipTo(nodeId: number): boolean {
    this.calls.push(`to ${nodeId}`);
    return false;
  }

  proposeConfiguration({ add, addLearners, remove }: ConfigurationChange): ConfigurationResult {
    this.calls.push(`add ${add}; learn ${addLearners}; remove ${remove}`);
    return { kind: 'rejected', reason: 'busy' };
  }
}

function createHarness(desired: () => readonly MemberId[] | undefined) {
  const clock = new VirtualClock();
  const logged: string[] = [];
  const record = (what: string, fields?: object): void =>
    void logged.push(`${what} ${JSON.stringify(fields)}`);
  const env = { ...clock.env(1).env, log: { debug: record, info: record, warn: record, error: record } };
  const slot = new FakeSlot(env);
  const settled: number[] = [];
  const changer = new MembershipChanger({
    env,
    activeReplicas: { take: () => [slot as unknown as NodeSlot], markActive: () => {} },
    desired,
    aliveMs: 1000,
    onSettled: () => void settled.push(env.monotonicMs()),
  });
  changer.start();
  return { clock, slot, logged, settled, changer };
}

test('ignores groups that it does not lead, that have no desired membership, or that already match it', async () => {
  let desired: readonly MemberId[] | undefined;
  const { clock, slot, logged, settled } = createHarness(() => desired);
  await clock.pass(2000);
  desired = [1, 2, 3];
  await clock.pass(2000);
  desired = [1];
  slot.isLeader = false;
  await clock.pass(2000);
  assert.deepEqual([slot.calls, logged, settled], [[], [], []]);
});

test('retries a step that Raft rejects, and reports completion once', async () => {
  const { clock, slot, settled, changer } = createHarness(() => [1, 2, 3, 4]);
  await clock.pass(700);
  assert.deepEqual(slot.calls, Array(3).fill('add ; learn 4; remove '));
  slot.configuration = simpleConfiguration([1, 2, 3], [4]);
  await clock.pass(200);
  assert.equal(slot.calls.at(-1), 'add 4; learn ; remove ');
  slot.configuration = simpleConfiguration([1, 2, 3, 4]);
  await clock.pass(1000);
  assert.equal(settled.length, 1);
  const { length } = slot.calls;
  changer.close();
  slot.configuration = simpleConfiguration([1, 2]);
  await clock.pass(1000);
  assert.equal(slot.calls.length, length);
});

test('tries a leadership transfer three times per term, and then the leader removes itself', async () => {
  const { clock, slot } = createHarness(() => [2, 3]);
  await clock.pass(1000);
  assert.deepEqual(slot.calls.slice(0, 4), ['to 2', 'to 2', 'to 2', 'add ; learn ; remove 1']);
  slot.term++;
  await clock.pass(200);
  assert.equal(slot.calls.at(-1), 'to 2');
});

test('logs the reason for waiting once, and again when it changes', async () => {
  const { clock, slot, logged } = createHarness(() => [1, 2, 3, 4]);
  slot.configuration = { ...simpleConfiguration([1, 2, 3, 4]), votersOutgoing: [1, 2, 3] };
  await clock.pass(3000);
  assert.equal(logged.length, 1);
  slot.configuration = simpleConfiguration([1, 4], [2, 3]);
  Object.defineProperty(slot, 'raft', { get: () => ({ peers: [] }) });
  await clock.pass(3000);
  assert.equal(logged.length, 2);
});

test('keeps a group unquiesced only until it has its desired members', async () => {
  const { clock, slot } = createHarness(() => [1, 2, 3, 4]);
  await clock.pass(700);
  assert.equal(slot.unquiesceCount, 3);
  slot.configuration = simpleConfiguration([1, 2, 3, 4]);
  await clock.pass(1000);
  assert.equal(slot.unquiesceCount, 3);
});
