/**
 * Tests Pub/Sub on a real cluster. Delivery is complete and ordered while no node fails. Also covers node
 * failures and subscribers that stop reading.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { clusterForFile } from '../../testkit/fixtures.js';
import { signal, waitUntil } from '../../testkit/processes.js';
import { RawSocket, request } from '../../testkit/raw-socket.js';
import { SEVERAL_SLOTS } from '../../testkit/talus-cluster.js';

const MESSAGES = 500;
const WAIT_MS_MAX = 20_000;
/** More than the kernel buffers for a client that does not read. */
const FLOOD_BYTES = 48 << 20;

const cluster = await clusterForFile({
  args: SEVERAL_SLOTS,
  environment: { TALUS_SUBSCRIBER_OUTPUT_BUFFER_MAX: '1048576' },
});

async function subscribe(node: number, channel: string): Promise<RawSocket> {
  const socket = await RawSocket.connect(cluster.respPort(node));
  socket.write(request('SUBSCRIBE', channel));
  await socket.untilText(/:1\r\n$/);
  return socket;
}

/** Returns the payloads of the received messages, in order of arrival. */
function receivedPayloads(socket: RawSocket): readonly string[] {
  return [...socket.text.matchAll(/\$7\r\nmessage\r\n\$\d+\r\n.*\r\n\$\d+\r\n(.*)\r\n/g)].map(
    ([, payload]) => payload!,
  );
}

async function publish(node: number, channel: string, payload: string): Promise<unknown> {
  const client = await cluster.connect(node);
  return client.query('PUBLISH', channel, payload).finally(() => client.close());
}

test('every subscriber receives every message in publisher order, and PUBLISH counts all subscribers', async () => {
  const subscribers = await Promise.all([1, 2, 3].map((node) => subscribe(node, 'news')));
  const publishers = await Promise.all([1, 2].map((node) => RawSocket.connect(cluster.respPort(node))));
  const numbers = Array.from({ length: MESSAGES }, (_, at) => at);
  publishers.forEach((publisher, publisherIndex) => {
    publisher.write(
      Buffer.concat(numbers.map((at) => request('PUBLISH', 'news', `${publisherIndex}-${at}`))),
    );
  });
  for (const publisher of publishers) await publisher.untilText(new RegExp(`^(:\\d+\r\n){${MESSAGES}}$`));
  for (const publisher of publishers) assert.equal(publisher.text, ':3\r\n'.repeat(MESSAGES));
  for (const subscriber of subscribers) {
    assert.ok(await waitUntil(() => receivedPayloads(subscriber).length === 2 * MESSAGES, WAIT_MS_MAX));
    for (const publisherIndex of [0, 1]) {
      const own = receivedPayloads(subscriber).filter((text) => text.startsWith(`${publisherIndex}-`));
      assert.deepEqual(
        own,
        numbers.map((at) => `${publisherIndex}-${at}`),
      );
    }
  }
  for (const socket of [...subscribers, ...publishers]) socket.destroy();
});

test('a subscriber that stops reading is disconnected and logged, and other subscribers are unaffected', async () => {
  const [slow, quick] = await Promise.all([subscribe(1, 'flood'), subscribe(1, 'flood')]);
  slow.socket.pause();
  const payload = 'x'.repeat(65_536);
  const publisher = await RawSocket.connect(cluster.respPort(2));
  for (let sent = 0; sent < FLOOD_BYTES;) {
    for (let count = 0; count < 8; count++, sent += payload.length)
      publisher.write(request('PUBLISH', 'flood', payload));
    assert.ok(await waitUntil(() => quick.bytes > sent, WAIT_MS_MAX, 1));
  }
  await publisher.untilText(/^(:2\r\n)+(:1\r\n)+$/);
  const log = (): string => readFileSync(join(cluster.dataDir, 'node-1', 'log'), 'utf8');
  assert.match(
    log(),
    /unread messages exceed subscriber-output-buffer-max.*disconnected client with too much unread output/,
  );
  for (const socket of [slow, quick, publisher]) socket.destroy();
});

test('a tracking client gets an invalidation for every change on any leader, and a full invalidation when a node dies', async () => {
  const trackingClient = await RawSocket.connect(cluster.respPort(1));
  trackingClient.write(Buffer.concat([request('HELLO', '3'), request('CLIENT', 'TRACKING', 'ON')]));
  await trackingClient.untilText(/\+OK\r\n$/);
  const writer = await cluster.connect(2);
  const keys = Array.from({ length: 32 }, (_, at) => `copy${at}`);
  const invalidatedKeys = (): readonly string[] =>
    [...trackingClient.text.matchAll(/\r\n(copy\d+)(?=\r\n)/g)].map(([, key]) => key!).toSorted();
  for (const [round, value] of ['1', '2'].entries()) {
    for (const key of keys) await writer.call('SET', key, value);
    // An invalidation is asynchronous, and may arrive after the new value has been read.
    assert.ok(await waitUntil(() => invalidatedKeys().length >= round * keys.length, WAIT_MS_MAX));
    trackingClient.write(Buffer.concat(keys.map((key) => request('GET', key))));
    await trackingClient.untilText(new RegExp(`(\\$1\r\n${value}\r\n){${keys.length}}$`));
  }
  for (const key of keys) await writer.call('INCR', key);
  assert.ok(await waitUntil(() => invalidatedKeys().length >= 2 * keys.length, WAIT_MS_MAX));
  assert.deepEqual(invalidatedKeys(), [...keys, ...keys].toSorted());
  signal(cluster.pidOf('node-3'), 'SIGKILL');
  await trackingClient.untilText(/invalidate\r\n_\r\n/);
  cluster.startAgain('node-3');
  assert.ok(await waitUntil(() => cluster.isReady(3), WAIT_MS_MAX));
  trackingClient.destroy();
  writer.close();
});

test('a killed node disconnects only its own subscribers, and accepts new ones after a restart', async () => {
  const subscribers = await Promise.all([1, 3].map((node) => subscribe(node, 'left')));
  assert.equal(await publish(2, 'left', 'both'), 2);
  signal(cluster.pidOf('node-3'), 'SIGKILL');
  await subscribers[1]!.untilOver();
  assert.equal(await publish(2, 'left', 'one'), 1);
  await subscribers[0]!.untilText(/one\r\n$/);
  cluster.startAgain('node-3');
  assert.ok(await waitUntil(() => cluster.isReady(3), WAIT_MS_MAX));
  const again = await subscribe(3, 'left');
  assert.equal(await publish(2, 'left', 'again'), 2);
  await again.untilText(/again\r\n$/);
  for (const socket of [...subscribers, again]) socket.destroy();
});
