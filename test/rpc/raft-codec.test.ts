/** Tests that Raft messages survive encoding, and that malformed input can only cause a `FormatError`. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { EntryAllocator } from '../../src/raft/entry-allocator.js';
import type { Entry, Message } from '../../src/raft/message.js';
import { createRaftCodec, type GroupMessage } from '../../src/rpc/codec/raft-codec.js';
import { ENTRIES_CODEC } from '../../src/storage/binlog/entry-codec.js';
import { FormatError } from '../../src/util/bytes.js';

const codec = createRaftCodec(ENTRIES_CODEC);

const number = fc.oneof(fc.nat(300), fc.maxSafeNat());
const member = fc.oneof(
  fc.nat(9),
  fc.nat(2 ** 20).map((incarnation) => incarnation * 2 ** 32 + 3),
);
const clock = fc.double({ noNaN: true, noDefaultInfinity: true });
const flag = fc.boolean();
const members = fc.array(member, { maxLength: 5 });
const configuration = fc.record({
  voters: members,
  votersOutgoing: members,
  learners: members,
  learnersNext: members,
  autoLeave: flag,
});
const entries: fc.Arbitrary<Entry[]> = fc
  .tuple(
    fc.integer({ min: 1, max: 2 ** 40 }),
    fc.array(
      fc.record({
        term: number,
        kind: fc.constantFrom('empty', 'command', 'configuration'),
        data: fc.uint8Array({ maxLength: 300 }).map((bytes) => Buffer.from(bytes)),
      }),
      { maxLength: 6 },
    ),
  )
  .map(([first, list]) => list.map((entry, at) => ({ ...entry, index: first + at })));

const envelope = { from: member, to: member, term: number };
const message: fc.Arbitrary<Message> = fc.oneof(
  fc.record({
    ...envelope,
    kind: fc.constantFrom('preVote', 'vote'),
    lastIndex: number,
    lastTerm: number,
    transfer: flag,
  }),
  fc.record({ ...envelope, kind: fc.constantFrom('preVoteReply', 'voteReply'), granted: flag }),
  fc.record({
    ...envelope,
    kind: fc.constant('append'),
    previousIndex: number,
    previousTerm: number,
    commit: number,
    entries,
  }),
  fc.record({
    ...envelope,
    kind: fc.constant('appendReply'),
    index: number,
    rejected: flag,
    hintIndex: number,
    hintTerm: number,
  }),
  fc.record({
    ...envelope,
    kind: fc.constant('heartbeat'),
    commit: number,
    readRound: number,
    sentAtMs: clock,
    quiesce: flag,
  }),
  fc.record({
    ...envelope,
    kind: fc.constant('heartbeatReply'),
    readRound: number,
    sentAtMs: clock,
    quiesced: flag,
  }),
  fc.record({
    ...envelope,
    kind: fc.constant('snapshot'),
    metadata: fc.record({ index: number, term: number, configuration }),
  }),
  fc.record({ ...envelope, kind: fc.constantFrom('timeoutNow', 'wake') }),
  fc.record({ ...envelope, kind: fc.constant('readIndex'), context: number }),
  fc.record({
    ...envelope,
    kind: fc.constant('readIndexReply'),
    context: number,
    index: number,
    rejected: flag,
  }),
) as fc.Arbitrary<Message>;
const frames: fc.Arbitrary<GroupMessage[]> = fc.array(fc.record({ groupId: number, message }), {
  maxLength: 8,
});

/** Normalizes a value for comparison, because fast-check creates objects without a prototype. */
function plain(value: unknown): unknown {
  return structuredClone(
    JSON.parse(JSON.stringify(value, (_key, item) => (Object.is(item, -0) ? '-0' : item))),
  );
}

test('every kind of message survives encoding and decoding', async () => {
  await fc.assert(
    fc.property(frames, (list) => {
      assert.deepEqual(plain(codec.decodeFrames(codec.encodeFrames(list))), plain(list));
    }),
    { numRuns: 500 },
  );
});

test('a truncated or corrupted message either decodes or throws FormatError', async () => {
  await fc.assert(
    fc.property(frames, fc.nat(), fc.integer({ min: 1, max: 255 }), (list, position, change) => {
      const bytes = codec.encodeFrames(list);
      const at = position % bytes.length;
      decodesOrRejects(bytes.subarray(0, at));
      const changed = Buffer.from(bytes);
      changed[at]! ^= change;
      decodesOrRejects(changed);
    }),
    { numRuns: 1000 },
  );
});

test('random bytes either decode or throw FormatError', async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 200 }), (noise) => {
      decodesOrRejects(Buffer.from(noise));
      decodesOrRejects(Buffer.concat([Buffer.of(1), noise]));
    }),
    { numRuns: 2000 },
  );
});

function decodesOrRejects(bytes: Buffer): void {
  try {
    codec.decodeFrames(bytes);
  } catch (error) {
    assert.ok(error instanceof FormatError, String(error));
  }
}

test('an unknown version is rejected', () => {
  assert.throws(() => codec.decodeFrames(Buffer.of(2)), /version 2/);
  assert.throws(() => codec.decodeFrames(Buffer.alloc(0)), FormatError);
});

test('a member count larger than the message is rejected without allocating memory', () => {
  const metadata = { index: 1, term: 1, configuration: noMembers };
  const bytes = codec.encodeFrames([{ groupId: 1, message: { ...head, kind: 'snapshot', metadata } }]);
  // The four counts are the last four bytes: make the first of them enormous.
  const malformed = Buffer.concat([
    bytes.subarray(0, -4),
    Buffer.of(0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x07, 0),
  ]);
  assert.throws(() => codec.decodeFrames(malformed), FormatError);
});

const head = { from: 1, to: 2, term: 3 };
const noMembers = { voters: [], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };

function run(first: number, count: number, bytes: number): Entry[] {
  return Array.from({ length: count }, (_, at) => ({
    index: first + at,
    term: 1,
    kind: 'command',
    data: Buffer.alloc(bytes, at),
  }));
}

function append(list: readonly Entry[], to = 2): GroupMessage {
  const message = {
    ...head,
    to,
    kind: 'append',
    previousIndex: 1,
    previousTerm: 1,
    commit: 1,
    entries: list,
  } as const;
  return { groupId: 1, message };
}

test('the length of a run is exact for indexes, terms and data of any size', async () => {
  const safeInteger = fc
    .integer({ min: 0, max: 52 })
    .chain((bits) => fc.constantFrom(2 ** bits, 2 ** (bits + 1) - 1));
  await fc.assert(
    fc.property(safeInteger, safeInteger, fc.constantFrom(0, 127, 128, 16_384), (index, term, bytes) => {
      const entry = {
        index: Math.min(index, 2 ** 52),
        term,
        kind: 'command',
        data: Buffer.alloc(bytes),
      } as const;
      const frames = [append([entry]), append([])];
      assert.deepEqual(codec.decodeFrames(codec.encodeFrames(frames)), frames);
    }),
  );
});

test('small entries that Raft keeps from a large message do not retain that message', () => {
  const bytes = codec.encodeFrames([
    append(run(1, 1, 100)),
    append(run(1, 1, 1_000_000)),
    append(run(1, 2, 50)),
  ]);
  const sizes = codec.decodeFrames(bytes).map(({ message: decoded }) => {
    assert.ok(decoded.kind === 'append');
    return new EntryAllocator().copy(decoded.entries[0]!.data).buffer.byteLength;
  });
  assert.ok(sizes[0]! <= 8192 && sizes[2]! <= 8192, 'copied');
  assert.ok(sizes[1]! >= 1_000_000, 'entries that fill their message are not copied');
});
