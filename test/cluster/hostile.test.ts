/**
 * Tests malicious and broken clients. They must get the same errors as from Redis, use a bounded amount of
 * memory, and not affect other clients. No process may restart during these tests.
 *
 * The default table has a password, configured as an operator would: in a file that pm.yaml names before the
 * first start.
 */
import assert from 'node:assert/strict';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, afterEach, before, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { seededRandom } from '../../src/runtime/random.js';
import { residentBytes } from '../../testkit/programs.js';
import { RawSocket, request } from '../../testkit/raw-socket.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';

const PASSWORD = 'open sesame';
/**
 * Upper limit on a node's memory in these tests: full caches, one full client output buffer, and Node.js
 * itself.
 */
const RESIDENT_BYTES_MAX = 1 << 30;
const MIB = 1 << 20;

let cluster: TalusCluster;
let pids: Readonly<Record<string, number>>;

before(async () => {
  cluster = await TalusCluster.prepare();
  await mkdir(join(cluster.dataDir, 'pm-1'), { recursive: true });
  const file = join(cluster.directory, 'password');
  await writeFile(file, `${PASSWORD}\n`, { mode: 0o600 });
  await writeFile(join(cluster.dataDir, 'pm-1', 'pm.yaml'), `# ours\ndefault-table-password-file: ${file}\n`);
  await cluster.launch();
  pids = cluster.pids();
});

after(() => cluster?.stop());

/** After every test, the same processes must still be running, within the memory limit, and responsive. */
afterEach(async () => {
  assert.deepEqual(cluster.pids(), pids, 'no process has exited');
  for (const node of [1, 2, 3]) {
    const bytes = residentBytes(pids[`node-${node}`]!);
    assert.ok(bytes < RESIDENT_BYTES_MAX, `node-${node} holds ${Math.round(bytes / MIB)} MiB`);
    const socket = await connectAuthenticated(node);
    socket.write(Buffer.concat([request('SET', 'alive', `${node}`), request('GET', 'alive')]));
    await socket.untilText(new RegExp(`\\+OK\r\n\\$1\r\n${node}\r\n$`));
    socket.destroy();
  }
});

const connectUnauthenticated = (node = 1): Promise<RawSocket> => RawSocket.connect(cluster.respPort(node));

async function connectAuthenticated(node = 1): Promise<RawSocket> {
  const socket = await connectUnauthenticated(node);
  socket.write(request('AUTH', PASSWORD));
  await socket.untilText(/^\+OK\r\n$/);
  return socket;
}

/** Sends bytes that must make the server close the connection, and returns what it sent before closing. */
async function sendAndReadUntilClose(socket: RawSocket, bytes: string | Buffer): Promise<string> {
  socket.write(bytes);
  await socket.untilOver();
  socket.destroy();
  return socket.text.replace(/^\+OK\r\n/, '');
}

test('an unauthenticated client can only authenticate', async () => {
  const socket = await connectUnauthenticated();
  socket.write(request('GET', 'a'));
  await socket.untilText(/^-NOAUTH Authentication required\.\r\n$/);
  socket.write(request('AUTH', 'guess'));
  await socket.untilText(/-WRONGPASS invalid username-password pair or user is disabled\.\r\n$/);
  socket.write(request('AUTH', 'default', PASSWORD));
  await socket.untilText(/\+OK\r\n$/);
  socket.write(request('PING'));
  await socket.untilText(/\+PONG\r\n$/);
  socket.destroy();
});

test('an unauthenticated client is limited in the number and size of its arguments', async () => {
  const multibulk = '-ERR Protocol error: unauthenticated multibulk length\r\n';
  assert.equal(await sendAndReadUntilClose(await connectUnauthenticated(), '*11\r\n'), multibulk);
  const bulk = '-ERR Protocol error: unauthenticated bulk length\r\n';
  assert.equal(
    await sendAndReadUntilClose(await connectUnauthenticated(), '*2\r\n$4\r\nAUTH\r\n$16385\r\n'),
    bulk,
  );
  const socket = await connectUnauthenticated();
  socket.write(request('AUTH', 'x'.repeat(16_384)));
  await socket.untilText(/^-WRONGPASS /);
  socket.destroy();
});

