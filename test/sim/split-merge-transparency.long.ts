/**
 * Checks that clients cannot distinguish a table that was split or merged from one that was created with that
 * many slots, even during the change.
 */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { test } from 'node:test';
import type { Reply } from '../../src/resp/reply.js';
import { withSimCluster } from './cluster-with-client.js';
import { setSlotCount } from './split-merge-scenario.js';
import { encodeCommand } from './workload.js';

/** These keys belong to the lower and the upper half of a table. */
const [LOW, HIGH] = ['b', 'a'];
/** A split or merge takes much longer than this, so commands arrive in each of its phases. */
const SEND_EVERY_US = 1000;
/** More than a client sends while a slot changes. */
const PENDING_MAX = 500;
const SCRIPT = "return redis.call('INCR', KEYS[1])";
const DIGEST = createHash('sha1').update(SCRIPT).digest('hex');
const LIBRARY =
  "#!lua name=counts\nredis.register_function('up', function(keys) return redis.call('INCR', keys[1]) end)";

/** Mostly commands that have no key, or that a node turns into requests of its own. */
const COMMANDS = [
  ['FUNCTION', 'LOAD', LIBRARY],
  ['SCRIPT', 'LOAD', SCRIPT],
  ['SCRIPT', 'EXISTS', DIGEST],
  ...[LOW, HIGH].flatMap((key) => [
    ['FCALL', 'up', '1', key],
    ['EVALSHA', DIGEST, '1', key],
    ['WATCH', key],
    ['UNWATCH'],
    ['XREAD', 'BLOCK', '1', 'STREAMS', `{${key}}stream`, '$'],
  ]),
  ['MSET', LOW, '5', HIGH, '6'],
  ['RPUSH', 'list', HIGH, LOW],
  ['SORT', 'list', 'BY', '*', 'GET', '*'],
  ['COPY', HIGH, LOW, 'REPLACE'],
  ['MEMORY', 'USAGE', HIGH],
  ['OBJECT', 'ENCODING', HIGH],
  ['SCAN', '0', 'MATCH', HIGH, 'COUNT', '1000'],
  ['WAIT', '2', '1000'],
  ['PUBLISH', 'channel', 'text'],
  ['SPUBLISH', 'channel', 'text'],
  ['EVAL', "return redis.call('PUBLISH', 'channel', 'text')", '0'],
  ['EVAL', `return redis.call('MGET', '${LOW}', '${HIGH}')`, '0'],
  ['BLMPOP', '1', '2', `{${LOW}}none`, 'list', 'LEFT'],
  ['DEBUG', 'DIGEST'],
  ['FUNCTION', 'STATS'],
  ['FUNCTION', 'DUMP'],
  ['FUNCTION', 'LIST'],
  ['EVAL', 'return 1', '0'],
  ['EVAL', "return redis.call('DBSIZE')", '0'],
  ['DBSIZE'],
  ['KEYS', LOW],
  ...[['DBSIZE'], ['KEYS', HIGH], ['EVAL', "return redis.call('DBSIZE')", '0'], ['FLUSHDB']].flatMap(
    (command) => [['MULTI'], command, ['EXEC']],
  ),
  ['RANDOMKEY'],
  ['MULTI'],
  ['SCRIPT', 'LOAD', SCRIPT],
  ['EXEC'],
  ['FUNCTION', 'DELETE', 'counts'],
  ['FCALL', 'up', '1', HIGH],
  ['MULTI'],
  ['FUNCTION', 'LOAD', LIBRARY],
  ['EXEC'],
  ['SCRIPT', 'FLUSH'],
  ['EVALSHA', DIGEST, '1', HIGH],
  ['FLUSHALL'],
];

/** Returns the replies to `COMMANDS` from a table that has gone through these slot counts. */
async function repliesAfter(first: number, ...later: readonly number[]): Promise<readonly unknown[]> {
  const replies: unknown[] = [];
  await withSimCluster({ slots: first }, async (sim, execute) => {
    for (const slots of later) await setSlotCount(sim, slots);
    for (const command of COMMANDS) replies.push([command.join(' '), ...(await execute([command]))]);
  });
  return replies;
}

