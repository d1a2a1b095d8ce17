/** Writes that change nothing: answered as reads, without an entry; and what would change something is logged whole. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../src/runtime/random.js';
import { stateMachine } from '../../src/scripting/state-machine.js';
import { WriteAttempted } from '../../src/slot/model/txn.js';
import { ReadOnlyFastPath } from '../../src/slot/read-only-fast-path.js';
import { ReadOnlyTxn } from '../../src/slot/state/read-only-txn.js';
import { show } from '../commands/harness.js';
import { shownBy } from '../commands/shown.js';
import { Group, type Member } from './group.js';
import { Home } from './home.js';

function entries({ binlog }: Member): number {
  const records = binlog.batches
    .flat()
    .flatMap((record) => (record.kind === 'entries' ? record.entries : []));
  return records.filter(({ kind }) => kind === 'command').length;
}

test('a write that changes nothing costs no entry, and sees what its session has written before', async () => {
  const group = new Group(3);
  const leader = await group.elect();
  const before = entries(leader);
  group.ask(leader, 'write', 'del a');
  await group.clock.pass(300);
  assert.equal(entries(leader), before);
  for (const line of ['set a 1', 'del a', 'del a']) group.ask(leader, 'write', line);
  await group.clock.pass(300);
  assert.deepEqual(group.replies, ['del a -> 0', 'set a 1 -> ok', 'del a -> 1', 'del a -> 0']);
  assert.ok(entries(leader) > before);
  for (const { slot } of group.members) assert.equal(slot.state.keys, 0);
});

test('what would write is tried less and less often, until it reads again', () => {
  const trials = new ReadOnlyFastPath();
  const callsUntilTried = (): number => {
    for (let calls = 1; ; calls++) if (trials.shouldTry('eval')) return calls;
  };
  const waits = Array.from({ length: 10 }, () => {
    trials.recordWrite('eval');
    return callsUntilTried();
  });
  assert.deepEqual(waits, [2, 4, 8, 16, 32, 64, 128, 256, 256, 256]);
  trials.recordReadOnly('eval');
  assert.ok(trials.shouldTry('eval') && trials.shouldTry('eval'));
});

const SCRIPT = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0";

/** `undefined`: it needs the log. */
const LINES: readonly (readonly [argv: readonly string[], reply: string | undefined])[] = [
  [['sort', 'numbers'], '["1", "2", "3"]'],
  [['sort', 'numbers', 'store', 'sorted'], undefined],
  [['bitfield', 'text', 'get', 'u8', '0'], '[:118]'],
  [['bitfield', 'text', 'set', 'u8', '0', '1'], undefined],
  [['getex', 'text'], '"v"'],
  [['eval', "return redis.call('GET', KEYS[1])", '1', 'text'], '"v"'],
  [['eval', SCRIPT, '1', 'text', 'other'], ':0'],
  [['eval', SCRIPT, '1', 'text', 'v'], undefined],
  // A script may look past errors: it must not look past this.
  [['eval', "redis.pcall('SET', KEYS[1], 'w') return 1", '1', 'text'], undefined],
  [['eval', "redis.call('GET', 'numbers')", '0'], 'error'],
];

test('commands that may only read are answered by a trial exactly if they do', async () => {
  const home = new Home(seededRandom(1), undefined, {
    ...{ ...shownBy(show), read: () => '' },
    apply: (txn, argv, ctx) => ({ reply: show(stateMachine.apply(txn, argv, ctx).reply), failed: false }),
  });
  await home.open();
  const words = (argv: readonly string[]): Buffer[] => argv.map((word) => Buffer.from(word));
  const commands = [words(['set', 'text', 'v']), words(['rpush', 'numbers', '3', '1', '2'])];
  await home.append({
    featureLevel: 2,
    timeMs: 1,
    seedHigh: 1,
    seedLow: 1,
    bodies: [{ kind: 'pipelined', commands }],
  });
  for (const [argv, expected] of LINES) {
    const txn = new ReadOnlyTxn(home.state, 1, {}, 1);
    const run = (): string =>
      show(
        stateMachine.apply(txn, words(argv), { nowMs: 1, random: seededRandom(1), index: 0, featureLevel: 5 })
          .reply,
      );
    if (expected === undefined) assert.throws(run, WriteAttempted, argv.join(' '));
    else if (expected === 'error') assert.match(run(), /WRONGTYPE/);
    else assert.equal(run(), expected);
    const isStatic = ['sort', 'bitfield'].includes(argv[0]!);
    if (isStatic) assert.equal(stateMachine.fastPathKey(words(argv)) !== undefined, expected !== undefined);
  }
  assert.equal(home.state.keys, 2);
});
