/** Tests on the real event loop that deferred callbacks yield to a burst of connections. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { test } from 'node:test';
import { DeferredWork } from '../../src/runtime/deferred-work.js';
import { LOOP_BUDGET_MS } from '../../src/runtime/env.js';
import { until } from '../../testkit/wait.js';

const CONNECTIONS = 60;

/** Defers a callback for each connection of a burst. Returns how many had been accepted when each one ran. */
async function acceptBurst(msPerConnection: number): Promise<number[]> {
  let accepted = 0;
  const work = new DeferredWork(() => accepted * msPerConnection);
  const runs: { index: number; accepted: number }[] = [];
  const server = createServer((socket) => {
    const index = accepted++;
    socket.end();
    work.pollAgain();
    work.defer(() => runs.push({ index, accepted }));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  for (let at = 0; at < CONNECTIONS; at++) connect((server.address() as AddressInfo).port, '127.0.0.1');
  await until(() => runs.length === CONNECTIONS);
  server.close();
  assert.deepEqual(
    runs.map(({ index }) => index),
    [...runs.keys()],
  );
  return runs.map((run) => run.accepted);
}

test('deferred callbacks run in order once the accept queue is empty', async () => {
  assert.deepEqual(await acceptBurst(0), Array(CONNECTIONS).fill(CONNECTIONS));
});

test('connections postpone a deferred callback for no longer than the loop budget, and only half of the time', async () => {
  const waitsMs = (await acceptBurst(1)).map((accepted, index) => accepted - 1 - index);
  assert.equal(Math.max(...waitsMs), LOOP_BUDGET_MS);
  assert.equal(waitsMs.filter((ms) => ms > 0).length, CONNECTIONS / 2);
});
