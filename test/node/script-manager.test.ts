/**
 * Tests that scripts and functions behave as on a single server, although each slot runs them independently.
 */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { PARTS_LEVEL } from '../../src/cluster/features.js';
import { SELF } from './router-harness.js';
import { SessionHarness, table } from './session-harness.js';

const SCRIPT = `return(redis.call('incr',KEYS[1]))`;
const DIGEST = createHash('sha1').update(SCRIPT).digest('hex');
const KEYS = ['a', 'b', 'c', 'd', 'e', 'f'];
const TABLE = table(0, 'default', 16);

test('a script that was sent once can be called by its digest in any slot', async () => {
  const client = new SessionHarness(TABLE).connect();
  assert.match(await client.send(`EVALSHA ${DIGEST} 1 a`), /^-NOSCRIPT/);
  assert.equal(await client.send(`SCRIPT EXISTS ${DIGEST}`), '*1|:0');
  assert.equal(await client.send(`EVAL "${SCRIPT}" 1 a`), ':1');
  assert.equal(await client.send(`SCRIPT EXISTS ${DIGEST} ${'0'.repeat(40)}`), '*2|:1|:0');
  for (const key of KEYS) await client.send(`EVALSHA ${DIGEST.toUpperCase()} 1 ${key}`);
  assert.equal(await client.send('MGET a b f'), '*3|$1|2|$1|1|$1|1');
});

test('a script that was called by its digest is available from all nodes', async () => {
  const harness = new SessionHarness(TABLE);
  await harness.connect().send(`EVAL "${SCRIPT}" 1 a`, `EVALSHA ${DIGEST} 1 a`);
  // Another node with the same slots, which has never seen the script's text.
  const otherNode = new SessionHarness(TABLE);
  for (const [groupId, slot] of harness.slots) otherNode.slots.set(groupId, slot);
  assert.equal(await otherNode.connect().send(`EVALSHA ${DIGEST} 1 f`), ':1');
});

test('SCRIPT LOAD and SCRIPT FLUSH apply to all slots', async () => {
  const client = new SessionHarness(TABLE).connect();
  assert.equal(await client.send(`SCRIPT LOAD "${SCRIPT}"`), `$40|${DIGEST}`);
  for (const key of KEYS) assert.equal(await client.send(`EVALSHA ${DIGEST} 1 ${key}`), ':1');
  assert.equal(await client.send('SCRIPT FLUSH'), '+OK');
  for (const key of KEYS) assert.match(await client.send(`EVALSHA ${DIGEST} 1 ${key}`), /^-NOSCRIPT/);
  // After a flush, EVAL makes the script available to EVALSHA again.
  assert.equal(await client.send(`EVAL "${SCRIPT}" 1 a`, `EVALSHA ${DIGEST} 1 b`), ':2|:2');
});

test('SCRIPT LOAD is retried after a leader failure', async () => {
  const harness = new SessionHarness(TABLE);
  const { routing } = harness;
  const serve = routing.onLocal;
  routing.onLocal = (call) => {
    routing.onLocal = serve;
    queueMicrotask(() => {
      call.request.done({ kind: 'unknown' });
      routing.setLeader(SELF, 2, call.groupId);
    });
  };
  const client = harness.connect();
  assert.equal(await client.send(`SCRIPT LOAD "${SCRIPT}"`), `$40|${DIGEST}`);
  for (const key of KEYS) assert.equal(await client.send(`EVALSHA ${DIGEST} 1 ${key}`), ':1');
});

test('a script is stored by a later call if a slot was unavailable during the first', async () => {
  const harness = new SessionHarness(TABLE);
  const { routing } = harness;
  const serve = routing.onLocal!;
  routing.onLocal = (call) => {
    if (!call.commandText.startsWith('SCRIPT LOAD')) return serve(call);
    queueMicrotask(() => call.request.done({ kind: 'rejected', reason: 'busy' }));
  };
  const client = harness.connect();
  await client.send(`EVAL "${SCRIPT}" 1 a`, `EVALSHA ${DIGEST} 1 a`);
  routing.onLocal = serve;
  await client.send(`EVALSHA ${DIGEST} 1 a`);
  const otherNode = new SessionHarness(TABLE);
  for (const [groupId, slot] of harness.slots) otherNode.slots.set(groupId, slot);
  assert.equal(await otherNode.connect().send(`EVALSHA ${DIGEST} 1 f`), ':1');
});

test('scripts can run in a transaction', async () => {
  const client = new SessionHarness(TABLE).connect();
  await client.send(`EVAL "${SCRIPT}" 1 a`);
  const reply = await client.send('MULTI', 'SET a 5', `EVALSHA ${DIGEST} 1 a`, 'EXEC');
  assert.equal(reply, '+OK|+QUEUED|+QUEUED|*2|+OK|:6');
});

test('a script with the no-writes flag runs as a read', async () => {
  const harness = new SessionHarness(TABLE);
  const client = harness.connect();
  for (const [head, kind] of [
    ['#!lua flags=no-writes\\n', 'read'],
    ['#!lua\\n', 'write'],
  ] as const) {
    assert.equal(await client.send(`EVAL "${head}return redis.call('get', KEYS[1])" 1 a`), '$-1');
    assert.equal(harness.routing.local.at(-1)!.request.kind, kind);
  }
});

