/**
 * A LevelDB database of many tables with one key each, as bytes: what LevelDB itself would need a synced compaction a table for. Pure; the
 * layouts are LevelDB's (level-format.ts).
 */
import { ByteWriter, u32 } from '../../util/bytes.js';
import {
  checksumOf,
  FIRST,
  FOOTER_BYTES,
  FULL,
  HEADER_BYTES,
  LAST,
  LOG_BLOCK_BYTES,
  MAGIC,
  MIDDLE,
} from './level-format.js';

/** The last one: nothing is ever compacted out of it. */
const LEVEL = 6;
export const COMPARATOR = 'leveldb.BytewiseComparator';
const MANIFEST = 'MANIFEST-000001';
const FIRST_TABLE = 2;
/** An internal key ends in its write's number and kind, eight bytes: write 1, which put something. */
const FIRST_PUT = Buffer.from([1, 1, 0, 0, 0, 0, 0, 0]);
const NOTHING = Buffer.alloc(0);

/** Names and contents of a database's files. `keys` must be sorted. */
export function* levelFiles(keys: readonly Buffer[]): Iterable<readonly [name: string, content: Buffer]> {
  const edit = new ByteWriter(LOG_BLOCK_BYTES);
  edit.varint(1).text(COMPARATOR);
  edit.varint(2).varint(0);
  edit.varint(3).varint(FIRST_TABLE + keys.length);
  edit.varint(4).varint(1);
  for (const [i, key] of keys.entries()) {
    const internalKey = Buffer.concat([key, FIRST_PUT]);
    const table = tableOf(internalKey);
    const number = FIRST_TABLE + i;
    edit.varint(7).varint(LEVEL).varint(number).varint(table.length).bytes(internalKey).bytes(internalKey);
    yield [`${`${number}`.padStart(6, '0')}.ldb`, table];
  }
  yield [MANIFEST, encodeLevelLog(edit.finish())];
  yield ['CURRENT', Buffer.from(`${MANIFEST}\n`)];
}

/** One key, and nothing for its value. */
function tableOf(internalKey: Buffer): Buffer {
  const out = new ByteWriter();
  const data = addBlock(out, [internalKey, NOTHING]);
  const metaIndex = addBlock(out);
  const index = addBlock(out, [internalKey, data]);
  const footer = Buffer.alloc(FOOTER_BYTES);
  Buffer.concat([metaIndex, index]).copy(footer);
  MAGIC.copy(footer, FOOTER_BYTES - MAGIC.length);
  return out.raw(footer).finish();
}

/** Answers where it lies, as other blocks say it. */
function addBlock(out: ByteWriter, row?: readonly [key: Buffer, value: Buffer]): Buffer {
  const block = new ByteWriter();
  if (row !== undefined) {
    const [key, value] = row;
    block.varint(0).varint(key.length).varint(value.length).raw(key).raw(value);
  }
  // The rows that share nothing with the one before: the first, at 0.
  const content = block.raw(littleEndian(0)).raw(littleEndian(1)).finish();
  const handle = new ByteWriter(8).varint(out.length).varint(content.length).finish();
  const typed = Buffer.concat([content, Buffer.from([0])]);
  out.raw(typed).raw(littleEndian(checksumOf(typed)));
  return handle;
}

/** Encodes a log file that holds one record, with one piece of it in each block. */
export function encodeLevelLog(record: Buffer): Buffer {
  const out = new ByteWriter();
  const pieceBytes = LOG_BLOCK_BYTES - HEADER_BYTES;
  for (let at = 0; at < record.length; at += pieceBytes) {
    const piece = record.subarray(at, at + pieceBytes);
    const [firstType, laterType] = at + pieceBytes >= record.length ? [FULL, LAST] : [FIRST, MIDDLE];
    const typed = Buffer.concat([Buffer.from([at === 0 ? firstType : laterType]), piece]);
    out
      .raw(littleEndian(checksumOf(typed)))
      .raw(littleEndian(piece.length).subarray(0, 2))
      .raw(typed);
  }
  return out.finish();
}

function littleEndian(value: number): Buffer {
  return u32(value).reverse();
}
