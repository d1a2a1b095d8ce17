/** What a client is sent without having asked: its place among the replies, its form, its bound. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bulk, type Reply, simple } from '../../src/resp/reply.js';
import { bench } from './fake-stream.js';

const note = (text: string): Reply => ({ kind: 'push', items: [bulk(text)] });
const written = (text: string): string => `*1\r\n$${text.length}\r\n${text}\r\n`;

test('a push leaves at once, and waits for no reply to come', () => {
  const { stream, connection, asked, send, settle } = bench();
  connection.push(note('a'));
  settle();
  assert.equal(stream.text, written('a'));
  send('slow\r\n');
  settle();
  connection.push(note('b'));
  settle();
  assert.equal(stream.text, written('a') + written('b'));
  asked[0]!.reply(simple('DONE'));
  settle();
  assert.equal(stream.text, `${written('a')}${written('b')}+DONE\r\n`);
});

test('a push never comes before what was answered before it, also where that waits for an earlier reply', () => {
  const { stream, connection, asked, send, settle } = bench();
  send('first\r\nsecond\r\nthird\r\n');
  settle();
  asked[1]!.reply(simple('TWO'));
  connection.push(note('a'));
  connection.push(note('b'));
  settle();
  assert.equal(stream.text, '');
  asked[0]!.reply(simple('ONE'));
  settle();
  assert.equal(stream.text, `+ONE\r\n+TWO\r\n${written('a')}${written('b')}`);
  asked[2]!.reply(simple('THREE'));
  settle();
  assert.match(stream.text, /\+THREE\r\n$/);
});

test('what is pushed behind everything waits for the replies to come, and later pushes for it', () => {
  const { stream, connection, asked, send, settle } = bench();
  send('publish\r\n');
  settle();
  connection.push(note('own'), true);
  connection.push(note('later'));
  settle();
  assert.equal(stream.text, '');
  asked[0]!.reply(simple('1'));
  settle();
  assert.equal(stream.text, `+1\r\n${written('own')}${written('later')}`);
});

test('a push never falls into a large reply that leaves in steps', () => {
  const { stream, connection, asked, send, settle, clientReads } = bench({ replyBytesSoft: 1000 });
  stream.holding = true;
  send('large\r\n');
  settle();
  const items = Array.from({ length: 100 }, (_, at) => bulk(`${at % 10}`.repeat(10_000)));
  asked[0]!.reply({ kind: 'array', items });
  settle();
  const begun = stream.text.length;
  assert.ok(begun > 0 && begun < 900_000, `${begun}`);
  connection.push(note('a'));
  for (let left = 200; left > 0 && !stream.text.endsWith(written('a')); left--) {
    clientReads();
    settle();
  }
  const whole = items.map((item) => `$10000\r\n${item.kind === 'bulk' ? item.bytes : ''}\r\n`).join('');
  assert.ok(stream.text === `*100\r\n${whole}${written('a')}`);
});

test('RESP3 has a type of its own for it', () => {
  const { stream, connection, settle } = bench();
  connection.protocol = 3;
  connection.push(note('a'));
  settle();
  assert.equal(stream.text, '>1\r\n$1\r\na\r\n');
});

test('who leaves too much of it unread is cut off; large replies count against another bound', () => {
  const { stream, connection, asked, cuts, send, settle } = bench({
    pushBytesMax: 10_000,
    replyBytesSoft: 1000,
  });
  stream.holding = true;
  send('large\r\n');
  settle();
  asked[0]!.reply(bulk('x'.repeat(50_000)));
  for (let count = 0; count < 9; count++) connection.push(note('y'.repeat(1000)));
  settle();
  assert.deepEqual(cuts, []);
  for (let count = 0; count < 2; count++) connection.push(note('y'.repeat(1000)));
  assert.deepEqual(cuts, ['unread messages exceed subscriber-output-buffer-max']);
  assert.ok(stream.destroyed);
  connection.push(note('z'));
  settle();
  assert.doesNotMatch(stream.text, /z/);
});

test('who reads is not cut off for much that came at once', () => {
  const { stream, connection, cuts, settle } = bench({ pushBytesMax: 10_000 });
  for (let count = 0; count < 100; count++) connection.push(note('y'.repeat(1000)));
  settle();
  assert.deepEqual(cuts, []);
  assert.equal(stream.text, written('y'.repeat(1000)).repeat(100));
});

test('a connection that closes sends what was pushed before, and nothing after', () => {
  const { stream, connection, asked, send, settle } = bench();
  send('quit\r\n');
  settle();
  connection.push(note('before'), true);
  connection.closeAfterReplies();
  connection.push(note('after'));
  asked[0]!.reply(simple('OK'));
  settle();
  assert.equal(stream.text, `+OK\r\n${written('before')}`);
  assert.ok(stream.ended);
});