test('a table that was split replies like one that was created with two slots', async () => {
  assert.deepEqual(await repliesAfter(1, 2), await repliesAfter(2));
});

test('a table that was merged replies like one that was created with one slot', async () => {
  assert.deepEqual(await repliesAfter(2, 1), await repliesAfter(1));
});

test('a transaction that was queued before a split runs before the commands that follow its EXEC', () =>
  withSimCluster({ slots: 1 }, async (sim, execute) => {
    await execute([['MULTI'], ['INCR', LOW], ['INCR', HIGH]]);
    await setSlotCount(sim, 2);
    assert.deepEqual(countsIn(await execute([['EXEC'], ['INCR', HIGH], ['INCR', LOW]])), [1, 1, 2, 2]);
  }));

/**
 * Pipelines that a client sends repeatedly. Each INCR increments one of two keys, so its reply shows whether
 * it ran in order.
 */
const ROUNDS: Readonly<Record<string, (low: string, high: string) => readonly string[][]>> = {
  transactions: (low, high) =>
    [low, high].flatMap((key) => [['INCR', high], ['INCR', low], ['MULTI'], ['INCR', key], ['EXEC']]),
  'WATCH, KEYS and XREAD': (low, high) => [
    ['INCR', low],
    ['WATCH', high],
    ['UNWATCH'],
    ['KEYS', high],
    ['INCR', high],
    ['XREAD', 'BLOCK', '1', 'STREAMS', `${high}stream`, '$'],
  ],
};

/** The integers among the replies, also those inside the reply to EXEC. */
function countsIn(replies: readonly Reply[]): readonly number[] {
  return replies.flatMap((reply) => {
    assert.ok(reply.kind !== 'error', JSON.stringify(reply));
    if (reply.kind === 'array') return countsIn(reply.items);
    return reply.kind === 'integer' ? [Number(reply.value)] : [];
  });
}

function countsInOrder(commands: readonly string[][], rounds: number): readonly number[] {
  const counts = new Map<string, number>();
  const keys = commands.flatMap(([name, key]) => (name === 'INCR' ? [key!] : []));
  return Array.from({ length: rounds }, () => keys)
    .flat()
    .map((key) => counts.set(key, (counts.get(key) ?? 0) + 1).get(key)!);
}

for (const [name, round] of Object.entries(ROUNDS))
  test(`a pipeline of ${name} that never pauses runs in order and without an error while its slot is split and merged`, () =>
    withSimCluster({ slots: 1 }, async (sim) => {
      const clients = [1, 2, 3].map((machine) => {
        const replies: Reply[] = [];
        const connection = sim.connect(machine, {
          reply: (reply) => void replies.push(reply),
          closed: () => {},
        })!;
        return {
          connection,
          replies,
          commands: round(`{${LOW}}${machine}`, `{${HIGH}}${machine}`),
          rounds: 0,
        };
      });
      const pending = ({ rounds, commands, replies }: (typeof clients)[number]): number =>
        rounds * commands.length - replies.length;
      let isSending = true;
      const keepSending = (): void => {
        if (!isSending) return;
        for (const client of clients.filter((one) => pending(one) < PENDING_MAX)) {
          client.connection.send(Buffer.concat(client.commands.map(encodeCommand)));
          client.rounds++;
        }
        sim.scheduler.after(SEND_EVERY_US, 'client acts', undefined, keepSending);
      };
      keepSending();
      for (const slots of [2, 1, 2]) await setSlotCount(sim, slots);
      isSending = false;
      await sim.wait('answers', 60_000, () => clients.every((client) => pending(client) === 0));
      for (const { replies, commands, rounds } of clients)
        assert.deepEqual(countsIn(replies), countsInOrder(commands, rounds));
    }));
