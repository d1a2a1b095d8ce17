/**
 * Tests the read-only fast path: a write command that changes nothing is served as a read without a log
 * entry, and any other write is logged.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../src/runtime/random.js';
import { stateMachine } from '../../src/scripting/state-machine.js';
import { WriteAttempted } from '../../src/slot/model/txn.js';
import { ReadOnlyFastPath } from '../../src/slot/read-only-fast-path.js';
import { ReadOnlyTxn } from '../../src/slot/state/read-only-txn.js';
import { show } from '../commands/harness.js';
import { withTextReplies } from '../commands/text-machine.js';
import { GroupHarness, type Member } from './group-harness.js';
import { StateHarness } from './state-harness.js';

function countEntries({ binlog }: Member): number {
  const records = binlog.batches
    .flat()
    .flatMap((record) => (record.kind === 'entries' ? record.entries : []));
  return records.filter(({ kind }) => kind === 'command').length;
}

test("a write that changes nothing needs no log entry, and sees its session's earlier writes", async () => {
  const group = new GroupHarness(3);
  const leader = await group.elect();
  const before = countEntries(leader);
  group.submit(leader, 'write', 'del a');
  await group.clock.pass(300);
  assert.equal(countEntries(leader), before);
  for (const line of ['set a 1', 'del a', 'del a']) group.submit(leader, 'write', line);
  await group.clock.pass(300);
  assert.deepEqual(group.replies, ['del a -> 0', 'set a 1 -> ok', 'del a -> 1', 'del a -> 0']);
  assert.ok(countEntries(leader) > before);
  for (const { slot } of group.members) assert.equal(slot.state.keys, 0);
});

test('the fast path backs off exponentially for a command that writes, and resets when it only reads', () => {
  const fastPath = new ReadOnlyFastPath();
  const callsUntilTried = (): number => {
    for (let calls = 1; ; calls++) if (fastPath.shouldTry('eval')) return calls;
  };
  const waits = Array.from({ length: 10 }, () => {
    fastPath.recordWrite('eval');
    return callsUntilTried();
  });
  assert.deepEqual(waits, [2, 4, 8, 16, 32, 64, 128, 256, 256, 256]);
  fastPath.recordReadOnly('eval');
  assert.ok(fastPath.shouldTry('eval') && fastPath.shouldTry('eval'));
});

const SCRIPT = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0";

/** A reply of `undefined` means that the command must go through the log. */
const CASES: readonly (readonly [argv: readonly string[], reply: string | undefined])[] = [
  [['sort', 'numbers'], '["1", "2", "3"]'],
  [['sort', 'numbers', 'store', 'sorted'], undefined],
  [['bitfield', 'text', 'get', 'u8', '0'], '[:118]'],
  [['bitfield', 'text', 'set', 'u8', '0', '1'], undefined],
  [['getex', 'text'], '"v"'],
  [['eval', "return redis.call('GET', KEYS[1])", '1', 'text'], '"v"'],
  [['eval', SCRIPT, '1', 'text', 'other'], ':0'],
  [['eval', SCRIPT, '1', 'text', 'v'], undefined],
  // `redis.pcall` catches errors, but must not catch the attempted write.
  [['eval', "redis.pcall('SET', KEYS[1], 'w') return 1", '1', 'text'], undefined],
  [['eval', "redis.call('GET', 'numbers')", '0'], 'error'],
];

test('the fast path serves a command if and only if it does not write', async () => {
  const harness = new StateHarness(seededRandom(1), undefined, {
    ...{ ...withTextReplies(show), read: () => '' },
    apply: (txn, argv, ctx) => ({ reply: show(stateMachine.apply(txn, argv, ctx).reply), failed: false }),
  });
  await harness.open();
  const toArgs = (argv: readonly string[]): Buffer[] => argv.map((arg) => Buffer.from(arg));
  const commands = [toArgs(['set', 'text', 'v']), toArgs(['rpush', 'numbers', '3', '1', '2'])];
  await harness.append({
    featureLevel: 2,
    timeMs: 1,
    seedHigh: 1,
    seedLow: 1,
    bodies: [{ kind: 'pipelined', commands }],
  });
  for (const [argv, expected] of CASES) {
    const txn = new ReadOnlyTxn(harness.state, 1, {}, 1);
    const run = (): string =>
      show(
        stateMachine.apply(txn, toArgs(argv), {
          nowMs: 1,
          random: seededRandom(1),
          index: 0,
          featureLevel: 5,
        }).reply,
      );
    if (expected === undefined) assert.throws(run, WriteAttempted, argv.join(' '));
    else if (expected === 'error') assert.match(run(), /WRONGTYPE/);
    else assert.equal(run(), expected);
    const isStatic = ['sort', 'bitfield'].includes(argv[0]!);
    if (isStatic) assert.equal(stateMachine.fastPathKey(toArgs(argv)) !== undefined, expected !== undefined);
  }
  assert.equal(harness.state.keys, 2);
});
