/**
 * The handles (`slot/model/value-handles.ts`) for string values, which are stored either as a Buffer in the
 * key's record or in pages.
 *
 * A *handle* is the accessor through which a command reads or edits part of a value. The pages (also called
 * chunks) of one string are stored under its *generation*, an id that is never reused after the key is
 * deleted or overwritten.
 *
 * A string longer than `stringBytesMax` is stored in fixed-size pages that are numbered by offset. A byte can
 * therefore be found without a tree lookup, and a change rewrites only the pages that it touches. A string
 * that outgrows the limit moves to pages and stays there. All-zero pages are stored like any other, so a
 * missing page indicates corruption.
 *
 * Replacing an entire string needs no handle; use `Txn.put`.
 */

import type { StringRecord } from '../../model/txn.js';
import type { Generation, LongString } from '../../model/value-body.js';
import type { EditableText, Text } from '../../model/value-handles.js';
import { concatenatedBytes, packList, unpackedListOf } from '../../tree/byte-list.js';
import type { PageNumber, TreePage } from '../../tree/tree.js';
import type { PageId } from '../pool/page-pool.js';
import type { EditHandleDeps, ReadHandleDeps } from './handle-deps.js';
import type { PageReader, PageWriter } from './paged-collections.js';

const EMPTY = Buffer.alloc(0);

export function readText(deps: ReadHandleDeps, key: Buffer): Text {
  const value = stringAt(deps, key)?.value ?? EMPTY;
  return Buffer.isBuffer(value) ? new ShortText(value) : new LongText(deps, value);
}

export function editText(deps: EditHandleDeps, key: Buffer): EditableText {
  return new TextHandle(deps, key);
}

/** Writes a string that is too long for its record to the pages of a new generation. */
export function writeLongString(deps: PageWriter, key: Buffer, bytes: Buffer): StringRecord['value'] {
  return writeToPages(deps, emptyLongString(deps, key), 0, bytes);
}

/** Copies a string to a new generation. */
export function copyString(deps: PageWriter, record: StringRecord, to: Buffer): StringRecord {
  const from = record.value;
  if (Buffer.isBuffer(from)) return record;
  const generation = deps.newGeneration(to);
  const pages = pagesBetween(from, 0, from.bytes);
  prefetch(deps, from.generation, pages);
  // Pages are immutable, so two generations can share their contents.
  for (const page of pages)
    deps.writePage({ generation, page }, deps.readPage({ generation: from.generation, page }), 1);
  return { ...record, value: { ...from, generation } };
}

/** Returns the pages of the long strings at these keys, skipping strings that are fully cached. */
export function pagesOfLongStrings(deps: ReadHandleDeps, keys: readonly Buffer[]): PageId[] {
  return keys.flatMap((key) => {
    const record = deps.get(key);
    if (record?.kind !== 'string' || Buffer.isBuffer(record.value)) return [];
    const { generation } = record.value;
    if (deps.isFullyCached(generation)) return [];
    return pagesBetween(record.value, 0, record.value.bytes).map((page) => ({ generation, page }));
  });
}

function stringAt(deps: ReadHandleDeps, key: Buffer): StringRecord | undefined {
  const record = deps.get(key);
  // Handlers check the type first. If one does not, this error fails the command without crashing the
  // process.
  if (record !== undefined && record.kind !== 'string')
    throw new Error(`cannot open a string handle on a value of type ${record.kind}`);
  return record;
}

class ShortText implements Text {
  constructor(private readonly bytes: Buffer) {}

  get length(): number {
    return this.bytes.length;
  }

  slice(from: number, to: number): Buffer {
    return this.bytes.subarray(from, to);
  }
}

class LongText implements Text {
  constructor(
    private readonly deps: PageReader,
    private readonly value: LongString,
  ) {}

  get length(): number {
    return this.value.bytes;
  }

  slice(from: number, to: number): Buffer {
    if (from >= to) return EMPTY;
    const { deps, value } = this;
    const pages = pagesBetween(value, from, to);
    prefetch(deps, value.generation, pages);
    const start = (pages[0]! - 1) * value.chunkBytes;
    const chunks = pages.map((page) => chunkAt(deps, value.generation, page));
    if (chunks.length === 1) return chunks[0]!.subarray(from - start, to - start);
    chunks[0] = chunks[0]!.subarray(from - start);
    return Buffer.concat(chunks, to - from);
  }
}

