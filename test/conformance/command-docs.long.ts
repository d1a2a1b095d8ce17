/** Tests the arguments in COMMAND DOCS against Redis 8: they cover its options, and its redis-cli shows hints. */
import assert from 'node:assert/strict';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { commandTable } from '../../src/commands/core/command-table.js';
import { run } from '../../testkit/child.js';
import { findServer, startServer } from '../../testkit/redis-server.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { FakeSession } from '../commands/fake-node.js';
import { runOnNode, show, splitArgs } from '../commands/harness.js';

/** Extracts the tokens from a formatted COMMAND DOCS reply, in which maps may be flattened. */
function tokensIn(docs: string): string[] {
  return [...docs.matchAll(/"token"[:,] "([^"]+)"/g)].map((match) => match[1]!);
}

test('commands describe every option that they have in Redis 8', async (context) => {
  const redis = await startServer(context, 'redis-8');
  if (redis === undefined) return;
  const missing: string[] = [];
  let compared = 0;
  for (const { name } of commandTable.flatMap((spec) => spec.subcommands ?? [spec])) {
    const line = `command docs ${name}`;
    const ours = tokensIn(await runOnNode(new FakeSession(), line));
    const theirs = tokensIn(show(await redis.send(splitArgs(line))));
    compared += theirs.length;
    for (const token of theirs) if (!ours.includes(token)) missing.push(`${name} ${token}`);
  }
  assert.ok(compared > 0);
  assert.deepEqual(missing, []);
});

const HINTS = [
  ['get ', 'key'],
  ['hset h ', 'field value [field value ...]'],
  ['zadd z nx ch ', '[GT|LT] [INCR] score member [score member ...]'],
  ['sort_ro k by p limit 0 1 asc ', '[GET pattern [GET pattern ...]] [ALPHA]'],
  ['xgroup create x g ', 'id|$ [MKSTREAM] [ENTRIESREAD count]'],
  [
    'xreadgroup group g c count 1 ',
    '[BLOCK milliseconds] [CLAIM min-idle-time] [NOACK] STREAMS key [key ...] id [id ...]',
  ],
  // redis-cli has no built-in help for this command.
  ['cad ', 'key value'],
] as const;

test('redis-cli shows the remaining arguments of a command as a hint', async (context) => {
  const server = findServer('redis-8');
  if ('reasonMissing' in server) return context.skip(server.reasonMissing);
  const cluster = await TalusCluster.start({ nodes: 1 });
  context.after(() => cluster.stop());
  const redisCli = join(dirname(server.program), 'redis-cli');
  for (const [typed, hint] of HINTS) {
    const { stdout, stderr } = await run(redisCli, ['-p', `${cluster.port}`, '--test_hint', typed]);
    assert.equal(stdout.trim(), hint, `${typed}${stderr}`);
  }
});
