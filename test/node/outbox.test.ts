/**
 * Tests the outbox, which batches outgoing Raft messages in order per node and stream, and sends large
 * batches early.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Outbox } from '../../src/node/peers/outbox.js';
import type { Message } from '../../src/raft/message.js';
import { createRaftCodec } from '../../src/rpc/codec/raft-codec.js';
import { ENTRIES_CODEC } from '../../src/storage/binlog/entry-codec.js';

const codec = createRaftCodec(ENTRIES_CODEC);

function createOutbox(): { outbox: Outbox; batches: string[] } {
  const batches: string[] = [];
  const send = (to: number, stream: string, bytes: Buffer): boolean => {
    const frames = codec.decodeFrames(bytes).map(({ groupId, message }) => `${groupId}:${message.kind}`);
    batches.push(`${to} ${stream} ${frames.join(' ')}`);
    return true;
  };
  const transport = {
    send,
    unsentBytes: () => 0,
    setPeers: () => {},
    close: async () => {},
    handlers: undefined as never,
  };
  return { outbox: new Outbox(transport, codec), batches };
}

const envelope = { from: 1, to: 2, term: 3 };
const heartbeat: Message = {
  ...envelope,
  kind: 'heartbeat',
  commit: 1,
  readRound: 0,
  sentAtMs: 5,
  quiesce: false,
};
const reply: Message = {
  ...envelope,
  kind: 'appendReply',
  index: 1,
  rejected: false,
  hintIndex: 0,
  hintTerm: 0,
};

function append(bytes: number): Message {
  const entries = [{ index: 1, term: 3, kind: 'command' as const, data: Buffer.alloc(bytes) }];
  return { ...envelope, kind: 'append', previousIndex: 0, previousTerm: 0, commit: 0, entries };
}

test('a flush sends one ordered batch per node and stream, with latency-critical streams first', () => {
  const { outbox, batches } = createOutbox();
  outbox.enqueue(2, 7, append(10));
  outbox.enqueue(2, 8, heartbeat);
  outbox.enqueue(2, 8, append(10));
  outbox.enqueue(3, 7, append(10));
  outbox.enqueue(2, 7, reply);
  assert.deepEqual(batches, []);
  outbox.flush();
  assert.deepEqual(batches, [
    '2 sync 7:append 8:append',
    '2 ack 7:appendReply',
    '2 control 8:heartbeat',
    '3 sync 7:append',
  ]);
  outbox.flush();
  assert.equal(batches.length, 4);
});

test('large appends are sent separately, so that slots share the stream', () => {
  const { outbox, batches } = createOutbox();
  for (const groupId of [7, 8]) outbox.enqueue(2, groupId, append(300_000));
  assert.deepEqual(batches, ['2 sync 7:append', '2 sync 8:append']);
});
