/**
 * Tests the RDB reader without a Redis: arbitrary chunk boundaries, data from older and newer servers, and
 * corruption.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FileCheck } from '../../src/import-export/import/file-check.js';
import { type RdbItem, RdbReader } from '../../src/rdb/file-reader.js';
import {
  encodeFileHeader,
  encodeKey,
  encodeLibrary,
  encodeSelectDatabase,
} from '../../src/rdb/file-writer.js';
import { writeLength, writeString } from '../../src/rdb/strings.js';
import { writeValue } from '../../src/rdb/write-value.js';
import { ByteWriter } from '../../src/util/bytes.js';
import { ARRAY_VALUE, MODULE_VALUE } from '../rdb/corpus.js';
import { rdbFile, readRdbFile } from '../rdb/files.js';
import { encodeLegacyValue } from '../rdb/old-layouts.js';

const buffers = (...texts: readonly string[]): Buffer[] => texts.map((text) => Buffer.from(text));

/**
 * Describes an item as text. Collections are listed by element, because their division into parts depends on
 * the chunk boundaries.
 */
function describeItem(item: RdbItem): readonly string[] {
  if (item.kind === 'part' && item.part.kind === 'set') return item.part.elements.map(String);
  const text = JSON.stringify(item, (_, value: unknown) => {
    if (typeof value === 'bigint') return String(value);
    const bytes = value as { readonly type?: string; readonly data?: number[] } | null;
    return bytes?.type === 'Buffer' ? Buffer.from(bytes.data!).toString('latin1') : value;
  });
  return [text];
}

const read = (file: Buffer, chunkBytes: number): string[] =>
  readRdbFile(file, chunkBytes).flatMap(describeItem);

const fileOf = (...items: readonly Buffer[]) => rdbFile(encodeFileHeader({ 'redis-ver': '7.2.0' }), ...items);

function key(name: string, value: Buffer, expireAtMs?: number): Buffer {
  return Buffer.concat(encodeKey(Buffer.from(name), expireAtMs, value));
}

const set = Buffer.concat([...writeValue({ kind: 'set', count: 3, elements: buffers('a', 'b', 'c') })]);
const text = Buffer.concat([...writeValue({ kind: 'string', bytes: Buffer.alloc(1000, 'long ') })]);

test('a file is read identically regardless of its chunk boundaries', async () => {
  const stream = writeValue({
    kind: 'stream',
    entries: [{ id: 5n << 64n, fieldsAndValues: buffers('field', 'value') }],
    metadata: { count: 1, lastId: 5n << 64n, counters: undefined, groups: [] },
  });
  const file = await fileOf(
    encodeLibrary(Buffer.from('#!lua name=one')),
    encodeSelectDatabase(3),
    key('expires', text, 1234567890123),
    key('members', set),
    key('entries', Buffer.concat([...stream])),
  );
  const unchunked = read(file, file.length);
  assert.match(unchunked[1]!, /"library".*name=one/);
  assert.match(unchunked[3]!, /"key":"expires","expireAtMs":1234567890123/);
  assert.deepEqual(unchunked.slice(7, 10), ['a', 'b', 'c']);
  assert.match(unchunked.join(), /"field","value"/);
  for (const chunkBytes of [1, 7, 64, 999]) assert.deepEqual(read(file, chunkBytes), unchunked);
});

test('auxiliary data from older and newer servers is skipped', async () => {
  const lru = Buffer.of(248, 5);
  const lfu = Buffer.of(249, 200);
  const seconds = Buffer.of(253, 0, 0, 0, 0x40);
  const hashSlot = Buffer.of(244, 1, 2, 3);
  const moduleData = new ByteWriter().u8(247).u8(0x81).u64(0).u8(2).u8(1).u8(5);
  writeString(moduleData, Buffer.from('its data'));
  const file = await fileOf(
    Buffer.of(251, 1, 0),
    hashSlot,
    moduleData.u8(0).finish(),
    Buffer.concat([seconds, lru, lfu]),
    key('packed', encodeLegacyValue(13, buffers('field', 'value', 'number', '12345'))),
  );
  const items = read(file, 3).join('\n');
  assert.match(items, /"module":"AAAAAAAAA"/);
  assert.match(items, /"key":"packed","expireAtMs":1073741824000/);
  assert.match(items, /"field".*"value".*"number".*"12345"/);
});

test('field expiries in the format of the Redis 7.4 release candidates are read', async () => {
  const hash = new ByteWriter().u8(22);
  writeLength(hash, 1);
  writeLength(hash, 1_700_000_000);
  for (const word of buffers('f', 'v')) writeString(hash, word);
  const items = read(await fileOf(key('h', hash.finish())), 10_000).join('\n');
  assert.match(items, /"key":"f","value":"v","expireAtMs":1700000000/);
});

test('a flipped bit is detected no later than at the checksum', async () => {
  const file = await fileOf(encodeSelectDatabase(0), key('k', text));
  const corrupt = Buffer.from(file);
  corrupt[file.length - 100]! ^= 1;
  assert.throws(() => read(corrupt, 100), /checksum mismatch/);
  assert.throws(() => read(Buffer.from('no RDB at all, but long enough'), 100), /the RDB header is missing/);
  assert.doesNotMatch(read(file.subarray(0, -20), 100).join(), /"end"/);
});

test('everything that would stop the import of a file is reported before it starts, with keys and reasons', async () => {
  const check = (skipsModules: boolean): FileCheck =>
    new FileCheck({
      tableOf: (number) => (number === 0 ? 'shop' : undefined),
      skipsModules,
      argBytesMax: 999,
    });
  const file = await fileOf(
    encodeSelectDatabase(0),
    key('json', MODULE_VALUE),
    key('array', ARRAY_VALUE),
    key('long', text),
    key('members', set),
    encodeSelectDatabase(1),
    key('elsewhere', MODULE_VALUE),
  );
  const runCheck = (into: FileCheck): FileCheck => {
    const reader = new RdbReader();
    reader.feed(file);
    for (let item = reader.next(); item !== undefined; item = reader.next()) into.checkItem(item);
    return into;
  };
  const strict = runCheck(check(false));
  assert.deepEqual([strict.keys, ...strict.tables], [2, 'shop']);
  assert.throws(
    () => strict.throwIfFailed('dump.rdb'),
    /\(nothing was written\): key "json" is a value of module \w+, .*; key "array" is an array, .*; key "long" contains an element larger than the target's limit of 999 bytes$/,
  );
  assert.throws(
    () => runCheck(check(true)).throwIfFailed('dump.rdb'),
    /\(nothing was written\): key "long" contains/,
  );
});
