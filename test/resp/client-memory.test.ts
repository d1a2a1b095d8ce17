/** Tests that connections wait for memory, fail or are evicted, and that they return all of it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ClientMemory } from '../../src/resp/client-memory.js';
import { bulk, error, OK, type Reply } from '../../src/resp/reply.js';
import { VirtualClock } from '../pm/virtual-env.js';
import { type ConnectionHarness, createHarness } from './fake-stream.js';

const MB = 1_000_000;
const replyOf = (bytes: unknown): Reply => bulk(Buffer.alloc(Number(bytes)));

/** `read N` and `write N` reply with N bytes. The test completes all other requests. */
function createNode() {
  const clock = new VirtualClock();
  const { env } = clock.env(1);
  const { memory } = env;
  for (const account of memory.clients.children) account.limitBytes = 10 * MB;
  const shared = new ClientMemory(env);
  const clients: ConnectionHarness[] = [];
  const connect = (request = '', isStuck = false): ConnectionHarness => {
    const client = createHarness(
      {},
      ({ argv, reply }) => void (/^(read|write)$/.test(argv[0]!) && reply(replyOf(argv[1]))),
      shared,
    );
    client.connection.findRepeat = ([name, bytes]) =>
      `${name}` === 'write' ? undefined : (respond) => respond(replyOf(bytes));
    client.connection.authenticated = true;
    client.stream.holding = isStuck;
    client.send(request);
    client.settle();
    clients.push(client);
    return client;
  };
  const pass = async (ms: number): Promise<void> => {
    await clock.pass(ms);
    for (const client of clients) client.settle();
  };
  const close = (): void => {
    for (const { connection } of clients) connection.closed();
    assert.deepEqual([memory.root.usedBytes, shared.clients.size], [0, 0]);
  };
  return { memory, connect, pass, close };
}

test('a large read waits in order until a stuck client is evicted, and a small one does not wait', async () => {
  const { connect, pass, close } = createNode();
  const stuck = connect(`read ${8 * MB}\r\n`, true);
  const waiting = connect(`read ${4 * MB}\r\nwrite 0\r\n`);
  assert.equal(connect('read 0\r\n').stream.text, '$0\r\n\r\n');
  await pass(2000);
  assert.deepEqual([waiting.stream.text, waiting.requests.length, stuck.stream.destroyed], ['', 1, false]);
  await pass(2000);
  assert.match(stuck.disconnectReasons[0]!, /^OOM .* replies/);
  assert.match(waiting.stream.text.replaceAll('\0', ''), /^\$4000000\s+\$0\s+$/);
  close();
});

test('a reply that exceeds the account leaves room for other reads', () => {
  const { connect, close } = createNode();
  connect(`read ${20 * MB}\r\n`, true);
  assert.match(connect('read 100000\r\n').stream.text, /^\$100000\s/);
  assert.equal(connect(`read ${4 * MB}\r\n`).stream.text, '');
  close();
});

test('a read fails if no memory becomes free, or if a later request has started', async () => {
  const { memory, connect, pass, close } = createNode();
  memory.replies.add(15 * MB);
  const [waiting, pipelined] = [connect(`read ${MB}\r\n`), connect('slow\r\nwrite 0\r\n')];
  pipelined.requests[0]!.reply(replyOf(MB));
  assert.ok(connect(`write ${MB}\r\n`).stream.text.length > MB, 'the reply to a write is never replaced');
  await pass(10);
  assert.match(pipelined.stream.text, /^-OOM .*\r\n\$0/);
  await pass(10_100);
  assert.match(waiting.stream.text, /^-OOM /);
  memory.replies.add(-15 * MB);
  assert.ok(
    connect(`read ${15 * MB}\r\n`).stream.text.length > 15 * MB,
    'a single reply may exceed the limit',
  );
  close();
});

test('a read that ran out of memory elsewhere is repeated', async () => {
  const { memory, connect, pass, close } = createNode();
  const client = connect('slow 0\r\n');
  client.requests[0]!.reply(error(memory.queries.reject()));
  await pass(10);
  assert.equal(client.stream.text, '$0\r\n\r\n');
  close();
});

test('a shared message counts once, and the slowest subscriber is evicted', () => {
  const { connect, close } = createNode();
  const subscribers = Array.from({ length: 20 }, () => connect());
  const message = replyOf(2 * MB);
  for (const { connection } of subscribers) connection.push(message);
  const slowest = connect();
  for (let count = 0; count < 9; count++) slowest.connection.push(replyOf(MB));
  assert.ok(slowest.stream.destroyed);
  assert.ok(subscribers.every(({ stream }) => !stream.destroyed));
  close();
});

test('incomplete requests that fill the account all complete', async () => {
  const { connect, pass, close } = createNode();
  const half = 'x'.repeat(3 * MB);
  const senders = Array.from({ length: 8 }, () => connect(`*2\r\n$3\r\nset\r\n$${6 * MB}\r\n${half}`));
  const paused = senders.filter(({ stream }) => stream.paused);
  assert.equal(paused.length, 5);
  for (const sender of paused) {
    await pass(10);
    assert.ok(!sender.stream.paused);
    sender.send(`${half}\r\n`);
    sender.requests[0]!.reply(OK);
  }
  close();
});

test('a pipelined read may overdraw the account, and a repeated read is admitted again', async () => {
  const { memory, connect, pass, close } = createNode();
  memory.replies.add(10 * MB);
  const [pipelined, repeated] = [connect('slow\r\nwrite 0\r\n'), connect(`slow ${8 * MB}\r\n`)];
  pipelined.requests[0]!.reply(replyOf(MB));
  repeated.requests[0]!.reply(error(memory.repliesToPeers.reject()));
  await pass(100);
  assert.deepEqual([pipelined.stream.text.length > MB, repeated.stream.text.length], [true, 0]);
  memory.replies.add(-10 * MB);
  await pass(100);
  assert.ok(repeated.stream.text.length > 8 * MB);
  close();
});
