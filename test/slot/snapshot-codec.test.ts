/**
 * Tests the snapshot wire format: messages round-trip, and malformed input can only cause a `FormatError`.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { crc32c } from '@node-rs/crc32';
import * as fc from 'fast-check';
import { extendChecksum } from '../../src/slot/snapshot/chunk-checksums.js';
import {
  decodeSnapshotAck,
  decodeSnapshotMessage,
  encodeSnapshotAck,
  encodeSnapshotMessage,
  SNAPSHOT_CHUNK_BYTES_MAX,
  type SnapshotAck,
  type SnapshotMessage,
} from '../../src/slot/snapshot/codec.js';
import { RowAssembler, RowChunker } from '../../src/slot/snapshot/row-stream.js';
import { FormatError } from '../../src/util/bytes.js';

const plain = { noNullPrototype: true } as const;
const number = fc.oneof(fc.nat(300), fc.maxSafeNat());
const u32 = fc.nat(0xffffffff);
const transferId = fc.string({ unit: 'grapheme-ascii', maxLength: 20 });
const members = fc.array(fc.maxSafeNat(), { maxLength: 4 });
const bytes = (maxLength: number) => fc.uint8Array({ maxLength }).map((content) => Buffer.from(content));

const meta = fc.record(
  {
    appliedIndex: number,
    appliedTerm: number,
    timeMs: number,
    keys: number,
    configuration: fc.record(
      {
        voters: members,
        votersOutgoing: members,
        learners: members,
        learnersNext: members,
        autoLeave: fc.boolean(),
      },
      plain,
    ),
  },
  plain,
);

const message: fc.Arbitrary<SnapshotMessage> = fc.oneof(
  fc.record(
    {
      kind: fc.constant('begin' as const),
      transferId,
      groupId: number,
      from: number,
      to: number,
      term: number,
      meta,
    },
    plain,
  ),
  fc.record({ kind: fc.constant('chunk' as const), transferId, sequence: number, bytes: bytes(300) }, plain),
  fc.record(
    { kind: fc.constant('end' as const), transferId, sequence: number, rows: number, checksum: u32 },
    plain,
  ),
  fc.record({ kind: fc.constant('cancel' as const), transferId }, plain),
);

const ack: fc.Arbitrary<SnapshotAck> = fc.oneof(
  fc.record({ kind: fc.constant('written' as const), transferId, sequence: number }, plain),
  fc.record(
    { kind: fc.constant('rejected' as const), transferId, reason: fc.string({ maxLength: 100 }) },
    plain,
  ),
  fc.record({ kind: fc.constant('installed' as const), transferId }, plain),
  fc.record({ kind: fc.constant('busy' as const), transferId }, plain),
);

function decodesOrRejects(decode: (bytes: Buffer) => unknown, input: Buffer): void {
  try {
    decode(input);
  } catch (error) {
    assert.ok(error instanceof FormatError, String(error));
  }
}

test('messages and acknowledgments round-trip', async () => {
  await fc.assert(
    fc.property(message, (sent) => {
      assert.deepEqual(decodeSnapshotMessage(encodeSnapshotMessage(sent)), sent);
    }),
    { numRuns: 500 },
  );
  await fc.assert(
    fc.property(ack, (sent) => {
      assert.deepEqual(decodeSnapshotAck(encodeSnapshotAck(sent)), sent);
    }),
    { numRuns: 500 },
  );
});

test('truncated, mutated and random input either decodes or throws FormatError', async () => {
  const change = fc.tuple(fc.nat(), fc.nat(255), fc.boolean());
  await fc.assert(
    fc.property(
      fc.oneof(message.map(encodeSnapshotMessage), ack.map(encodeSnapshotAck)),
      change,
      (encoded, mutation) => {
        const [position, byte, truncates] = mutation;
        const at = position % encoded.length;
        const mutated = truncates ? encoded.subarray(0, at) : Buffer.from(encoded);
        if (!truncates) mutated[at] = byte;
        decodesOrRejects(decodeSnapshotMessage, mutated);
        decodesOrRejects(decodeSnapshotAck, mutated);
      },
    ),
    { numRuns: 3000 },
  );
  await fc.assert(
    fc.property(fc.nat(4), bytes(60), (kind, noise) => {
      const forged = Buffer.concat([Buffer.of(1, kind), noise]);
      decodesOrRejects(decodeSnapshotMessage, forged);
      decodesOrRejects(decodeSnapshotAck, forged);
    }),
    { numRuns: 3000 },
  );
});

test('rejects a chunk that is corrupt, too long or of an unknown version', () => {
  const chunk = encodeSnapshotMessage({
    kind: 'chunk',
    transferId: 't',
    sequence: 1,
    bytes: Buffer.from('rows'),
  });
  chunk[chunk.length - 1]! ^= 1;
  assert.throws(() => decodeSnapshotMessage(chunk), /checksum mismatch/);
  const long = Buffer.alloc(SNAPSHOT_CHUNK_BYTES_MAX + 1);
  const message = encodeSnapshotMessage({ kind: 'chunk', transferId: 't', sequence: 1, bytes: long });
  assert.throws(() => decodeSnapshotMessage(message), FormatError);
  const later = Buffer.from(message);
  later[0] = 2;
  assert.throws(() => decodeSnapshotMessage(later), /protocol version 2; expected 1/);
});

const row = fc.record(
  {
    key: fc.uint8Array({ minLength: 2, maxLength: 30 }).map((content) => Buffer.from(content)),
    value: bytes(200),
  },
  plain,
);

test('rows of any size survive chunking at any chunk size', async () => {
  await fc.assert(
    fc.property(fc.array(row, { maxLength: 30 }), fc.integer({ min: 1, max: 400 }), (rows, chunkBytes) => {
      const chunker = new RowChunker(chunkBytes);
      const chunks: Buffer[] = [];
      for (const each of rows) {
        chunker.add(each);
        if (chunker.hasFullChunk) chunks.push(...chunker.takeChunks(false));
      }
      chunks.push(...chunker.takeChunks(true));
      assert.ok(chunks.every((chunk, at) => chunk.length === chunkBytes || at === chunks.length - 1));
      const assembler = new RowAssembler();
      const found = chunks.flatMap((chunk) => assembler.add(chunk));
      assert.deepEqual(found, rows);
      assert.deepEqual([assembler.rows, assembler.checksum], [chunker.rows, chunker.checksum]);
      assert.ok(assembler.isComplete);
    }),
    { numRuns: 500 },
  );
});

test('a truncated row leaves isComplete false, and an invalid row throws FormatError', async () => {
  const chunker = new RowChunker(1000);
  chunker.add({ key: Buffer.from('key'), value: Buffer.from('value') });
  const [stream] = chunker.takeChunks(true);
  const short = new RowAssembler();
  assert.deepEqual(short.add(stream!.subarray(0, -1)), []);
  assert.equal(short.isComplete, false);
  const absurd = Buffer.alloc(8, 0xff);
  assert.throws(() => new RowAssembler().add(absurd), FormatError);
  await fc.assert(
    fc.property(fc.array(bytes(40), { maxLength: 5 }), (noise) => {
      const assembler = new RowAssembler();
      decodesOrRejects(() => noise.forEach((chunk) => void assembler.add(chunk)), Buffer.alloc(0));
    }),
    { numRuns: 1000 },
  );
});

test('the checksum of a stream is the CRC32C of its concatenated chunks', () => {
  const chunks = [0, 1, 7, 4096, 262_143, 0, 262_144].map((bytes) => Buffer.alloc(bytes, `${bytes} bytes`));
  assert.equal(chunks.reduce(extendChecksum, 0), crc32c(Buffer.concat(chunks)));
});
