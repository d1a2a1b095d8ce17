/** Interleaves one session's pipeline with the locks of other transactions, on cached and uncached keys. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { pause } from '../../src/runtime/env.js';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import { releaseLocksCommand } from '../../src/slot/model/internal-commands.js';
import { pick } from '../sim/scenario.js';
import { formatOutcome, GroupHarness } from './group-harness.js';
import { argv } from './tiny-machine.js';

const KEYS = ['a', 'b'];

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

async function interleave(group: GroupHarness, client: Client, random: Random, txnId: string): Promise<void> {
  const { leader } = group;
  const release = () => group.submit(leader, 'write', releaseLocksCommand(txnId), { session: txnId });
  const lock = (key: string) =>
    group.submit(
      leader,
      'write',
      { kind: 'lock', txnId, waits: false, exclusive: argv(key), shared: [] },
      { session: txnId },
    );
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
    const group = new GroupHarness(members);
    const { slot, checkpointer, engine, fatal } = await group.elect();
    const getMany = engine.getMany.bind(engine);
    engine.getMany = (...args) => pause(slot.env, 3).then(() => getMany(...args));
    for (let seed = 0; seed < 500; seed++) {
      const client = new Client(group);
      for (const key of KEYS) client.set(key);
      await group.clock.pass(10);
      if (seed % 2 === 0) {
        await Promise.all([checkpointer.runRound(), group.settle()]);
        slot.state.evict(0);
      }
      await interleave(group, client, seededRandom(seed, members), `7.1.x.${seed}`);
      assert.deepEqual({ seed, replies: client.replies }, { seed, replies: client.expected });
    }
    assert.ok(slot.shared.stats.recordsLoaded > 100, 'too few keys were uncached');
    assert.deepEqual([fatal, slot.requests.outstanding], [[], 0]);
  });