const PROTOCOL_ERRORS: readonly (readonly [string, string, string])[] = [
  ['a bulk string longer than proto-max-bulk-len', '*2\r\n$3\r\nGET\r\n$67108865\r\n', 'invalid bulk length'],
  ['a negative bulk length', '*2\r\n$3\r\nGET\r\n$-7\r\n', 'invalid bulk length'],
  ['a non-numeric bulk length', '*1\r\n$abc\r\n', 'invalid bulk length'],
  ['too many arguments', '*1048577\r\n', 'invalid multibulk length'],
  ['a non-numeric argument count', '*two\r\n', 'invalid multibulk length'],
  ['an argument that is not a bulk string', '*1\r\n!3\r\nGET\r\n', "expected '$', got '!'"],
  ['an unterminated quote', 'SET a "b\r\n', 'unbalanced quotes in request'],
  ['an unterminated line', 'x'.repeat(70_000), 'too big inline request'],
  ['an unterminated length', `*1\r\n$${'1'.repeat(70_000)}`, 'too big bulk count string'],
];

for (const [what, bytes, error] of PROTOCOL_ERRORS) {
  test(`${what} causes a protocol error and closes the connection`, async () => {
    assert.equal(
      await sendAndReadUntilClose(await connectAuthenticated(), bytes),
      `-ERR Protocol error: ${error}\r\n`,
    );
  });
}

test('a cross-protocol HTTP request gets no reply', async () => {
  const post = 'POST / HTTP/1.1\r\nHost: localhost\r\n\r\nSET stolen 1\r\n';
  assert.equal(await sendAndReadUntilClose(await connectAuthenticated(), post), '');
});

test('an invalid command returns an error and leaves the connection open', async () => {
  const socket = await connectAuthenticated();
  socket.write(request('NOSUCH', 'a'));
  await socket.untilText(/-ERR unknown command 'NOSUCH', with args beginning with: 'a' ?\r\n$/);
  socket.write(request('GET'));
  await socket.untilText(/-ERR wrong number of arguments for 'get' command\r\n$/);
  socket.write(request('SET', 'a', 'b', 'EX', 'soon'));
  await socket.untilText(/-ERR value is not an integer or out of range\r\n$/);
  socket.write(request('PING'));
  await socket.untilText(/\+PONG\r\n$/);
  socket.destroy();
});

test('a client that half-closes its connection still gets its replies', async () => {
  const socket = await connectAuthenticated();
  const count = 500;
  for (let i = 0; i < count; i++) socket.write(request('SET', `bye:${i}`, `${i}`));
  socket.end();
  await socket.untilOver();
  assert.equal(socket.text, '+OK\r\n'.repeat(count + 1));
  const inTheMiddle = await connectAuthenticated();
  inTheMiddle.write('*2\r\n$3\r\nGET\r\n$100\r\nhalf');
  inTheMiddle.end();
  await inTheMiddle.untilOver();
  assert.equal(inTheMiddle.text, '+OK\r\n');
});

test('a large value is stored and returned', async () => {
  const value = Buffer.alloc(16 * MIB, 'v');
  const socket = await connectAuthenticated(2);
  socket.write(request('SET', 'large', value));
  await socket.untilText(/\+OK\r\n\+OK\r\n$/);
  const before = socket.bytes;
  socket.write(request('STRLEN', 'large'));
  await socket.untilText(new RegExp(`:${value.length}\r\n$`));
  socket.write(request('GET', 'large'));
  const wanted = before + `:${value.length}\r\n$${value.length}\r\n\r\n`.length + value.length;
  for (let i = 0; socket.bytes < wanted && i < 3000; i++) await sleep(10);
  assert.equal(socket.bytes, wanted);
  socket.write(request('DEL', 'large'));
  await socket.untilText(/:1\r\n$/);
  socket.destroy();
});

const FUZZ_SEED = 20_240_601;
const FUZZ_CONNECTIONS = 300;

