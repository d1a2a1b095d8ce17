/**
 * Strings: the handles of value-handles.ts, over a Buffer in the key's record or over pages.
 *
 * A string longer than `stringBytesMax` lies in pages of one size, numbered by their offset: so a byte is found without a
 * tree, and a change writes the pages that it touches. A whole string is replaced by `Txn.put`, without a handle. A string that
 * outgrows the bound moves to pages, and stays there. Pages of zeros are written like others: a missing page is damage.
 */

import type { StringRecord } from '../../model/txn.js';
import type { Generation, LongString } from '../../model/value-body.js';
import type { EditableText, Text } from '../../model/value-handles.js';
import { bytesOf, closed, openList } from '../../tree/byte-list.js';
import type { PageNumber, TreePage } from '../../tree/tree.js';
import type { PageOfGeneration } from '../pool/page-pool.js';
import type { EditHost, ReadHost } from './handle-deps.js';
import type { PageHandle, PageReader } from './paged-collections.js';

const EMPTY = Buffer.alloc(0);

export function readText(host: ReadHost, key: Buffer): Text {
  const value = stringAt(host, key)?.value ?? EMPTY;
  return Buffer.isBuffer(value) ? new ShortText(value) : new LongText(host, value);
}

export function editText(host: EditHost, key: Buffer): EditableText {
  return new TextHandle(host, key);
}

/** Writes a string that is too long for its record to pages of a new generation. */
export function inPages(host: PageHandle, key: Buffer, bytes: Buffer): StringRecord['value'] {
  return overwritten(host, noBytes(host, key), 0, bytes);
}

/** Copies a string to a generation of its own. */
export function copyString(host: PageHandle, record: StringRecord, to: Buffer): StringRecord {
  const from = record.value;
  if (Buffer.isBuffer(from)) return record;
  const generation = host.newGeneration(to);
  const pages = pagesBetween(from, 0, from.bytes);
  prefetch(host, from.generation, pages);
  // Pages never change, so two generations may share their content.
  for (const page of pages)
    host.writePage({ generation, page }, host.readPage({ generation: from.generation, page }), 1);
  return { ...record, value: { ...from, generation } };
}

/** All pages of the long strings among these keys. */
export function pagesOfTexts(host: ReadHost, keys: readonly Buffer[]): PageOfGeneration[] {
  return keys.flatMap((key) => {
    const record = host.get(key);
    if (record?.kind !== 'string' || Buffer.isBuffer(record.value)) return [];
    const { generation } = record.value;
    if (host.holdsAll(generation)) return [];
    return pagesBetween(record.value, 0, record.value.bytes).map((page) => ({ generation, page }));
  });
}

function stringAt(host: ReadHost, key: Buffer): StringRecord | undefined {
  const record = host.get(key);
  // Handlers check the kind first. If one doesn't, that fails the command and not the process.
  if (record !== undefined && record.kind !== 'string')
    throw new Error(`a door to a string opened on a ${record.kind}`);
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
    private readonly host: PageReader,
    private readonly value: LongString,
  ) {}

  get length(): number {
    return this.value.bytes;
  }

  slice(from: number, to: number): Buffer {
    if (from >= to) return EMPTY;
    const { host, value } = this;
    const pages = pagesBetween(value, from, to);
    prefetch(host, value.generation, pages);
    const start = (pages[0]! - 1) * value.chunkBytes;
    const chunks = pages.map((page) => chunkAt(host, value.generation, page));
    if (chunks.length === 1) return chunks[0]!.subarray(from - start, to - start);
    chunks[0] = chunks[0]!.subarray(from - start);
    return Buffer.concat(chunks, to - from);
  }
}

class TextHandle implements EditableText {
  constructor(
    private readonly host: EditHost,
    private readonly key: Buffer,
  ) {}

  get length(): number {
    return readText(this.host, this.key).length;
  }

  slice(from: number, to: number): Buffer {
    return readText(this.host, this.key).slice(from, to);
  }

  write(at: number, bytes: Buffer): void {
    const { host, key } = this;
    const record = stringAt(host, key);
    const value = changed(host, key, record?.value ?? EMPTY, at, bytes);
    host.put(key, { kind: 'string', value, expireAtMs: record?.expireAtMs });
  }
}

function changed(
  host: PageHandle,
  key: Buffer,
  old: Buffer | LongString,
  at: number,
  bytes: Buffer,
): Buffer | LongString {
  if (!Buffer.isBuffer(old)) return overwritten(host, old, at, bytes);
  const length = Math.max(old.length, at + bytes.length);
  if (length > host.limits.stringBytesMax) {
    return overwritten(host, overwritten(host, noBytes(host, key), 0, old), at, bytes);
  }
  const value = Buffer.alloc(length);
  old.copy(value);
  bytes.copy(value, at);
  return value;
}

function noBytes(host: PageHandle, key: Buffer): LongString {
  return {
    form: 'chunks',
    generation: host.newGeneration(key),
    bytes: 0,
    chunkBytes: host.limits.chunkBytes,
  };
}

/** The string with `bytes` at `at`, and zeros between its end and them. */
function overwritten(host: PageHandle, old: LongString, at: number, bytes: Buffer): LongString {
  if (bytes.length === 0) return old;
  const { generation, chunkBytes } = old;
  const end = Math.max(old.bytes, at + bytes.length);
  const pages = pagesBetween(old, Math.min(at, old.bytes), at + bytes.length);
  const newFrom = pageCount(old) + 1;
  const isKept = (page: PageNumber): boolean => {
    const start = (page - 1) * chunkBytes;
    return page < newFrom && !(at <= start && start + chunkBytes <= at + bytes.length);
  };
  prefetch(host, generation, pages.filter(isKept));
  for (const page of pages) {
    const start = (page - 1) * chunkBytes;
    // The page gets memory of its own, so that it doesn't keep the request's memory alive.
    const chunk = Buffer.alloc(Math.min(chunkBytes, end - start));
    if (isKept(page)) chunkAt(host, generation, page).copy(chunk);
    bytes.copy(chunk, Math.max(0, at - start), Math.max(0, start - at));
    host.writePage({ generation, page }, pageOf(chunk), newFrom);
  }
  return { ...old, bytes: end };
}

/** A page of a long string in the form that the pool and the engine use. */
function pageOf(chunk: Buffer): TreePage {
  return { kind: 'leaf', width: 1, strings: closed(openList(chunk, [chunk.length])) };
}

function chunkAt(host: PageReader, generation: Generation, page: PageNumber): Buffer {
  const content = host.readPage({ generation, page });
  if (content.kind !== 'leaf') throw new Error(`page ${page} is no piece of a string`);
  return bytesOf(content.strings);
}

function prefetch(host: PageReader, generation: Generation, pages: readonly PageNumber[]): void {
  if (pages.length > 0 && !host.holdsAll(generation)) host.prefetchPages(generation, pages);
}

function pageCount({ bytes, chunkBytes }: LongString): number {
  return Math.ceil(bytes / chunkBytes);
}

/** The pages of the bytes from `from` to before `to`, also those that don't exist yet. */
function pagesBetween({ chunkBytes }: LongString, from: number, to: number): PageNumber[] {
  const first = Math.floor(from / chunkBytes) + 1;
  const last = Math.ceil(to / chunkBytes);
  return Array.from({ length: Math.max(0, last - first + 1) }, (_, i) => first + i);
}
