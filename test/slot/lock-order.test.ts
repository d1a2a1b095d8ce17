/** Interleaves one session's pipeline with the locks of other transactions, on cached and uncached keys. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { pause } from '../../src/runtime/env.js';
import { seededRandom } from '../../src/runtime/random.js';
import { releaseLocksCommand, type TwoPhaseCommand } from '../../src/slot/model/internal-commands.js';
import { pick } from '../sim/scenario.js';
import { formatOutcome, GroupHarness, SETTINGS } from './group-harness.js';
import { argv, tinyMachine } from './tiny-machine.js';

const KEYS = ['a', 'b'];
const DISK_MS = 3;

/** A client that expects the replies of a server without any other clients. */
class Client {
  readonly replies: string[] = [];
  readonly expected: string[] = [];
  private readonly values = new Map<string, number>();

  constructor(private readonly group: GroupHarness) {}

  set(key: string): void {
    this.values.set(key, this.expected.length);
    this.send('write', [`set ${key} ${this.expected.length}`], ['ok']);
  }

  get(keys: readonly string[]): void {
    this.send(
      'read',
      keys.map((key) => `get ${key}`),
      keys.map((key) => `${this.values.get(key)}@never`),
    );
  }

  size(): void {
    this.send('read', ['size'], [`${this.values.size}`]);
  }

  private send(kind: 'read' | 'write', lines: readonly string[], replies: readonly string[]): void {
    const at = this.expected.push(`${lines} -> ${formatOutcome({ kind: 'done', replies })}`) - 1;
    this.group.leader.slot.execute(
      {
        session: 'client',
        kind,
        body: { kind: 'atomic', commands: lines.map(argv) },
        allowFollowerRead: false,
        deadlineMs: Infinity,
        done: (outcome) => {
          this.replies[at] = `${lines} -> ${formatOutcome(outcome)}`;
        },
      },
      0,
    );
  }
}

async function createGroup(
  members: number,
  settings = SETTINGS,
  machine = tinyMachine,
): Promise<GroupHarness> {
  const group = new GroupHarness(members, settings, undefined, false, machine);
  const { slot, engine } = await group.elect();
  const getMany = engine.getMany.bind(engine);
  engine.getMany = (...args) => pause(slot.env, DISK_MS).then(() => getMany(...args));
  return group;
}

async function writeKeys(group: GroupHarness, areCached: boolean): Promise<Client> {
  const client = new Client(group);
  for (const key of KEYS) client.set(key);
  await group.clock.pass(10);
  if (areCached) return client;
  await Promise.all([group.leader.checkpointer.runRound(), group.settle()]);
  group.leader.slot.state.evict(0);
  return client;
}

function transaction(group: GroupHarness, number: number, waits = false) {
  const txnId = `7.1.x.${number}`;
  const send = (command: TwoPhaseCommand) => group.submit(group.leader, 'write', command, { session: txnId });
  return {
    lock: (key: string) => send({ kind: 'lock', txnId, waits, exclusive: argv(key), shared: [] }),
    release: () => send(releaseLocksCommand(txnId)),
  };
}

async function interleave(group: GroupHarness, client: Client, seed: number): Promise<void> {
  const random = seededRandom(seed, group.members.length);
  const { lock, release } = transaction(group, seed);
  const actions: ((key: string) => unknown)[] = [
    (key) => client.set(key),
    (key) => client.set(key),
    (key) => client.get([key]),
    () => client.get(KEYS),
    () => client.size(),
    lock,
    release,
    () => group.clock.pass(random.below(2)),
  ];
  for (let step = 0; step < 10; step++) await pick(random, actions)(pick(random, KEYS));
  // A lock may be granted after the first release.
  for (let round = 0; round < 2; round++) {
    await group.clock.pass(20);
    release();
  }
  client.get(KEYS);
  await group.clock.pass(50);
}

for (const members of [1, 3])
  test(`locks neither reorder nor fail the requests of a session, in a group of ${members}`, async () => {
    const group = await createGroup(members);
    const { slot, fatal } = group.leader;
    for (let seed = 0; seed < 300; seed++) {
      const client = await writeKeys(group, seed % 2 === 1);
      await interleave(group, client, seed);
      assert.deepEqual({ seed, replies: client.replies }, { seed, replies: client.expected });
    }
    assert.ok(slot.shared.stats.recordsLoaded > 100, 'too few keys were uncached');
    assert.deepEqual([fatal, slot.requests.outstanding], [[], 0]);
  });

test('a pipeline that a lock overtakes costs linear work', async (context) => {
  const reads = 200;
  const group = await createGroup(1, { ...SETTINGS, outstandingRequestsMax: 2 * reads });
  const client = await writeKeys(group, true);
  const { lock, release } = transaction(group, 1);
  const keyLookups = context.mock.method(group.leader.slot.stateMachine, 'keys').mock;
  client.set('b');
  for (let read = 0; read < reads; read++) client.get(KEYS);
  lock('a');
  await group.clock.pass(5);
  assert.equal(group.leader.slot.admission.lockQueue.size, reads);
  release();
  await group.clock.pass(5);
  assert.deepEqual(client.replies, client.expected);
  assert.ok(keyLookups.callCount() < 40 * reads, `${keyLookups.callCount()} lookups`);
});

for (const isDeclared of [true, false])
  test(`a series of transactions does not starve a read of ${isDeclared ? 'several' : 'undeclared'} keys`, async () => {
    const machine = {
      ...tinyMachine,
      undeclaredKeys: () => (isDeclared ? undefined : ('unclaimed' as const)),
    };
    const group = await createGroup(3, { ...SETTINGS, raft: { ...SETTINGS.raft, reads: 'index' } }, machine);
    const client = await writeKeys(group, false);
    transaction(group, 0).lock('a');
    client.get(isDeclared ? KEYS : ['b']);
    for (let number = 1; number <= 5; number++) {
      await group.clock.pass(30);
      transaction(group, number, true).lock('a');
      transaction(group, number - 1).release();
    }
    await group.clock.pass(30);
    assert.deepEqual(client.replies, client.expected);
    assert.deepEqual([...group.leader.slot.state.locks.lockHolders], ['7.1.x.5']);
  });

test('a read that waits for the disk survives a leader change if the write behind it commits', async () => {
  const group = await createGroup(3);
  const client = await writeKeys(group, false);
  const { slot } = group.leader;
  client.get(['a']);
  client.set('b');
  await group.settle();
  slot.receive({
    kind: 'vote',
    from: group.followers[0]!.id,
    to: group.leader.id,
    term: slot.status.term + 1,
    lastIndex: 0,
    lastTerm: 0,
    transfer: true,
  });
  await group.settle();
  assert.equal(slot.isLeader, false);
  await group.elect();
  assert.deepEqual(client.replies, client.expected);
});
