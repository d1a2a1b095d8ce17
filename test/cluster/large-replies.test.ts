/** Much to read, through every node of a real cluster: pipelines written before anything is read, and large replies to many at once. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clusterForFile } from '../../testkit/fixtures.js';
import { waitUntil } from '../../testkit/processes.js';
import { RawSocket, request } from '../../testkit/raw-socket.js';
import { SEVERAL_SLOTS } from '../../testkit/talus-cluster.js';

const WAIT_MS_MAX = 60_000;
const NODES = [1, 2, 3];

const cluster = await clusterForFile({ args: SEVERAL_SLOTS });

/** What one client hears to these bytes; it begins to read when all of them are written. */
async function replies(node: number, asked: Buffer, bytes: number): Promise<string> {
  const client = await RawSocket.connect(cluster.respPort(node));
  client.socket.pause();
  await client.written(asked);
  client.socket.resume();
  await waitUntil(() => client.bytes >= bytes || client.isOver, WAIT_MS_MAX, 5);
  client.destroy();
  return client.text;
}

test('a pipeline that is written before anything is read is answered, through any node', async () => {
  const value = 'v'.repeat(1_000);
  const reply = `$1000\r\n${value}\r\n`;
  const count = 20_000;
  await replies(1, request('set', 'k', value), 5);
  const asked = Buffer.concat(Array<Buffer>(count).fill(request('get', 'k')));
  for (const node of NODES) {
    const heard = await replies(node, asked, count * reply.length);
    assert.ok(heard === reply.repeat(count), `node ${node}: ${heard.length} bytes, ${heard.slice(0, 100)}`);
  }
});

test('many clients at every node get the same large replies at once, whole, and what they ask behind them', async () => {
  const items = Array.from({ length: 10_000 }, (_, at) => `item ${at} ${'x'.repeat(40)}`);
  const text = 'y'.repeat(3_000_000);
  for (let at = 0; at < items.length; at += 1_000)
    await replies(1, request('rpush', 'list', ...items.slice(at, at + 1_000)), 4);
  await replies(1, request('set', 'text', text), 5);
  const list = `*${items.length}\r\n${items.map((item) => `$${item.length}\r\n${item}\r\n`).join('')}`;
  const expected = `${list}$${text.length}\r\n${text}\r\n+PONG\r\n`;
  const asked = Buffer.concat([
    request('lrange', 'list', '0', '-1'),
    request('get', 'text'),
    request('ping'),
  ]);
  const clients = Array.from({ length: 12 }, (_, at) => replies(NODES[at % 3]!, asked, expected.length));
  for (const heard of await Promise.all(clients))
    assert.ok(heard === expected, `${heard.length} of ${expected.length} bytes, ${heard.slice(0, 100)}`);
});
