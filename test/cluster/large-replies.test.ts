/**
 * Tests large volumes of replies through every node of a real cluster: long pipelines that are written before
 * any reply is read, and large replies to many clients at once.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clusterForFile } from '../../testkit/fixtures.js';
import { waitUntil } from '../../testkit/processes.js';
import { RawSocket, request } from '../../testkit/raw-socket.js';
import { SEVERAL_SLOTS } from '../../testkit/talus-cluster.js';

const WAIT_MS_MAX = 60_000;
const NODES = [1, 2, 3];

const cluster = await clusterForFile({ args: SEVERAL_SLOTS });

/** Writes all requests before reading anything, and returns the replies. */
async function sendThenRead(node: number, requests: Buffer, bytes: number): Promise<string> {
  const client = await RawSocket.connect(cluster.respPort(node));
  client.socket.pause();
  await client.written(requests);
  client.socket.resume();
  await waitUntil(() => client.bytes >= bytes || client.isOver, WAIT_MS_MAX, 5);
  client.destroy();
  return client.text;
}

test('a pipeline that is fully written before any reply is read completes through every node', async () => {
  const value = 'v'.repeat(1_000);
  const reply = `$1000\r\n${value}\r\n`;
  const count = 20_000;
  await sendThenRead(1, request('set', 'k', value), 5);
  const requests = Buffer.concat(Array<Buffer>(count).fill(request('get', 'k')));
  for (const node of NODES) {
    const received = await sendThenRead(node, requests, count * reply.length);
    assert.ok(
      received === reply.repeat(count),
      `node ${node}: ${received.length} bytes, ${received.slice(0, 100)}`,
    );
  }
});

test('many clients on every node receive complete large replies concurrently, followed by their later replies', async () => {
  const items = Array.from({ length: 10_000 }, (_, at) => `item ${at} ${'x'.repeat(40)}`);
  const text = 'y'.repeat(3_000_000);
  for (let at = 0; at < items.length; at += 1_000)
    await sendThenRead(1, request('rpush', 'list', ...items.slice(at, at + 1_000)), 4);
  await sendThenRead(1, request('set', 'text', text), 5);
  const list = `*${items.length}\r\n${items.map((item) => `$${item.length}\r\n${item}\r\n`).join('')}`;
  const expected = `${list}$${text.length}\r\n${text}\r\n+PONG\r\n`;
  const requests = Buffer.concat([
    request('lrange', 'list', '0', '-1'),
    request('get', 'text'),
    request('ping'),
  ]);
  const clients = Array.from({ length: 12 }, (_, at) =>
    sendThenRead(NODES[at % 3]!, requests, expected.length),
  );
  for (const received of await Promise.all(clients))
    assert.ok(
      received === expected,
      `${received.length} of ${expected.length} bytes, ${received.slice(0, 100)}`,
    );
});
