/** Tests that the writes which bypass a socket's stream keep their order and reach only their own client. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { closeSync, openSync, readFileSync } from 'node:fs';
import net from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { type TestContext, test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { descriptorOf, SocketStream } from '../../src/resp/socket-stream.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { realEnv } from '../../testkit/real-env.js';

async function connect(context: TestContext) {
  const listener = net.createServer().listen(0, '127.0.0.1');
  await once(listener, 'listening');
  const client = net.connect((listener.address() as net.AddressInfo).port, '127.0.0.1');
  const [socket] = (await once(listener, 'connection')) as [net.Socket];
  listener.close();
  context.after(() => [client.destroy(), socket.destroy()]);
  return { client, socket, stream: new SocketStream(socket, realEnv) };
}

test('small writes keep their order when they fill the socket, and around large ones', async (context) => {
  const { client, stream } = await connect(context);
  const written: string[] = [];
  const write = (length: number): void => {
    written.push(`${written.length},`.padEnd(length, 'x'));
    stream.write(Buffer.from(written.at(-1)!));
  };
  for (const length of [10, 5000, 10, 10]) write(length);
  for (; stream.unsentBytes === 0; await nextTurn()) write(3001);
  for (const length of [10, 5000, 10]) write(length);
  const drained = new Promise<void>((resolve) => {
    stream.drained = resolve;
  });
  const received = text(client);
  await drained;
  write(10);
  stream.end();
  assert.ok((await received) === written.join(''));
});

test('the last write is sent before the stream is destroyed', async (context) => {
  const { client, stream } = await connect(context);
  stream.write(Buffer.from('last'));
  stream.destroy();
  assert.equal(await text(client), 'last');
});

test('nothing is written to a file that has reused the descriptor', async (context) => {
  const { socket, stream } = await connect(context);
  const path = join(temporaryDirectory(context), 'file');
  const descriptor = descriptorOf(socket);
  stream.write(Buffer.from('before'));
  socket.destroy();
  const opened = [openSync(path, 'a')];
  while (opened.at(-1)! < descriptor) opened.push(openSync(path, 'a'));
  stream.write(Buffer.from('after'));
  await nextTurn();
  opened.forEach(closeSync);
  assert.deepEqual([opened.at(-1), readFileSync(path, 'utf8')], [descriptor, '']);
});