class TextHandle implements EditableText {
  constructor(
    private readonly deps: EditHandleDeps,
    private readonly key: Buffer,
  ) {}

  get length(): number {
    return readText(this.deps, this.key).length;
  }

  slice(from: number, to: number): Buffer {
    return readText(this.deps, this.key).slice(from, to);
  }

  write(at: number, bytes: Buffer): void {
    const { deps, key } = this;
    const record = stringAt(deps, key);
    const value = applyWrite(deps, key, record?.value ?? EMPTY, at, bytes);
    deps.put(key, { kind: 'string', value, expireAtMs: record?.expireAtMs });
  }
}

function applyWrite(
  deps: PageWriter,
  key: Buffer,
  old: Buffer | LongString,
  at: number,
  bytes: Buffer,
): Buffer | LongString {
  if (!Buffer.isBuffer(old)) return writeToPages(deps, old, at, bytes);
  const length = Math.max(old.length, at + bytes.length);
  if (length > deps.limits.stringBytesMax) {
    return writeToPages(deps, writeToPages(deps, emptyLongString(deps, key), 0, old), at, bytes);
  }
  const value = Buffer.alloc(length);
  old.copy(value);
  bytes.copy(value, at);
  return value;
}

function emptyLongString(deps: PageWriter, key: Buffer): LongString {
  return {
    form: 'chunks',
    generation: deps.newGeneration(key),
    bytes: 0,
    chunkBytes: deps.limits.chunkBytes,
  };
}

/**
 * Writes `bytes` at offset `at` and returns the updated string. Any gap after the old end is filled with
 * zeros.
 *
 * Pages from `newFrom` on did not exist before. Only the old pages that are not completely overwritten have
 * to be loaded.
 */
function writeToPages(deps: PageWriter, old: LongString, at: number, bytes: Buffer): LongString {
  if (bytes.length === 0) return old;
  const { generation, chunkBytes } = old;
  const end = Math.max(old.bytes, at + bytes.length);
  const pages = pagesBetween(old, Math.min(at, old.bytes), at + bytes.length);
  const newFrom = pageCount(old) + 1;
  const keepsOldBytes = (page: PageNumber): boolean => {
    const start = (page - 1) * chunkBytes;
    return page < newFrom && !(at <= start && start + chunkBytes <= at + bytes.length);
  };
  prefetch(deps, generation, pages.filter(keepsOldBytes));
  for (const page of pages) {
    const start = (page - 1) * chunkBytes;
    // Allocate a separate buffer for the page, so that it does not keep the request's buffer alive.
    const chunk = Buffer.alloc(Math.min(chunkBytes, end - start));
    if (keepsOldBytes(page)) chunkAt(deps, generation, page).copy(chunk);
    bytes.copy(chunk, Math.max(0, at - start), Math.max(0, start - at));
    deps.writePage({ generation, page }, chunkToPage(chunk), newFrom);
  }
  return { ...old, bytes: end };
}

/** Wraps one chunk of a long string in the page format that the buffer pool and the engine use. */
function chunkToPage(chunk: Buffer): TreePage {
  return { kind: 'leaf', width: 1, strings: packList(unpackedListOf(chunk, [chunk.length])) };
}

function chunkAt(deps: PageReader, generation: Generation, page: PageNumber): Buffer {
  const content = deps.readPage({ generation, page });
  if (content.kind !== 'leaf') throw new Error(`page ${page} is not a leaf page of a string`);
  return concatenatedBytes(content.strings);
}

function prefetch(deps: PageReader, generation: Generation, pages: readonly PageNumber[]): void {
  if (pages.length > 0 && !deps.isFullyCached(generation)) deps.prefetchPages(generation, pages);
}

function pageCount({ bytes, chunkBytes }: LongString): number {
  return Math.ceil(bytes / chunkBytes);
}

/** Returns the page numbers that cover the bytes in [from, to), including pages that do not exist yet. */
function pagesBetween({ chunkBytes }: LongString, from: number, to: number): PageNumber[] {
  const first = Math.floor(from / chunkBytes) + 1;
  const last = Math.ceil(to / chunkBytes);
  return Array.from({ length: Math.max(0, last - first + 1) }, (_, i) => first + i);
}
