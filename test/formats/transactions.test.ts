/** Pins the encodings of transactions. Entries of `golden/transactions.json` may be added, but never changed. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { decodePayload, encodePayload } from '../../src/node/routing/payload.js';
import { decodeInternalCommand, encodeInternalCommand } from '../../src/slot/model/internal-command-codec.js';
import { decodeChanges, decodePartRecord, encodeChanges, encodePartRecord } from '../../src/slot/txn/part.js';
import { FormatError } from '../../src/util/bytes.js';
import { encodeExamples, pipelineOf, TXN_COMMANDS } from './transaction-examples.js';

const GOLDEN = new URL('../../../test/formats/golden/transactions.json', import.meta.url);

const bytes = fc.uint8Array({ maxLength: 6 }).map((array) => Buffer.from(array));
const name = bytes.map((buffer) => buffer.toString('latin1'));
const listOf = <T>(item: fc.Arbitrary<T>) => fc.array(item, { maxLength: 3 });
const record = <T>(model: { [K in keyof T]: fc.Arbitrary<T[K]> }) =>
  fc.record(model).map((value) => ({ ...value }));
const event = { key: bytes, eventClass: fc.constantFrom('g', '$'), event: fc.string() };
const changes = record({
  timeMs: fc.maxSafeNat(),
  clears: fc.boolean(),
  writeSet: bytes,
  effects: listOf(record({ key: bytes, commands: listOf(listOf(bytes)) })),
  readKeys: fc.oneof(fc.constant('all' as const), listOf(name)),
  internals: listOf(fc.tuple(name, fc.option(bytes, { nil: undefined }))),
  notices: listOf(
    fc.oneof(
      record(event),
      record({ ...event, writer: fc.string({ minLength: 1 }) }),
      record({ channel: bytes, payload: bytes, isSharded: fc.boolean() }),
    ),
  ),
});

test('commands, parts and pipelines keep their encoding', () => {
  assert.deepEqual(encodeExamples(), JSON.parse(readFileSync(GOLDEN, 'utf8')));
});

test('the commands of transactions round-trip', () => {
  for (const command of TXN_COMMANDS)
    assert.deepEqual(decodeInternalCommand(encodeInternalCommand(command)), command);
});

test('a command with arbitrary arguments either round-trips or throws FormatError', async () => {
  const names = TXN_COMMANDS.map((command) => encodeInternalCommand(command)[0]!);
  const texts = fc.constantFrom('', '0', '1', '-3', '=a', '\0').map((text) => Buffer.from(text));
  await fc.assert(
    fc.property(
      fc.constantFrom(...names),
      fc.array(fc.oneof(texts, bytes), { maxLength: 5 }),
      (first, args) => {
        try {
          const command = decodeInternalCommand([first, ...args]);
          assert.deepEqual(decodeInternalCommand(encodeInternalCommand(command)), command);
        } catch (error) {
          assert.ok(error instanceof FormatError, String(error));
        }
      },
    ),
    { numRuns: 3000 },
  );
});

test('the changes of a part round-trip, also within its record, and every truncation is detected', async () => {
  await fc.assert(
    fc.property(changes, listOf(fc.nat()), (original, groupIds) => {
      const encoded = encodeChanges(original);
      assert.deepEqual(decodeChanges(encoded), original);
      assert.deepEqual(decodePartRecord(encodePartRecord({ groupIds }, encoded)), {
        groupIds,
        changes: encoded,
      });
      for (let length = 0; length < encoded.length; length++)
        assert.throws(() => decodeChanges(encoded.subarray(0, length)), FormatError);
    }),
  );
});

test('the units of a pipeline round-trip, and must cover its commands', async () => {
  await fc.assert(
    fc.property(fc.array(fc.integer({ min: 1, max: 200 }), { minLength: 1, maxLength: 4 }), (unitSizes) => {
      const encoded = encodePayload(pipelineOf(unitSizes));
      const decoded = decodePayload('atomic', encoded);
      assert.deepEqual(decoded.kind === 'distTxn' && decoded.unitSizes, unitSizes);
      assert.deepEqual(encodePayload(decoded), encoded);
      assert.throws(() => decodePayload('atomic', encoded.slice(0, -1)), FormatError);
    }),
  );
});
