/**
 * Encoders for LevelDB's file formats. They generate a database of many single-key table files for
 * `storage/engine/level-process.ts`, for which LevelDB itself would need one synced compaction per table. The
 * log encoder is also used to rewrite a MANIFEST. This file does no I/O; see `storage/engine/level-format.ts`
 * for the formats.
 */
import { ByteWriter, u32 } from '../../util/bytes.js';
import {
  type BlockHandle,
  FIRST,
  FOOTER_BYTES,
  FULL,
  HEADER_BYTES,
  type IndexEntry,
  LAST,
  LOG_BLOCK_BYTES,
  MAGIC,
  MIDDLE,
  maskedCrc32c,
} from './level-format.js';

/** LevelDB's deepest level, whose tables are never compacted further. */
const LEVEL = 6;
export const COMPARATOR = 'leveldb.BytewiseComparator';
const MANIFEST = 'MANIFEST-000001';
const FIRST_TABLE = 2;
/**
 * An internal key ends in eight bytes that encode its type and sequence number. These bytes mean a put with
 * sequence number 1.
 */
const INTERNAL_KEY_SUFFIX = Buffer.from([1, 1, 0, 0, 0, 0, 0, 0]);
const EMPTY_BUFFER = Buffer.alloc(0);

type Row = readonly [key: Buffer, value: Buffer];

/**
 * Yields the name and contents of each file of a database that has one table per key. `keys` must be sorted.
 */
export function* encodeLevelDatabase(
  keys: readonly Buffer[],
): Iterable<readonly [name: string, content: Buffer]> {
  const edit = new ByteWriter(LOG_BLOCK_BYTES);
  edit.varint(1).text(COMPARATOR);
  edit.varint(2).varint(0);
  edit.varint(3).varint(FIRST_TABLE + keys.length);
  edit.varint(4).varint(1);
  for (const [i, key] of keys.entries()) {
    const internalKey = Buffer.concat([key, INTERNAL_KEY_SUFFIX]);
    const table = encodeTable(internalKey);
    const number = FIRST_TABLE + i;
    edit.varint(7).varint(LEVEL).varint(number).varint(table.length).bytes(internalKey).bytes(internalKey);
    yield [`${`${number}`.padStart(6, '0')}.ldb`, table];
  }
  yield [MANIFEST, encodeLevelLog(edit.finish())];
  yield ['CURRENT', Buffer.from(`${MANIFEST}\n`)];
}

/** Encodes a table file with a single key and an empty value. */
function encodeTable(internalKey: Buffer): Buffer {
  const out = new ByteWriter();
  const data = addBlock(out, [[internalKey, EMPTY_BUFFER]]);
  return finishTable(out, [[internalKey, data]]);
}

/** Appends a new index to a table file, so that only the given data blocks remain in use. It has no Bloom filter. */
export function reindexTable(table: Buffer, blocks: readonly IndexEntry[]): Buffer {
  const rows = blocks.map(({ key, handle }): Row => [Buffer.from(key, 'latin1'), encodeHandle(handle)]);
  return finishTable(new ByteWriter().raw(table), rows);
}

function encodeHandle({ offset, size }: BlockHandle): Buffer {
  return new ByteWriter(8).varint(offset).varint(size).finish();
}

function finishTable(out: ByteWriter, indexRows: readonly Row[]): Buffer {
  const metaIndex = addBlock(out, []);
  const index = addBlock(out, indexRows);
  const footer = Buffer.alloc(FOOTER_BYTES);
  Buffer.concat([metaIndex, index]).copy(footer);
  MAGIC.copy(footer, FOOTER_BYTES - MAGIC.length);
  return out.raw(footer).finish();
}

/** Appends a block, and returns its encoded block handle (offset and size). */
function addBlock(out: ByteWriter, rows: readonly Row[]): Buffer {
  const block = new ByteWriter();
  for (const [key, value] of rows)
    block.varint(0).varint(key.length).varint(value.length).raw(key).raw(value);
  // The restart array: a single restart point at offset 0, followed by the count.
  const content = block.raw(littleEndian(0)).raw(littleEndian(1)).finish();
  const handle = encodeHandle({ offset: out.length, size: content.length });
  const checksummedBytes = Buffer.concat([content, Buffer.from([0])]);
  out.raw(checksummedBytes).raw(littleEndian(maskedCrc32c(checksummedBytes)));
  return handle;
}

/** Encodes a log file that holds one record, split into one fragment per block. */
export function encodeLevelLog(record: Buffer): Buffer {
  const out = new ByteWriter();
  const fragmentBytes = LOG_BLOCK_BYTES - HEADER_BYTES;
  for (let at = 0; at < record.length; at += fragmentBytes) {
    const fragment = record.subarray(at, at + fragmentBytes);
    const [firstType, laterType] = at + fragmentBytes >= record.length ? [FULL, LAST] : [FIRST, MIDDLE];
    const checksummedBytes = Buffer.concat([Buffer.from([at === 0 ? firstType : laterType]), fragment]);
    out
      .raw(littleEndian(maskedCrc32c(checksummedBytes)))
      .raw(littleEndian(fragment.length).subarray(0, 2))
      .raw(checksummedBytes);
  }
  return out.finish();
}

function littleEndian(value: number): Buffer {
  return u32(value).reverse();
}
