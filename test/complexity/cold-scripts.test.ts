/** Scripts that find their keys as they run must not restart for each key that is not in memory. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { integer } from '../../src/resp/reply.js';
import { CommandCalls } from '../../src/scripting/command-calls.js';
import { ColdStore, entryOf } from './cold-store.js';

const KEYS = 1500;
const ATTEMPTS_MAX = 12;
const SUM = `
  local sum = 0
  for id = 1, ${KEYS} do
    sum = sum + #redis.call('hget', id, 'name') * redis.call('hget', 'count:' .. id, 'count')
  end
  return sum`;
const CHAIN = `
  local id, length = '1', -1
  while id do id, length = redis.call('hget', id, 'next'), length + 1 end
  return length`;

const command = (...args: (string | number)[]) => args.map((arg) => Buffer.from(String(arg)));

for (const [title, script, inlineReadMicros, isCrossSlot] of [
  ['computes with each value', SUM, 0, false],
  ['computes with the values of other slots', SUM, 0, true],
  ['follows a chain of keys', CHAIN, 60, false],
] as const)
  test(`a script that ${title} restarts only a few times`, async (t) => {
    const store = await ColdStore.create(
      Array.from({ length: KEYS }, (_, at) => [
        command('hset', at + 1, 'name', 'x', 'next', at + 2),
        command('hset', `count:${at + 1}`, 'count', 1),
      ]).flat(),
    );
    t.after(() => store.close());
    const env = { ...store.workspace.env, loopIterationMs: () => 0 };
    const slot = await store.open({ poolBytes: 65_536, inlineReadMicros }, env);
    const argv = command('eval', script, 0);
    const replies = await (isCrossSlot ? slot.coordinate([argv]) : slot.apply(entryOf([argv])));
    assert.deepEqual(replies, [integer(KEYS)]);
    const attempts = slot.argumentsProcessed / argv.length;
    assert.ok(attempts <= ATTEMPTS_MAX, `${attempts} attempts`);
  });

test('a guessed reply does not lead a script around its chain of keys', async (t) => {
  const length = 20;
  const store = await ColdStore.create(
    Array.from({ length }, (_, at) => command('hset', at + 1, 'next', at + 2)),
  );
  t.after(() => store.close());
  const calls = t.mock.method(CommandCalls.prototype, 'call').mock;
  const slot = await store.open({ poolBytes: 65_536 });
  assert.deepEqual(await slot.coordinate([command('eval', CHAIN, 0)]), [integer(length)]);
  assert.ok(calls.callCount() <= 2 * length ** 2, `${calls.callCount()} calls`);
});
