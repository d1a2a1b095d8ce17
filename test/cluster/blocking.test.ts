/**
 * Tests blocking commands on a real cluster: through every node, across slots, during leader failures, and
 * when clients disconnect.
 */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Cluster, Redis } from 'ioredis';
import { signal } from '../../testkit/processes.js';
import { RawSocket, request } from '../../testkit/raw-socket.js';
import { SEVERAL_SLOTS, TalusCluster } from '../../testkit/talus-cluster.js';
import { within } from '../../testkit/wait.js';

const clients: { disconnect(): void }[] = [];

const cluster = await TalusCluster.start({ args: SEVERAL_SLOTS });
after(async () => {
  for (const client of clients) client.disconnect();
  await cluster.stop();
});

function connect(node: number): Redis {
  const client = new Redis(cluster.respPort(node), '127.0.0.1', { maxRetriesPerRequest: null });
  client.on('error', () => {});
  clients.push(client);
  return client;
}

/** Waits until the node reports `count` blocked clients. */
async function waitForBlockedClients(node: number, count: number): Promise<void> {
  const client = connect(node);
  await within(`${count} blocked`, async () =>
    new RegExp(`^blocked_clients:${count}\r$`, 'm').test(await client.info('clients')),
  );
  client.disconnect();
}

test('an element goes to the client that has been blocked longest, regardless of its node and the slots of its keys', async () => {
  const pusher = connect(1);
  const keys = Array.from({ length: 8 }, (_, at) => `queue:${at}`);
  const waiting: Promise<[string, string] | null>[] = [];
  for (const node of [2, 3, 1]) {
    const client = connect(node);
    waiting.push(client.blpop(...keys, 0));
    await waitForBlockedClients(node, 1);
    // The client registers with its keys one at a time.
    await sleep(100);
  }
  for (const [at, promise] of waiting.entries()) {
    await pusher.rpush(keys[(3 * at + 7) % 8]!, `element ${at}`);
    assert.deepEqual(await promise, [keys[(3 * at + 7) % 8], `element ${at}`]);
  }
  assert.equal(await pusher.exists(...keys), 0);
  await pusher.rpush(keys[5]!, 'later');
  await pusher.rpush(keys[2]!, 'first');
  assert.deepEqual(await connect(2).brpop(...keys, 0), [keys[2], 'first']);
  await pusher.del(keys[5]!);
});

test('commands pipelined after a blocking command run after it, and a disconnected client consumes no element', async () => {
  const pusher = connect(1);
  const socket = await RawSocket.connect(cluster.respPort(2));
  const disconnecting = await RawSocket.connect(cluster.respPort(3));
  await disconnecting.written(Buffer.concat([request('blpop', 'behind', '0'), request('ping')]));
  await waitForBlockedClients(3, 1);
  await socket.written(
    Buffer.concat([request('set', 'x', '1'), request('blpop', 'behind', '0'), request('get', 'x')]),
  );
  await waitForBlockedClients(2, 1);
  disconnecting.destroy();
  await waitForBlockedClients(3, 0);
  await pusher.multi().set('{behind}', 1).rpush('behind', 'here').exec();
  await within('answered', () => socket.text === '+OK\r\n*2\r\n$6\r\nbehind\r\n$4\r\nhere\r\n$1\r\n1\r\n');
  socket.destroy();
  assert.equal(await pusher.exists('behind'), 0);
});

test('CLIENT UNBLOCK finds a client that uses tracking', async () => {
  const [blockedClient, other] = [connect(2), connect(2)];
  const id = await blockedClient.client('ID');
  await blockedClient.call('CLIENT', 'TRACKING', 'ON');
  const popped = blockedClient.blpop('tracked', 0);
  await waitForBlockedClients(2, 1);
  assert.equal(await other.client('UNBLOCK', id), 1);
  assert.equal(await popped, null);
});

test('CLIENT UNBLOCK interrupts BZPOPMIN, and BLMOVE works within a slot and across slots', async () => {
  const [blockedClient, other] = [connect(2), connect(2)];
  const id = await blockedClient.client('ID');
  const rejected = assert.rejects(
    blockedClient.bzpopmin('scores', 0),
    /UNBLOCKED client unblocked via CLIENT UNBLOCK/,
  );
  await waitForBlockedClients(2, 1);
  assert.equal(await other.client('UNBLOCK', id, 'ERROR'), 1);
  await rejected;
  assert.equal(await other.client('UNBLOCK', id), 0);
  const moved = blockedClient.blmove('{m}from', '{m}to', 'LEFT', 'RIGHT', 0);
  await waitForBlockedClients(2, 1);
  await connect(3).rpush('{m}from', 'a');
  assert.equal(await moved, 'a');
  assert.deepEqual(await other.lrange('{m}to', 0, -1), ['a']);
  const crossSlotMove = blockedClient.blmove('queue:1', 'queue:2', 'LEFT', 'RIGHT', 0);
  await waitForBlockedClients(2, 1);
  await sleep(100);
  await connect(3).rpush('queue:1', 'b');
  assert.equal(await crossSlotMove, 'b');
  assert.deepEqual(await other.lpop('queue:2'), 'b');
});