test(`the server survives fuzzed input (seed ${FUZZ_SEED})`, async () => {
  const random = seededRandom(FUZZ_SEED, 1);
  const valid = Buffer.concat([
    request('SET', 'fuzz', 'value', 'EX', '100'),
    request('MGET', 'a', 'b', 'c', 'fuzz'),
    Buffer.from('PING hello\r\nGET "a b"\r\n'),
    request('GETRANGE', 'fuzz', '0', '-1'),
    request('CLIENT', 'SETNAME', 'fuzzer'),
    request('SCAN', '0', 'COUNT', '10'),
    request('CLUSTER', 'KEYSLOT', 'fuzz'),
    request('HELLO', '3'),
    request('INCRBYFLOAT', 'fuzz:n', '1.5'),
  ]);
  for (let i = 0; i < FUZZ_CONNECTIONS; i++) {
    const socket = await (i % 3 === 0
      ? connectUnauthenticated(1 + (i % 2))
      : connectAuthenticated(1 + (i % 3)));
    const bytes = mutate(valid, random);
    const splitAt = random.below(bytes.length + 1);
    socket.write(bytes.subarray(0, splitAt));
    socket.write(bytes.subarray(splitAt));
    socket.end();
    await socket.untilOver();
    socket.destroy();
  }
});

/** Returns the input with a few bytes overwritten, dropped, duplicated or moved. */
function mutate(bytes: Buffer, random: ReturnType<typeof seededRandom>): Buffer {
  let result = Buffer.from(bytes);
  for (let changes = 1 + random.below(8); changes > 0; changes--) {
    const at = random.below(result.length);
    const length = 1 + random.below(16);
    const chunk = result.subarray(at, at + length);
    switch (random.below(4)) {
      case 0:
        result[at] = random.below(256);
        break;
      case 1:
        result = Buffer.concat([result.subarray(0, at), result.subarray(at + length)]);
        break;
      case 2:
        result = Buffer.concat([result.subarray(0, at), chunk, result.subarray(at)]);
        break;
      default:
        result = Buffer.concat([chunk, result.subarray(0, at), result.subarray(at + length)]);
    }
    if (result.length === 0) return result;
  }
  return result;
}

test('a thousand idle connections, half with incomplete requests, do not block other clients', async () => {
  const sockets: RawSocket[] = [];
  try {
    for (let i = 0; i < 1000; i++) {
      const socket = await connectUnauthenticated(1);
      if (i % 2 === 0) socket.write('*2\r\n$4\r\nAUTH\r\n$10000\r\nhalf');
      sockets.push(socket);
    }
    const working = await connectAuthenticated(1);
    for (let i = 0; i < 100; i++) working.write(request('INCR', 'idle'));
    await working.untilText(/:100\r\n$/);
    working.destroy();
  } finally {
    for (const socket of sockets) socket.destroy();
  }
});

test('a client that sends requests and never reads uses bounded memory', async (context) => {
  const writer = await connectAuthenticated(1);
  writer.write(request('SET', 'big', Buffer.alloc(MIB, 'b')));
  await writer.untilText(/\+OK\r\n\+OK\r\n$/);
  writer.destroy();
  const sockets = await Promise.all([1, 2, 3].map((node) => connectAuthenticated(node)));
  for (const socket of sockets) {
    socket.socket.pause();
    socket.write(Buffer.concat(Array.from({ length: 3000 }, () => request('GET', 'big'))));
  }
  let peakBytes = 0;
  // Sample for long enough that unbounded growth would show.
  for (let i = 0; i < 30; i++) {
    for (const node of [1, 2, 3]) peakBytes = Math.max(peakBytes, residentBytes(pids[`node-${node}`]!));
    await sleep(100);
  }
  context.diagnostic(`at most ${Math.round(peakBytes / MIB)} MiB resident`);
  assert.ok(peakBytes < RESIDENT_BYTES_MAX, `at most ${Math.round(peakBytes / MIB)} MiB`);
  for (const socket of sockets) socket.destroy();
});
