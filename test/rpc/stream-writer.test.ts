/** Tests the batching, ordering and limits of a stream's send queue, using a fake stream. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Frames } from '../../src/rpc/transport/frames.js';
import { StreamWriter } from '../../src/rpc/transport/stream-writer.js';
import { MemoryAccount } from '../../src/runtime/memory/account.js';

function createWriter(messageBytesMax: number, unsentBytesMax: number, bulkBytesMax = unsentBytesMax) {
  const scheduled: (() => void)[] = [];
  const written: string[][] = [];
  const callbacks: ((error?: Error) => void)[] = [];
  const stats = { messages: 0, frames: 0, bytes: 0 };
  const writer = new StreamWriter({
    account: new MemoryAccount('send-queues'),
    scheduleFlush: (run) => void scheduled.push(run),
    sink: {
      write: (frames: Frames, callback) => {
        written.push(frames.map(String));
        callbacks.push(callback);
        return true;
      },
    },
    messageBytesMax,
    unsentBytesMax,
    bulkBytesMax,
    stats,
  });
  return {
    writer,
    stats,
    written,
    send: (...texts: string[]) => texts.map((text) => writer.send(Buffer.from(text))),
    endIteration: () => {
      for (const run of scheduled.splice(0)) run();
    },
    completeWrite: (error?: Error) => callbacks.shift()!(error),
  };
}

test('frames sent in one event loop iteration share one message', () => {
  const { send, endIteration, written } = createWriter(100, 1000);
  send('a', 'b');
  send('c');
  assert.deepEqual(written, []);
  endIteration();
  assert.deepEqual(written, [['a', 'b', 'c']]);
});

test('frames sent while a message is in flight form the next message', () => {
  const { send, endIteration, completeWrite, written } = createWriter(100, 10_000);
  send('a');
  endIteration();
  send('b');
  endIteration();
  send('c');
  assert.deepEqual(written, [['a']]);
  completeWrite();
  assert.deepEqual(written, [['a'], ['b', 'c']]);
  completeWrite();
  send('d');
  endIteration();
  assert.deepEqual(written, [['a'], ['b', 'c'], ['d']]);
});

test('messages respect the size limit, and an oversized frame is sent alone', () => {
  const { send, endIteration, completeWrite, written, stats } = createWriter(4, 10_000);
  send('aa', 'bb', 'c', 'far too long', 'd');
  endIteration();
  for (let count = 0; count < 3; count++) completeWrite();
  assert.deepEqual(written, [['aa', 'bb'], ['c'], ['far too long'], ['d']]);
  assert.deepEqual(stats, { messages: 4, frames: 5, bytes: 18 });
});

test('a full stream rejects frames until a write completes, and keeps the accepted ones', () => {
  const { writer, send, endIteration, completeWrite, written } = createWriter(10, 300);
  assert.deepEqual(send('1234567890', '1234567890', '1234567890', '1234567890', '1234567890'), [
    true,
    true,
    true,
    true,
    false,
  ]);
  endIteration();
  assert.deepEqual(send('x'), [false], 'a message in flight still counts toward the limit');
  completeWrite();
  assert.deepEqual(send('y'), [true]);
  while (writer.unsentBytes > 0) completeWrite();
  assert.deepEqual(written.flat().join(' '), '1234567890 1234567890 1234567890 1234567890 y');
});

test('large frames leave space for small ones', () => {
  const { send, endIteration, completeWrite, written } = createWriter(100_000, 100_000, 85_000);
  const large = 'x'.repeat(10_000);
  const accepted = send(...Array(10).fill(large)).filter(Boolean).length;
  assert.equal(accepted, 8);
  assert.deepEqual(send('a word', large, 'another'), [true, false, true]);
  endIteration();
  completeWrite();
  assert.deepEqual(written.flat().slice(-2), ['a word', 'another']);
});

test('an empty stream accepts one frame of any size, and empty frames count toward the limit', () => {
  const { send } = createWriter(10, 300);
  assert.deepEqual(send('x'.repeat(1000), 'y'), [true, false]);
  const other = createWriter(10, 300);
  assert.ok(other.send(...Array(100).fill('')).includes(false));
});

test('nothing is written after close', () => {
  const { writer, send, endIteration, completeWrite, written } = createWriter(100, 1000);
  send('a');
  endIteration();
  send('b');
  writer.close();
  completeWrite();
  endIteration();
  assert.deepEqual(written, [['a']]);
  assert.deepEqual(send('c'), [false]);
});

test('nothing is written after a failed write', () => {
  const { send, endIteration, completeWrite, written } = createWriter(100, 1000);
  send('a');
  endIteration();
  send('b');
  completeWrite(new Error('broken'));
  assert.deepEqual(written, [['a']]);
});
