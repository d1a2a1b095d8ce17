/**
 * Tests the engine's key encoding: order, ranges and round trips. The encoding is stored on disk, so changing
 * it changes the format.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { HASH_SLOTS, hash14, hashRangeOfSlot, slotOfHash } from '../../src/slot/model/hash-slot.js';
import {
  borrowRecordKey,
  expiryKey,
  expiryRange,
  hash32,
  hashPosition,
  keyHashesOf,
  metaKey,
  nodeAreaRange,
  nodeKey,
  parseExpiryKey,
  parseNodeKey,
  parseRecordKey,
  recordKey,
  recordKeyOfName,
  recordRangeEnd,
  recordRangeStart,
  stateRange,
} from '../../src/slot/model/key-encoding.js';
import {
  decodeDescriptor,
  encodeDescriptor,
  nodeIdOf,
  toMemberId,
} from '../../src/slot/model/replica-descriptor.js';
import { toCompactRecord, toKeyRecord } from '../../src/slot/state/pool/cached-record.js';
import { decodeMeta, decodeRecord, encodeMeta, encodeRecord } from '../../src/slot/state/record-codec.js';
import { FormatError } from '../../src/util/bytes.js';

/** The bytes 0x00, 0x01 and 0xff are the edge cases for escaping. */
const key = fc
  .array(fc.oneof(fc.constantFrom(0, 1, 0xfe, 0xff), fc.integer({ min: 0, max: 255 })), { maxLength: 12 })
  .map((bytes) => Buffer.from(bytes));
const stateId = fc.integer({ min: 1, max: 0xfffffffd });
const timeMs = fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER });

test('a record key round-trips with its hashes', async () => {
  await fc.assert(
    fc.property(stateId, key, (id, bytes) => {
      const parsed = parseRecordKey(recordKey(id, keyHashesOf(bytes), bytes));
      assert.deepEqual(parsed, { key: bytes, hashes: keyHashesOf(bytes) });
    }),
  );
});

test('engine keys sort by hash and then by key, and none is a prefix of another', async () => {
  await fc.assert(
    fc.property(stateId, key, key, fc.boolean(), (id, a, b, sameHashes) => {
      fc.pre(!a.equals(b));
      const hashesA = keyHashesOf(a);
      const hashesB = sameHashes ? hashesA : keyHashesOf(b);
      const [left, right] = [recordKey(id, hashesA, a), recordKey(id, hashesB, b)];
      const expected = Math.sign(hashPosition(hashesA) - hashPosition(hashesB)) || Buffer.compare(a, b);
      assert.equal(Buffer.compare(left, right), expected);
      assert.ok(!left.subarray(0, right.length).equals(right));
      assert.ok(!right.subarray(0, left.length).equals(left));
    }),
  );
});

test('expiry keys round-trip, and sort by time and then by key', async () => {
  await fc.assert(
    fc.property(stateId, timeMs, key, timeMs, key, (id, atA, a, atB, b) => {
      const left = expiryKey(id, atA, a);
      assert.deepEqual(parseExpiryKey(left), { key: a, expireAtMs: atA });
      const expected = Math.sign(atA - atB) || Buffer.compare(a, b);
      assert.equal(Buffer.compare(left, expiryKey(id, atB, b)), expected);
    }),
  );
});

test("every key of a state is within that state's ranges and no others", async () => {
  const within = (range: { from: Buffer; to: Buffer }, bytes: Buffer): boolean =>
    Buffer.compare(range.from, bytes) <= 0 && Buffer.compare(bytes, range.to) < 0;
  await fc.assert(
    fc.property(stateId, key, timeMs, (id, bytes, at) => {
      const record = recordKey(id, keyHashesOf(bytes), bytes);
      const expiry = expiryKey(id, at, bytes);
      const records = { from: recordRangeStart(id, 0), to: recordRangeEnd(id) };
      assert.deepEqual(
        [within(records, record), within(records, expiry), within(records, metaKey(id))],
        [true, false, false],
      );
      const expiries = expiryRange(id);
      assert.deepEqual(
        [within(expiries, record), within(expiries, expiry), within(expiries, metaKey(id))],
        [false, true, false],
      );
      for (const one of [record, expiry, metaKey(id)]) {
        assert.ok(within(stateRange(id), one));
        assert.ok(!within(stateRange(id - 1), one) && !within(stateRange(id + 1), one));
      }
    }),
  );
});

