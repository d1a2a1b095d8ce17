/**
 * Tests that clients that request the same large reply share executions, and still see their own and all
 * acknowledged writes.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { FairScheduler } from '../../src/resp/fair-scheduler.js';
import { silentLog } from '../../src/runtime/env.js';
import { systemEnv } from '../../src/runtime/system-env.js';
import { type Client, SessionHarness, table } from './session-harness.js';

const CLIENTS = 16;
const LARGE = 'x'.repeat(60_000);

async function serverWith(value: string): Promise<{ connect(): Client; executions(): number }> {
  const harness = new SessionHarness(table(0, 'default', 1));
  const { defer, after } = systemEnv(silentLog);
  const scheduler = new FairScheduler(defer, undefined, undefined, undefined, after);
  const connect = (): Client => harness.connect('plain', undefined, scheduler);
  const writer = connect();
  for (const field of 'abcde') await writer.send(`HSET h ${field} ${value}`);
  const before = harness.served;
  return { connect, executions: () => harness.served - before };
}

const connectMany = (connect: () => Client): Client[] => Array.from({ length: CLIENTS }, connect);

test('many clients get the same large reply from a few executions', async () => {
  const { connect, executions } = await serverWith(LARGE);
  const replies = await Promise.all(connectMany(connect).map((client) => client.send('HGETALL h')));
  assert.equal(new Set(replies).size, 1);
  assert.equal(replies[0]!.split(LARGE).length, 6);
  assert.equal(executions(), 5);
});

test('clients that disconnect cause no extra executions, and a remaining client gets its reply', async () => {
  const { connect, executions } = await serverWith(LARGE);
  const leaving = connectMany(connect);
  for (const { connection } of leaving) connection.received(Buffer.from('HGETALL h\r\n'));
  const staying = connect().send('HGETALL h');
  for (const { connection } of leaving) connection.closed();
  assert.equal((await staying).split(LARGE).length, 6);
  await turn();
  assert.equal(executions(), 5);
});

test('a shared reply contains the writes that precede it in a pipeline, and none that follow it', async () => {
  const { connect } = await serverWith(LARGE);
  const replies = await Promise.all(
    connectMany(connect).map((client, at) =>
      client.send(`HSET h before${at} v`, 'HGETALL h', `HSET h after${at} v`),
    ),
  );
  for (const [at, reply] of replies.entries())
    assert.deepEqual([reply.includes(`|before${at}|`), reply.includes(`|after${at}|`)], [true, false]);
});

for (const [what, value, command] of [
  ['small replies', 'v', 'HGETALL h'],
  ['random replies', LARGE, 'HRANDFIELD h 5 WITHVALUES'],
] as const)
  test(`${what} are not shared`, async () => {
    const { connect, executions } = await serverWith(value);
    await Promise.all(connectMany(connect).map((client) => client.send(command)));
    assert.equal(executions(), CLIENTS);
  });
