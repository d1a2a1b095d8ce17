/** Tests the encoding of command entries: valid entries round-trip, and anything else is rejected. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import {
  type CommandEntry,
  decodeEntry,
  ENTRY_HEADER_BYTES_MAX,
  encodeEntry,
  maxEncodedBytes,
} from '../../src/slot/model/log-entry.js';
import { isEncodedVerbatim } from '../../src/slot/model/request-body-codec.js';
import { FormatError } from '../../src/util/bytes.js';

const argument = fc.uint8Array({ maxLength: 300 }).map((bytes) => Buffer.from(bytes));
/** Command names never start with the bytes that mark internal commands, users and flags. */
const command = fc
  .array(argument, { maxLength: 4 })
  .filter(([name]) => name === undefined || name.length === 0 || name[0]! > 2);
const body = fc.record(
  {
    kind: fc.constantFrom('pipelined' as const, 'atomic' as const),
    commands: fc.array(command, { maxLength: 4 }),
  },
  { noNullPrototype: true },
);
const u32 = fc.integer({ min: 0, max: 0xffffffff });
const entry: fc.Arbitrary<CommandEntry> = fc.record(
  {
    featureLevel: fc.nat(),
    timeMs: fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
    seedHigh: u32,
    seedLow: u32,
    bodies: fc.array(body, { maxLength: 4 }),
  },
  { noNullPrototype: true },
);

test('an entry round-trips', async () => {
  await fc.assert(fc.property(entry, (value) => assert.deepEqual(decodeEntry(encodeEntry(value)), value)));
});

test('an entry with receipts round-trips', async () => {
  const plain = { noNullPrototype: true };
  const id = fc
    .tuple(fc.constantFrom(1, 2 ** 50), fc.nat(), fc.nat())
    .map(([origin, lowWater, distance]) => ({ origin, sequence: lowWater + distance, lowWater }));
  const replies = fc.option(fc.array(argument, { maxLength: 3 }), { nil: undefined });
  const receipts = fc.array(fc.record({ id, bodyIndex: fc.nat(1), replies }, plain), { minLength: 1 });
  await fc.assert(
    fc.property(entry, fc.tuple(body, body), receipts, (value, bodies, receipts) => {
      const withReceipts = { ...value, bodies, receipts };
      assert.deepEqual(decodeEntry(encodeEntry(withReceipts)), withReceipts);
    }),
  );
});

test('an encoded entry never exceeds the size estimate that limits are checked against', async () => {
  await fc.assert(
    fc.property(entry, (value) => {
      const estimate = value.bodies.reduce(
        (sum, each) => sum + maxEncodedBytes(each),
        ENTRY_HEADER_BYTES_MAX,
      );
      assert.ok(encodeEntry(value).length <= estimate);
    }),
  );
});

test('rejects an entry that is truncated, has trailing bytes or has an unknown version', () => {
  const bytes = encodeEntry({
    featureLevel: 1,
    timeMs: 1000,
    seedHigh: 1,
    seedLow: 2,
    bodies: [{ kind: 'atomic', commands: [[Buffer.from('set'), Buffer.from('k')]] }],
  });
  for (let length = 0; length < bytes.length; length++) {
    assert.throws(() => decodeEntry(bytes.subarray(0, length)), FormatError);
  }
  assert.throws(() => decodeEntry(Buffer.concat([bytes, Buffer.from([0])])), FormatError);
  assert.throws(() => decodeEntry(Buffer.concat([Buffer.from([2]), bytes.subarray(1)])), FormatError);
});

test('random bytes either decode or throw FormatError, even with a huge count', async () => {
  const noise = fc.uint8Array({ maxLength: 64 }).map((bytes) => Buffer.from([1, ...bytes]));
  const read = (bytes: Buffer): CommandEntry | undefined => {
    try {
      return decodeEntry(bytes);
    } catch (error) {
      assert.ok(error instanceof FormatError, String(error));
      return undefined;
    }
  };
  await fc.assert(
    fc.property(noise, (bytes) => {
      const value = read(bytes);
      if (value !== undefined) assert.deepEqual(decodeEntry(encodeEntry(value)), value);
    }),
    { numRuns: 1000 },
  );
  const head = Buffer.from([1, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]);
  const hugeCount = Buffer.from([0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f]);
  assert.throws(() => decodeEntry(Buffer.concat([head, hugeCount])), FormatError);
});

test('the proposer of an entry applies the same bodies as every other replica', async () => {
  const extra = fc.constantFrom(
    {},
    { flags: 1 },
    { users: [] },
    { watched: [] },
    { commands: [[Buffer.of(2, 1), Buffer.from('get')]] },
  );
  await fc.assert(
    fc.property(entry, extra, (plain, fields) => {
      const bodies = plain.bodies.map((one, at) => (at === 0 ? { ...one, ...fields } : one));
      const decoded = decodeEntry(encodeEntry({ ...plain, bodies }));
      if (bodies.every(isEncodedVerbatim)) assert.deepEqual(decoded.bodies, bodies);
    }),
  );
});
