/**
 * Loads keys into a slot in their storage encoding, so that every type is copied exactly. A *piece* is a key's
 * record with some or all of its pages:
 *
 *   piece = u8 is last | bytes record | varint pages | per page: varint page | bytes content
 *
 * The pages get a new generation in the slot that receives them. Until its last piece arrives, a key holds a
 * *placeholder*: an empty string that owns that generation. Splits, merges, snapshots and garbage collection
 * therefore treat a partial value like any other, and nothing follows a reference to a missing page.
 *
 * Pieces may be repeated and reordered, except that the last one must be sent after the others were applied.
 */
import { keyWithoutState } from '../slot/model/key-encoding.js';
import { decodeList } from '../slot/model/list-codec.js';
import { pageKey } from '../slot/model/page-keys.js';
import type { KeyRecord } from '../slot/model/txn.js';
import type { Generation } from '../slot/model/value-body.js';
import { hasExpired } from '../slot/state/keyspace.js';
import { expiryOf, generationOf, nextExpiryOf } from '../slot/state/pool/cached-record.js';
import { decodeRecord, encodeRecord } from '../slot/state/record-codec.js';
import type { BaseView } from '../slot/state/view.js';
import { withLocalGeneration } from '../slot/state/write-set.js';
import type { WriteTxn } from '../slot/state/write-txn.js';
import { decodePage } from '../slot/tree/page.js';
import type { PageNumber } from '../slot/tree/tree.js';
import { ByteReader, ByteWriter } from '../util/bytes.js';

export type EncodedPage = readonly [page: PageNumber, content: Buffer];

interface Piece {
  readonly isLast: boolean;
  readonly record: KeyRecord;
  readonly pages: readonly EncodedPage[];
}

/** A read keeps its time while it waits for data, so what expires this soon may already have been removed. */
const EXPIRY_MARGIN_MS = 60_000;
const HEADER_BYTES_MAX = 12;

export function encodePiece(record: Buffer, pages: readonly EncodedPage[], isLast: boolean): Buffer {
  const pageBytes = pages.reduce((sum, [, content]) => sum + HEADER_BYTES_MAX + content.length, 0);
  const out = new ByteWriter(2 * HEADER_BYTES_MAX + record.length + pageBytes);
  out
    .u8(isLast ? 1 : 0)
    .bytes(record)
    .varint(pages.length);
  for (const [page, content] of pages) out.varint(page).bytes(content);
  return out.finish();
}

function decodePiece(bytes: Buffer): Piece {
  const input = new ByteReader(bytes);
  const isLast = input.u8() === 1;
  const record = decodeRecord(input.bytes());
  const pages = decodeList(input, (): EncodedPage => [input.varint(), input.bytes()]);
  input.end();
  return { isLast, record, pages };
}

/** Throws `FormatError` if this version cannot apply the piece. */
export function validatePiece(bytes: Buffer): void {
  for (const [, content] of decodePiece(bytes).pages) decodePage(content);
}

export function applyPiece(txn: WriteTxn, key: Buffer, bytes: Buffer): void {
  const { isLast, record, pages } = decodePiece(bytes);
  const stored = txn.get(key);
  if (stored !== undefined && !isPlaceholder(stored)) return;
  if (hasExpired(expiryOf(record), txn.nowMs)) return void txn.delete(key);
  if (generationOf(record) === undefined) return txn.put(key, record);
  const generation = generationOf(stored) ?? txn.newGeneration(key);
  txn.put(key, isLast ? withLocalGeneration(record, () => generation) : placeholder(generation));
  // A checkpoint may already contain any page of an existing generation.
  const newFrom = stored === undefined ? 0 : Number.POSITIVE_INFINITY;
  for (const [page, content] of pages) txn.writePage({ generation, page }, decodePage(content), newFrom);
}

/** Returns whether the slot holds the piece. A value that expiry may have changed counts as equal. */
export function holdsPiece(view: BaseView, key: Buffer, bytes: Buffer): boolean {
  const { record, pages } = decodePiece(bytes);
  if (hasExpired(nextExpiryOf(record), view.nowMs + EXPIRY_MARGIN_MS)) return true;
  const stored = view.get(key);
  if (stored === undefined) return false;
  const generation = generationOf(stored);
  const expected = withLocalGeneration(record, (original) => generation ?? original);
  if (!encodeRecord(stored).equals(encodeRecord(expected))) return false;
  if (generation === undefined) return true;
  const rows = view.rows(pages.map(([page]) => keyWithoutState(pageKey(0, generation, page))));
  return pages.every(([, content], at) => rows[at]?.equals(content));
}

function placeholder(generation: Generation): KeyRecord {
  return {
    kind: 'string',
    value: { form: 'chunks', generation, bytes: 0, chunkBytes: 1 },
    expireAtMs: undefined,
  };
}

/** No other paged string is empty, because a string never shrinks. */
function isPlaceholder(record: KeyRecord): boolean {
  return record.kind === 'string' && !Buffer.isBuffer(record.value) && record.value.bytes === 0;
}