test('a range from a position starts at the first key with that position', async () => {
  await fc.assert(
    fc.property(key, key, (a, b) => {
      const from = recordRangeStart(7, hashPosition(keyHashesOf(a)));
      const inside = Buffer.compare(from, recordKey(7, keyHashesOf(b), b)) <= 0;
      assert.equal(inside, hashPosition(keyHashesOf(b)) >= hashPosition(keyHashesOf(a)));
    }),
  );
});

test('node keys are within their areas and sort before all state keys', () => {
  for (const area of ['state', 'garbage', 'counter'] as const) {
    for (const id of [0, 1, 0xffffffff]) {
      const bytes = nodeKey(area, id);
      assert.equal(parseNodeKey(bytes), id);
      const { from, to } = nodeAreaRange(area);
      assert.ok(Buffer.compare(from, bytes) <= 0 && Buffer.compare(bytes, to) < 0);
      assert.ok(Buffer.compare(bytes, stateRange(1).from) < 0);
    }
  }
});

test('hash32 is stable, because it is part of the disk format', () => {
  const hashes = ['', 'a', 'foo', 'user:1000'].map((text) => hash32(Buffer.from(text)));
  assert.deepEqual(hashes, PINNED_HASHES);
});

const PINNED_HASHES = [2872998923, 444641715, 1834638500, 2797768722];

test('hash14 matches Redis Cluster, including hash tags', async () => {
  const crc16 = (bytes: Buffer): number => {
    let crc = 0;
    for (const byte of bytes) {
      crc ^= byte << 8;
      for (let bit = 0; bit < 8; bit++) crc = ((crc << 1) ^ (crc & 0x8000 ? 0x1021 : 0)) & 0xffff;
    }
    return crc % HASH_SLOTS;
  };
  assert.equal(crc16(Buffer.from('123456789')), 0x31c3 % HASH_SLOTS);
  const tagged = (bytes: Buffer): Buffer => {
    const open = bytes.indexOf('{');
    const close = open < 0 ? -1 : bytes.indexOf('}', open + 1);
    return close > open + 1 ? bytes.subarray(open + 1, close) : bytes;
  };
  const braces = fc.array(fc.constantFrom(0x7b, 0x7d, 0x61, 0x62, 0x00, 0xff), { maxLength: 8 });
  await fc.assert(
    fc.property(
      fc.oneof(
        key,
        braces.map((bytes) => Buffer.from(bytes)),
      ),
      (bytes) => {
        assert.equal(hash14(bytes), crc16(tagged(bytes)));
      },
    ),
  );
});

test("a table's slots partition the hash slots into contiguous ranges", () => {
  for (const slots of [1, 2, 3, 7, 16, 1000, 16383, 16384]) {
    let expected = 0;
    for (let slot = 0; slot < slots; slot++) {
      const { first, last } = hashRangeOfSlot(slot, slots);
      assert.equal(first, expected);
      assert.ok(last >= first);
      assert.equal(slotOfHash(first, slots), slot);
      assert.equal(slotOfHash(last, slots), slot);
      expected = last + 1;
    }
    assert.equal(expected, HASH_SLOTS);
  }
});

test('records round-trip', async () => {
  await fc.assert(
    fc.property(key, fc.option(timeMs, { nil: undefined }), (value, expireAtMs) => {
      const record = { kind: 'string' as const, value, expireAtMs };
      assert.deepEqual(decodeRecord(encodeRecord(record)), record);
      assert.deepEqual(toKeyRecord(toCompactRecord(record)), record);
      assert.deepEqual(
        encodeRecord(toCompactRecord(record)),
        encodeRecord(record),
        'the compact form encodes to the same bytes',
      );
    }),
  );
});

