/** A client can't tell a table that was split or merged from one that was made with as many slots, not even at the moment of the change. */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { test } from 'node:test';
import type { Reply } from '../../src/resp/reply.js';
import { askWorld } from './asked-world.js';
import { reshape } from './reshape-story.js';
import { encodeCommand } from './workload.js';

/** They lie in the lower and the upper half of a table. */
const [LOW, HIGH] = ['b', 'a'];
/** Shorter than the way between two nodes, so that commands are under way at every moment. */
const SEND_EVERY_US = 300;
const SCRIPT = "return redis.call('INCR', KEYS[1])";
const DIGEST = createHash('sha1').update(SCRIPT).digest('hex');
const LIBRARY =
  "#!lua name=counts\nredis.register_function('up', function(keys) return redis.call('INCR', keys[1]) end)";

/** Mostly commands that name no key, or that a node passes on as requests of its own. */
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
  ['FUNCTION', 'LIST'],
  ['EVAL', 'return 1', '0'],
  ['EVAL', "return redis.call('DBSIZE')", '0'],
  ['DBSIZE'],
  ['KEYS', LOW],
  ...[['DBSIZE'], ['KEYS', HIGH], ['EVAL', "return redis.call('DBSIZE')", '0'], ['FLUSHDB']].flatMap(
    (command) => [['MULTI'], command, ['EXEC']],
  ),
  ['RANDOMKEY'],
  ['FUNCTION', 'DELETE', 'counts'],
  ['FCALL', 'up', '1', HIGH],
  ['SCRIPT', 'FLUSH'],
  ['EVALSHA', DIGEST, '1', HIGH],
  ['FLUSHALL'],
];

/** The replies to `COMMANDS` of a table that has had these numbers of slots, in turn. */
async function repliesAfter(first: number, ...later: readonly number[]): Promise<readonly unknown[]> {
  const replies: unknown[] = [];
  await askWorld({ slots: first }, async (world, ask) => {
    for (const slots of later) await reshape(world, slots);
    for (const command of COMMANDS) replies.push([command.join(' '), ...(await ask([command]))]);
  });
  return replies;
}

test('a table that was split answers like one that was made with two slots', async () => {
  assert.deepEqual(await repliesAfter(1, 2), await repliesAfter(2));
});

test('a table that was merged answers like one that was made with one slot', async () => {
  assert.deepEqual(await repliesAfter(2, 1), await repliesAfter(1));
});

test('pipelines that never pause get all their replies in order while their slot is split and merged', () =>
  askWorld({ slots: 1 }, async (world) => {
    const clients = [1, 2, 3].map((machine) => {
      const replies: Reply[] = [];
      const listener = { reply: (reply: Reply) => void replies.push(reply), closed: () => {} };
      return { machine, replies, sent: 0, connection: world.connect(machine, listener)! };
    });
    const sendMore = (): void => {
      for (const client of clients) {
        if (client.sent - client.replies.length > 30) continue;
        const commands = [
          ['INCR', `{${LOW}}${client.machine}`],
          ['INCR', `{${HIGH}}${client.machine}`],
          ['DBSIZE'],
        ];
        client.connection.send(Buffer.concat(commands.map(encodeCommand)));
        client.sent += commands.length;
      }
    };
    let isSending = true;
    const keepSending = (): void => {
      if (!isSending) return;
      sendMore();
      world.scheduler.after(SEND_EVERY_US, 'client acts', undefined, keepSending);
    };
    keepSending();
    for (const slots of [2, 1, 2]) await reshape(world, slots);
    isSending = false;
    await world.wait('answers', 10_000, () => clients.every(({ sent, replies }) => replies.length === sent));
    for (const { replies } of clients)
      replies.forEach((reply, at) => {
        assert.ok(reply.kind === 'integer', JSON.stringify(reply));
        if (at % 3 < 2) assert.equal(reply.value, Math.floor(at / 3) + 1);
      });
  }));
