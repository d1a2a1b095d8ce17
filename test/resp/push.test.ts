/** Tests push messages: their order relative to replies, their encoding and their output limit. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bulk, type Reply, simple } from '../../src/resp/reply.js';
import { createHarness } from './fake-stream.js';

const pushMessage = (text: string): Reply => ({ kind: 'push', items: [bulk(text)] });
const encodedPush = (text: string): string => `*1\r\n$${text.length}\r\n${text}\r\n`;

test('a push is sent immediately, without waiting for pending replies', () => {
  const { stream, connection, requests, send, settle } = createHarness();
  connection.push(pushMessage('a'));
  settle();
  assert.equal(stream.text, encodedPush('a'));
  send('slow\r\n');
  settle();
  connection.push(pushMessage('b'));
  settle();
  assert.equal(stream.text, encodedPush('a') + encodedPush('b'));
  requests[0]!.reply(simple('DONE'));
  settle();
  assert.equal(stream.text, `${encodedPush('a')}${encodedPush('b')}+DONE\r\n`);
});

test('a push never overtakes a completed reply, even if that reply is waiting for an earlier one', () => {
  const { stream, connection, requests, send, settle } = createHarness();
  send('first\r\nsecond\r\nthird\r\n');
  settle();
  requests[1]!.reply(simple('TWO'));
  connection.push(pushMessage('a'));
  connection.push(pushMessage('b'));
  settle();
  assert.equal(stream.text, '');
  requests[0]!.reply(simple('ONE'));
  settle();
  assert.equal(stream.text, `+ONE\r\n+TWO\r\n${encodedPush('a')}${encodedPush('b')}`);
  requests[2]!.reply(simple('THREE'));
  settle();
  assert.match(stream.text, /\+THREE\r\n$/);
});

test('a push queued behind all requests waits for their replies, and later pushes wait for it', () => {
  const { stream, connection, requests, send, settle } = createHarness();
  send('publish\r\n');
  settle();
  connection.push(pushMessage('own'), true);
  connection.push(pushMessage('later'));
  settle();
  assert.equal(stream.text, '');
  requests[0]!.reply(simple('1'));
  settle();
  assert.equal(stream.text, `+1\r\n${encodedPush('own')}${encodedPush('later')}`);
});

test('a push is never inserted into an incrementally sent reply', () => {
  const { stream, connection, requests, send, settle, clientReads } = createHarness({ replyBytesSoft: 1000 });
  stream.holding = true;
  send('large\r\n');
  settle();
  const items = Array.from({ length: 100 }, (_, at) => bulk(`${at % 10}`.repeat(10_000)));
  requests[0]!.reply({ kind: 'array', items });
  settle();
  const sentBytes = stream.text.length;
  assert.ok(sentBytes > 0 && sentBytes < 900_000, `${sentBytes}`);
  connection.push(pushMessage('a'));
  for (let left = 200; left > 0 && !stream.text.endsWith(encodedPush('a')); left--) {
    clientReads();
    settle();
  }
  const encodedItems = items
    .map((item) => `$10000\r\n${item.kind === 'bulk' ? item.bytes : ''}\r\n`)
    .join('');
  assert.ok(stream.text === `*100\r\n${encodedItems}${encodedPush('a')}`);
});

test('RESP3 uses the push type', () => {
  const { stream, connection, settle } = createHarness();
  connection.protocol = 3;
  connection.push(pushMessage('a'));
  settle();
  assert.equal(stream.text, '>1\r\n$1\r\na\r\n');
});

test('a client with too many unread pushes is disconnected, and replies do not count toward that limit', () => {
  const { stream, connection, requests, disconnectReasons, send, settle } = createHarness({
    pushBytesMax: 10_000,
    replyBytesSoft: 1000,
  });
  stream.holding = true;
  send('large\r\n');
  settle();
  requests[0]!.reply(bulk('x'.repeat(50_000)));
  for (let count = 0; count < 9; count++) connection.push(pushMessage('y'.repeat(1000)));
  settle();
  assert.deepEqual(disconnectReasons, []);
  for (let count = 0; count < 2; count++) connection.push(pushMessage('y'.repeat(1000)));
  assert.deepEqual(disconnectReasons, ['unread messages exceed subscriber-output-buffer-max']);
  assert.ok(stream.destroyed);
  connection.push(pushMessage('z'));
  settle();
  assert.doesNotMatch(stream.text, /z/);
});

test('a client that reads is not disconnected by a burst of pushes', () => {
  const { stream, connection, disconnectReasons, settle } = createHarness({ pushBytesMax: 10_000 });
  for (let count = 0; count < 100; count++) connection.push(pushMessage('y'.repeat(1000)));
  settle();
  assert.deepEqual(disconnectReasons, []);
  assert.equal(stream.text, encodedPush('y'.repeat(1000)).repeat(100));
});

test('a closing connection sends earlier pushes and drops later ones', () => {
  const { stream, connection, requests, send, settle } = createHarness();
  send('quit\r\n');
  settle();
  connection.push(pushMessage('before'), true);
  connection.closeAfterReplies();
  connection.push(pushMessage('after'));
  requests[0]!.reply(simple('OK'));
  settle();
  assert.equal(stream.text, `+OK\r\n${encodedPush('before')}`);
  assert.ok(stream.ended);
});
