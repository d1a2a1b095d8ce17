/** Channels of a real cluster: complete and in order while no node dies, and what happens when one does, or a subscriber stops reading. */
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
/** More than the kernel keeps for a client that doesn't read. */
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

/** Payloads of messages, in the order in which they came. */
function heardBy(socket: RawSocket): readonly string[] {
  return [...socket.text.matchAll(/\$7\r\nmessage\r\n\$\d+\r\n.*\r\n\$\d+\r\n(.*)\r\n/g)].map(
    ([, payload]) => payload!,
  );
}

async function publish(node: number, channel: string, payload: string): Promise<unknown> {
  const client = await cluster.connect(node);
  return client.query('PUBLISH', channel, payload).finally(() => client.close());
}

test('every subscriber hears every message, those of a publisher in its order, and the publisher hears of all', async () => {
  const listeners = await Promise.all([1, 2, 3].map((node) => subscribe(node, 'news')));
  const speakers = await Promise.all([1, 2].map((node) => RawSocket.connect(cluster.respPort(node))));
  const numbers = Array.from({ length: MESSAGES }, (_, at) => at);
  speakers.forEach((speaker, who) => {
    speaker.write(Buffer.concat(numbers.map((at) => request('PUBLISH', 'news', `${who}-${at}`))));
  });
  for (const speaker of speakers) await speaker.untilText(new RegExp(`^(:\\d+\r\n){${MESSAGES}}$`));
  for (const speaker of speakers) assert.equal(speaker.text, ':3\r\n'.repeat(MESSAGES));
  for (const listener of listeners) {
    assert.ok(await waitUntil(() => heardBy(listener).length === 2 * MESSAGES, WAIT_MS_MAX));
    for (const who of [0, 1]) {
      const own = heardBy(listener).filter((text) => text.startsWith(`${who}-`));
      assert.deepEqual(
        own,
        numbers.map((at) => `${who}-${at}`),
      );
    }
  }
  for (const socket of [...listeners, ...speakers]) socket.destroy();
});

test('a subscriber that stops reading is cut off, the log says so, and the others hear on', async () => {
  const [slow, quick] = await Promise.all([subscribe(1, 'flood'), subscribe(1, 'flood')]);
  slow.socket.pause();
  const payload = 'x'.repeat(65_536);
  const speaker = await RawSocket.connect(cluster.respPort(2));
  for (let sent = 0; sent < FLOOD_BYTES; ) {
    for (let count = 0; count < 8; count++, sent += payload.length)
      speaker.write(request('PUBLISH', 'flood', payload));
    assert.ok(await waitUntil(() => quick.bytes > sent, WAIT_MS_MAX, 1));
  }
  await speaker.untilText(/^(:2\r\n)+(:1\r\n)+$/);
  const log = (): string => readFileSync(join(cluster.dataDir, 'node-1', 'log'), 'utf8');
  assert.match(
    log(),
    /unread messages exceed subscriber-output-buffer-max.*disconnected client with too much unread output/,
  );
  for (const socket of [slow, quick, speaker]) socket.destroy();
});

test('who keeps copies is told of every change, whichever node leads the key, and that all may be old when a node dies', async () => {
  const keeper = await RawSocket.connect(cluster.respPort(1));
  keeper.write(Buffer.concat([request('HELLO', '3'), request('CLIENT', 'TRACKING', 'ON')]));
  await keeper.untilText(/\+OK\r\n$/);
  const writer = await cluster.connect(2);
  const keys = Array.from({ length: 32 }, (_, at) => `copy${at}`);
  const told = (): readonly string[] =>
    [...keeper.text.matchAll(/\r\n(copy\d+)(?=\r\n)/g)].map(([, key]) => key!).toSorted();
  for (const [round, value] of ['1', '2'].entries()) {
    for (const key of keys) await writer.call('SET', key, value);
    // A slot's leader tells of a change when it likes: also after the new value was read.
    assert.ok(await waitUntil(() => told().length >= round * keys.length, WAIT_MS_MAX));
    keeper.write(Buffer.concat(keys.map((key) => request('GET', key))));
    await keeper.untilText(new RegExp(`(\\$1\r\n${value}\r\n){${keys.length}}$`));
  }
  for (const key of keys) await writer.call('INCR', key);
  assert.ok(await waitUntil(() => told().length >= 2 * keys.length, WAIT_MS_MAX));
  assert.deepEqual(told(), [...keys, ...keys].toSorted());
  signal(cluster.pidOf('node-3'), 'SIGKILL');
  await keeper.untilText(/invalidate\r\n_\r\n/);
  cluster.startAgain('node-3');
  assert.ok(await waitUntil(() => cluster.isReady(3), WAIT_MS_MAX));
  keeper.destroy();
  writer.close();
});

test('a killed node takes its own subscribers along and nobody else; started again it has new ones', async () => {
  const listeners = await Promise.all([1, 3].map((node) => subscribe(node, 'left')));
  assert.equal(await publish(2, 'left', 'both'), 2);
  signal(cluster.pidOf('node-3'), 'SIGKILL');
  await listeners[1]!.untilOver();
  assert.equal(await publish(2, 'left', 'one'), 1);
  await listeners[0]!.untilText(/one\r\n$/);
  cluster.startAgain('node-3');
  assert.ok(await waitUntil(() => cluster.isReady(3), WAIT_MS_MAX));
  const again = await subscribe(3, 'left');
  assert.equal(await publish(2, 'left', 'again'), 2);
  await again.untilText(/again\r\n$/);
  for (const socket of [...listeners, again]) socket.destroy();
});
