/** Tests that the head of a record, which the value log keeps in the tree, is all that a key scan needs. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { expiryKey, internalKey, metaKey, nodeKey, recordKey } from '../../src/slot/model/key-encoding.js';
import { PAGE_AREA } from '../../src/slot/model/page-keys.js';
import type { KeyRecord } from '../../src/slot/model/txn.js';
import {
  type Body,
  createGeneration,
  inlinePairs,
  type LongString,
} from '../../src/slot/model/value-body.js';
import { expiryOf } from '../../src/slot/state/pool/cached-record.js';
import { decodeRecord, decodeRecordHead, encodeRecord } from '../../src/slot/state/record-codec.js';
import { ROW_LAYOUT } from '../../src/slot/state/row-layout.js';
import { VALUE_START_BYTES } from '../../src/storage/values/options.js';
import { MODULE_KINDS } from '../../src/util/data-types.js';

const TIMES = [undefined, 1, 1_700_000_000_000, Number.MAX_SAFE_INTEGER];
const KEY = Buffer.from('key');
const RECORD_KEY = recordKey(1, { hash14: 0x3fff, hash32: 0 }, KEY);

const members = inlinePairs(['field'], ['v'.repeat(100)]);
const generation = createGeneration(7, 0, 5);
const long: LongString = { form: 'chunks', generation, bytes: 100_000, chunkBytes: 1000 };
const roots = [{ page: 1, height: 1, count: 1, nextPage: 2 }];
const pairs: Body = { form: 'pairs', members };
const paged: Body = { form: 'paged', generation, roots, fieldExpiry: undefined };

function* allRecords(expireAtMs: number | undefined): Iterable<KeyRecord> {
  // A string that starts with 2 or 3 looks like the body of a hash with field expiries.
  for (const value of [Buffer.alloc(0), Buffer.alloc(100, 2), Buffer.alloc(100, 3), long])
    yield { kind: 'string', value, expireAtMs };
  for (const kind of ['hash', 'set', 'zset'] as const) yield { kind, body: pairs, expireAtMs };
  yield { kind: 'list', body: { form: 'items', list: { items: ['item'], bytes: 4 } }, expireAtMs };
  for (const kind of ['hash', 'set', 'zset', 'list'] as const) yield { kind, body: paged, expireAtMs };
  for (const kind of ['stream', ...MODULE_KINDS] as const)
    for (const body of [pairs, paged]) yield { kind, head: 'hd', body, expireAtMs };
  for (const kind of MODULE_KINDS)
    for (const bytes of ['bytes', long]) yield { kind, head: 'hdr', bytes, expireAtMs };
  for (const firstMs of [1, Number.MAX_SAFE_INTEGER])
    for (const lastMs of TIMES) {
      const fieldExpiry = { firstMs, lastMs };
      const inline: Body = { form: 'expiring', members, expiries: members, byExpiry: members, fieldExpiry };
      yield { kind: 'hash', body: inline, expireAtMs };
      yield { kind: 'hash', body: { form: 'paged', generation, roots, fieldExpiry }, expireAtMs };
    }
}

test('the head of every kind of record has the same type and expiry as the whole record', () => {
  for (const record of TIMES.flatMap((expireAtMs) => [...allRecords(expireAtMs)])) {
    const bytes = encodeRecord(record);
    const decoded = decodeRecord(bytes);
    const expected = { kind: decoded.kind, expireAtMs: expiryOf(decoded) };
    const headBytes = ROW_LAYOUT.headBytes(RECORD_KEY, bytes.subarray(0, VALUE_START_BYTES));
    assert.ok(headBytes <= 28);
    assert.deepEqual(decodeRecordHead(bytes.subarray(0, headBytes)), expected, JSON.stringify(record));
    assert.deepEqual(decodeRecordHead(bytes), expected, JSON.stringify(record));
  }
});

test('only records and pages may be stored in the value log', () => {
  const pageKey = recordKey(256, { hash14: PAGE_AREA + 0x3fff, hash32: 0 }, KEY);
  assert.ok(ROW_LAYOUT.isSeparable(RECORD_KEY) && ROW_LAYOUT.isSeparable(pageKey));
  assert.equal(ROW_LAYOUT.headBytes(pageKey, Buffer.alloc(100, 1)), 0);
  for (const key of [expiryKey(1, 5, KEY), internalKey(1, 'lock'), metaKey(1), nodeKey('state', 1)])
    assert.equal(ROW_LAYOUT.isSeparable(key), false, key.toString('hex'));
});