const member = fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER });
const PLAIN = { noNullPrototype: true } as const;
const members = fc.array(member, { maxLength: 5 });

test('state metadata round-trips', async () => {
  const configuration = fc.record(
    {
      voters: members,
      votersOutgoing: members,
      learners: members,
      learnersNext: members,
      autoLeave: fc.boolean(),
    },
    PLAIN,
  );
  const meta = fc.record(
    {
      appliedIndex: timeMs,
      appliedTerm: timeMs,
      timeMs,
      keys: timeMs,
      configuration,
    },
    PLAIN,
  );
  await fc.assert(fc.property(meta, (one) => assert.deepEqual(decodeMeta(encodeMeta(one)), one)));
});

test('a replica descriptor round-trips, and a member ID contains its node ID', async () => {
  const descriptor = fc.record(
    {
      groupId: timeMs,
      tableId: timeMs,
      slot: timeMs,
      memberId: member,
      voters: members,
    },
    PLAIN,
  );
  await fc.assert(
    fc.property(descriptor, (one) => assert.deepEqual(decodeDescriptor(encodeDescriptor(one)), one)),
  );
  assert.equal(nodeIdOf(toMemberId(7, 3)), 7);
  assert.notEqual(toMemberId(7, 3), toMemberId(7, 4));
});

test('decoding arbitrary bytes throws no error other than FormatError', async () => {
  const good = [
    encodeRecord({ kind: 'string', value: Buffer.from('v'), expireAtMs: 5 }),
    encodeMeta({
      appliedIndex: 9,
      appliedTerm: 2,
      timeMs: 7,
      keys: 1,
      configuration: {
        voters: [1, 2],
        votersOutgoing: [],
        learners: [3],
        learnersNext: [],
        autoLeave: false,
      },
    }),
    encodeDescriptor({ groupId: 1, tableId: 2, slot: 3, memberId: 4, voters: [4, 5] }),
  ];
  const tampered = fc
    .tuple(
      fc.constantFrom(...good),
      fc.array(fc.tuple(fc.nat(40), fc.integer({ min: 0, max: 255 })), { maxLength: 3 }),
    )
    .map(([bytes, changes]) => {
      const copy = Buffer.from(bytes);
      for (const [at, value] of changes) if (at < copy.length) copy[at] = value;
      return copy;
    });
  const input = fc.oneof(
    tampered,
    fc.uint8Array({ maxLength: 40 }).map((bytes) => Buffer.from([1, ...bytes])),
  );
  await fc.assert(
    fc.property(input, fc.nat(40), (bytes, length) => {
      for (const decode of [decodeRecord, decodeMeta, decodeDescriptor]) {
        for (const one of [bytes, bytes.subarray(0, length)]) {
          try {
            decode(one);
          } catch (error) {
            assert.ok(error instanceof FormatError, String(error));
          }
        }
      }
    }),
    { numRuns: 500 },
  );
});

test('a record has the same engine key whether it is derived from its key or from its name', async () => {
  const byte = fc.oneof(
    { weight: 60, arbitrary: fc.nat(255) },
    { weight: 1, arbitrary: fc.constantFrom(0, 0x7b, 0x7d) },
  );
  const keys = fc.array(byte, { maxLength: 120, size: 'max' }).map((bytes) => Buffer.from(bytes));
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 2 ** 32 - 1 }), keys, fc.boolean(), (stateId, key, isByRange) => {
      const expected = recordKey(stateId, keyHashesOf(key, isByRange), key);
      for (const encode of [recordKeyOfName, borrowRecordKey])
        assert.deepEqual(encode(stateId, key.toString('latin1'), isByRange), expected);
    }),
    { numRuns: 2000 },
  );
});