/** Once all nodes are upgraded, libraries are changed by transactions, which `test/sim/scripts-on-one-server.test.ts` covers. */
function mixedCluster(): SessionHarness {
  const harness = new SessionHarness(TABLE);
  harness.publish(2, [TABLE], PARTS_LEVEL - 1);
  return harness;
}

const LIBRARY = `#!lua name=lib\\nredis.register_function('f',function(keys) return redis.call('incr',keys[1]) end)`;

test('in a mixed cluster, a library is available in all slots when FUNCTION LOAD returns', async () => {
  const client = mixedCluster().connect();
  const calls = KEYS.map((key) => `FCALL f 1 ${key}`);
  assert.equal(
    await client.send(`FUNCTION LOAD "${LIBRARY}"`, ...calls),
    `$3|lib${'|:1'.repeat(KEYS.length)}`,
  );
  assert.match(await client.send(`FUNCTION LOAD "${LIBRARY}"`), /^-ERR Library 'lib' already exists/);
  assert.equal(
    await client.send('FUNCTION DELETE lib', ...calls),
    `+OK${'|-ERR Function not found'.repeat(KEYS.length)}`,
  );
});

test('in a mixed cluster, a change of the libraries in a transaction has reached all slots when EXEC returns', async () => {
  const client = mixedCluster().connect();
  const callAll = () => client.send(...KEYS.map((key) => `FCALL f 1 ${key}`));
  const repeated = (reply: string) => KEYS.map(() => reply).join('|');
  await client.send(`FUNCTION LOAD "${LIBRARY}"`);
  const replace = `FUNCTION LOAD REPLACE "${LIBRARY.replace('incr', 'decr')}"`;
  assert.equal(await callAll(), repeated(':1'));
  assert.equal(
    await client.send('MULTI', replace, 'EXEC', ...KEYS.map((key) => `FCALL f 1 ${key}`)),
    `+OK|+QUEUED|*1|$3|lib|${repeated(':0')}`,
  );
  assert.equal(await client.send('MULTI', 'FUNCTION DELETE lib', 'EXEC'), '+OK|+QUEUED|*1|+OK');
  assert.equal(await callAll(), repeated('-ERR Function not found'));
});

test('SCRIPT EXISTS and SCRIPT FLUSH in a transaction cover the scripts that the node has cached', async () => {
  const client = new SessionHarness(table(0, 'default', 1)).connect();
  await client.send(`EVAL "${SCRIPT}" 1 a`);
  const exists = `SCRIPT EXISTS ${DIGEST}`;
  assert.match(
    await client.send('MULTI', exists, 'SCRIPT FLUSH', exists, 'EXEC'),
    /\*3\|\*1\|:1\|\+OK\|\*1\|:0$/,
  );
  assert.match(await client.send(`EVALSHA ${DIGEST} 1 a`), /^-NOSCRIPT/);
});

test('EVALSHA in a transaction recovers from a SCRIPT FLUSH on another node', async () => {
  const [harness, otherNode] = [new SessionHarness(TABLE), new SessionHarness(TABLE)];
  const client = harness.connect();
  await client.send(`EVAL "${SCRIPT}" 1 a`, `EVALSHA ${DIGEST} 1 a`);
  await turn();
  for (const [groupId, slot] of harness.slots) otherNode.slots.set(groupId, slot);
  await otherNode.connect().send('SCRIPT FLUSH');
  const call = () => client.send('MULTI', `EVALSHA ${DIGEST} 1 a`, 'EXEC');
  assert.match(await call(), /\*1\|-NOSCRIPT/);
  assert.match(await call(), /\*1\|:3$/);
});

test('in a mixed cluster, a slot that lacks a library receives it on first use', async () => {
  const harness = mixedCluster();
  await harness.connect().send(`FUNCTION LOAD "${LIBRARY}"`);
  const otherNode = mixedCluster();
  // Only the first slot has the library, as if the node that loaded it had failed before it reached the
  // others.
  const first = TABLE.groups[0]!.groupId;
  otherNode.slots.set(first, harness.slots.get(first)!);
  const client = otherNode.connect();
  for (const key of KEYS) assert.equal(await client.send(`FCALL f 1 ${key}`), ':1');
  assert.equal(await client.send('FCALL nosuch 1 a'), '-ERR Function not found');
});

test('the texts of scripts stay within their memory account', async () => {
  const harness = new SessionHarness(TABLE);
  const { scriptTexts } = harness.routing.env.memory;
  scriptTexts.limitBytes = 100;
  const client = harness.connect();
  for (let number = 10; number < 40; number++)
    assert.equal(await client.send(`EVAL return(${number}) 1 a`), `:${number}`);
  assert.deepEqual([scriptTexts.usedBytes, harness.deps.scripts.cacheStats.count], [100, 10]);
  await client.send('SCRIPT FLUSH');
  assert.equal(scriptTexts.usedBytes, 0);
});