test('all stream readers receive a new entry, only one group consumer does, and destroying the group unblocks the rest', async () => {
  const writer = connect(1);
  await writer.xadd('{s}news', '5-1', 'old', 'x');
  const readers = [1, 2, 3].map((node) =>
    connect(node).xread('BLOCK', 0, 'STREAMS', '{s}none', '{s}news', 'elsewhere', '0', '$', '$'),
  );
  await writer.xgroup('CREATE', '{s}news', 'g', '$');
  const consumers = [2, 3].map((node) =>
    connect(node).xreadgroup('GROUP', 'g', `c${node}`, 'COUNT', 1, 'BLOCK', 0, 'STREAMS', '{s}news', '>'),
  );
  for (const [node, count] of [1, 2, 2].entries()) await waitForBlockedClients(node + 1, count);
  assert.match(await connect(2).info('clients'), /total_blocking_keys:3\r\ntotal_blocking_keys_on_nokey:1\r/);
  await sleep(100);
  await writer.xadd('{s}news', '6-1', 'a', '1');
  for (const results of await Promise.all(readers))
    assert.deepEqual(results, [['{s}news', [['6-1', ['a', '1']]]]]);
  const ended = Promise.allSettled(consumers);
  assert.deepEqual(await Promise.race(consumers), [['{s}news', [['6-1', ['a', '1']]]]]);
  await writer.xgroup('DESTROY', '{s}news', 'g');
  const results = await ended;
  assert.deepEqual(results.map(({ status }) => status).sort(), ['fulfilled', 'rejected']);
  assert.match(
    String((results.find(({ status }) => status === 'rejected') as PromiseRejectedResult).reason),
    /NOGROUP/,
  );
});

test('XREAD + waits for the first entry of an empty stream, and then returns the last one at once', async () => {
  const read = () => connect(1).xread('BLOCK', 0, 'STREAMS', 'latest', '+');
  const waiting = read();
  await waitForBlockedClients(1, 1);
  const writer = connect(2);
  await writer.xadd('latest', '1-1', 'a', '1');
  assert.deepEqual(await waiting, [['latest', [['1-1', ['a', '1']]]]]);
  await writer.xadd('latest', '2-1', 'a', '2');
  assert.deepEqual(await read(), [['latest', [['2-1', ['a', '2']]]]]);
});

test('Redis Cluster clients block on the leader of the slot', async () => {
  const client = new Cluster([{ host: '127.0.0.1', port: cluster.port + 100 }]);
  clients.push(client);
  const waiting = ['a', 'b', 'c', 'd'].map((key) => client.duplicate().blpop(key, 0));
  await sleep(300);
  for (const key of ['a', 'b', 'c', 'd']) await client.rpush(key, `for ${key}`);
  assert.deepEqual(
    await Promise.all(waiting),
    ['a', 'b', 'c', 'd'].map((key) => [key, `for ${key}`]),
  );
});

test('a blocked client stays blocked through a leader failure and receives the next element', async () => {
  const waiting = Array.from({ length: 16 }, (_, at) => connect(1).blpop(`through:${at}`, 0));
  await waitForBlockedClients(1, 16);
  signal(cluster.pidOf('node-2'), 'SIGKILL');
  const pusher = connect(1);
  for (const [at, promise] of waiting.entries()) {
    await within(`pushed to ${at}`, async () => (await pusher.rpush(`through:${at}`, at)) > 0);
    assert.deepEqual(await promise, [`through:${at}`, String(at)]);
  }
});

test('no command is rejected for its feature level while a node restarts', async () => {
  const client = connect(1);
  const rejected: string[] = [];
  cluster.startAgain('node-2');
  await within('node-2 is back', async () => {
    await client.blpop('nothing', 0.01).catch((reason) => rejected.push(String(reason)));
    return cluster.isReady(2);
  });
  assert.deepEqual(
    rejected.filter((reason) => reason.includes('upgraded')),
    [],
  );
});

test('a node that shuts down closes the connections of blocked clients', async () => {
  const socket = await RawSocket.connect(cluster.respPort(3));
  await socket.written(request('blpop', 'never', '0'));
  await waitForBlockedClients(3, 1);
  signal(cluster.pidOf('node-3'), 'SIGTERM');
  await within('closed', () => socket.isOver);
  assert.equal(socket.text, '');
});
