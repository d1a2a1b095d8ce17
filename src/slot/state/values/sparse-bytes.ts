/**
 * The handles to a value made of a head and a byte array (value-handles.ts): filters and sketches, of which a command changes a few bytes here and
 * there.
 *
 * A short array lies in the key's record. A longer one lies in pages of one size, numbered by their offset: so a bit is read and set without
 * a tree. A page that was never written is not stored (sparse-pages.ts): a filter for a billion elements is made at once.
 */
import { packed, unpacked } from '../../../util/bytes.js';
import type { ModuleKind } from '../../../util/module-kinds.js';
import type { BytesRecord } from '../../model/txn.js';
import type { Generation, LongString } from '../../model/value-body.js';
import type { EditableSparseBytes, SparseBytes } from '../../model/value-handles.js';
import { byteAt, contentOf } from '../../tree/byte-list.js';
import type { LeafPage } from '../../tree/page.js';
import { type PageNumber, READ_AHEAD_PAGES_MAX } from '../../tree/tree.js';
import { ChangedPage, copyOf } from '../pool/changed-page.js';
import type { EditHost, ReadHost } from './handle-deps.js';
import type { PageHandle, PageReader } from './paged-collections.js';
import { FIRST_SPARSE_PAGE, ZEROS } from './sparse-pages.js';

/** A `newFrom` above all page numbers: no page of an existing value may be written ahead of its record. */
const NONE_NEW: PageNumber = 0xffffffff;

export function readSparseBytes(host: ReadHost, key: Buffer, kind: ModuleKind): SparseBytes {
  return new Reader(host, recordAt(host, key, kind));
}

export function editSparseBytes(host: EditHost, key: Buffer, kind: ModuleKind): EditableSparseBytes {
  return new Editor(host, key, kind, recordAt(host, key, kind));
}

/** The same bytes under a generation of their own. */
export function copyBytes(host: PageHandle, record: BytesRecord, to: Buffer): BytesRecord {
  const { bytes: from } = record;
  if (typeof from === 'string') return record;
  const generation = beginRun(host, to);
  for (const pages of groupsOf(from, 0, from.bytes)) {
    host.willRead(pages.length);
    prefetchPages(host, from.generation, pages);
    for (const page of pages) {
      const content = pageAt(host, from, page);
      if (content !== ZEROS) host.writePage({ generation, page }, copyOf(content), 1);
    }
  }
  return { ...record, bytes: { ...from, generation } };
}

function recordAt(host: ReadHost, key: Buffer, kind: ModuleKind): BytesRecord | undefined {
  const record = host.get(key);
  if (record === undefined) return undefined;
  // Handlers check the kind first. If one doesn't, that fails the command and not the process.
  if (record.kind !== kind || !('bytes' in record))
    throw new Error(`a handle to a ${kind} opened on a ${record.kind}`);
  return record;
}

class Reader implements SparseBytes {
  /** The page that was read last. A byte is mostly read before it is set, and small filters of a chain share a page. */
  protected lastNumber: PageNumber | undefined;
  private lastPage = ZEROS;

  constructor(
    protected readonly host: PageReader,
    protected readonly record: BytesRecord | undefined,
  ) {}

  get head(): Buffer | undefined {
    return this.record && unpacked(this.record.head);
  }

  get length(): number {
    const bytes = this.record?.bytes ?? '';
    return typeof bytes === 'string' ? bytes.length : bytes.bytes;
  }

  get isLoaded(): boolean {
    const bytes = this.record?.bytes ?? '';
    return typeof bytes === 'string' || this.host.holdsAll(bytes.generation);
  }

  prefetch(places: readonly number[]): void {
    const bytes = this.record?.bytes ?? '';
    if (typeof bytes === 'string' || this.isLoaded) return;
    const pages = new Set(places.map((place) => numberAt(bytes, place)));
    this.host.prefetchPages(bytes.generation, [...pages]);
  }

  at(place: number): number {
    const bytes = this.record?.bytes ?? '';
    if (typeof bytes === 'string') return bytes.charCodeAt(place) | 0;
    return byteAt(this.page(bytes, numberAt(bytes, place)).strings, place % bytes.chunkBytes);
  }

  protected page(bytes: LongString, number: PageNumber): LeafPage {
    if (number !== this.lastNumber) {
      this.lastPage = pageAt(this.host, bytes, number);
      this.lastNumber = number;
    }
    return this.lastPage;
  }

  slice(from: number, to: number): Buffer {
    const out = Buffer.alloc(Math.max(0, to - from));
    const bytes = this.record?.bytes ?? '';
    if (typeof bytes === 'string') {
      out.write(bytes.slice(from, to), 'latin1');
      return out;
    }
    for (const pages of groupsOf(bytes, from, Math.min(to, bytes.bytes))) {
      this.host.willRead(pages.length);
      prefetchPages(this.host, bytes.generation, pages);
      for (const page of pages) {
        const start = (page - FIRST_SPARSE_PAGE) * bytes.chunkBytes;
        const content = contentOf(pageAt(this.host, bytes, page).strings);
        const part = content.slice(Math.max(0, from - start), to - start);
        if (typeof part === 'string') out.write(part, Math.max(0, start - from), 'latin1');
        else part.copy(out, Math.max(0, start - from));
      }
    }
    return out;
  }
}

class Editor extends Reader implements EditableSparseBytes {
  /** Pages that are changed, by their index in the array, until they are saved. */
  private readonly pieces = new Map<number, ChangedPage>();
  private readonly pieceBytes: number;

  constructor(
    protected override readonly host: EditHost,
    private readonly key: Buffer,
    private readonly kind: ModuleKind,
    record: BytesRecord | undefined,
  ) {
    super(host, record);
    const bytes = record?.bytes ?? '';
    this.pieceBytes = typeof bytes === 'string' ? host.limits.pageBytesTarget : bytes.chunkBytes;
  }

  override at(place: number): number {
    const { pieces, pieceBytes } = this;
    if (pieces.size === 0) return super.at(place);
    return pieces.get(Math.floor(place / pieceBytes))?.at(place % pieceBytes) ?? super.at(place);
  }

  override slice(from: number, to: number): Buffer {
    const out = super.slice(from, to);
    for (const [number, piece] of this.pieces) piece.copy(out, number * this.pieceBytes - from);
    return out;
  }

  set(place: number, byte: number): void {
    this.pieceAt(Math.floor(place / this.pieceBytes)).set(place % this.pieceBytes, byte);
  }

  write(place: number, bytes: Buffer): void {
    const { pieceBytes } = this;
    for (let from = 0; from < bytes.length; ) {
      const at = (place + from) % pieceBytes;
      const part = bytes.subarray(from, from + pieceBytes - at);
      const number = Math.floor((place + from) / pieceBytes);
      const start = place + from;
      from += part.length;
      // Writing zeros over zeros would only create needless pages.
      const isSame = isZeros(part) && isZeros(this.slice(start, start + part.length));
      if (!isSame) this.pieceAt(number).write(at, part);
    }
  }

  save(head: Buffer, length = this.length): void {
    const { host, key, kind, record } = this;
    const bytes = this.saved(length);
    host.put(key, { kind, head: packed(head), bytes, expireAtMs: record?.expireAtMs });
    this.pieces.clear();
    this.lastNumber = undefined;
  }

  private pieceAt(number: number): ChangedPage {
    let piece = this.pieces.get(number);
    if (piece === undefined) {
      piece = new ChangedPage(this.pageBefore(number), this.pieceBytes);
      this.pieces.set(number, piece);
    }
    return piece;
  }

  private pageBefore(number: number): LeafPage | string {
    const bytes = this.record?.bytes ?? '';
    const from = number * this.pieceBytes;
    if (typeof bytes === 'string') return bytes.slice(from, from + this.pieceBytes);
    return from < bytes.bytes ? this.page(bytes, FIRST_SPARSE_PAGE + number) : ZEROS;
  }

  private saved(length: number): string | LongString {
    const { host, pieces, pieceBytes } = this;
    const before = this.record?.bytes ?? '';
    if (typeof before === 'string' && length <= host.limits.inlineBytesMax)
      return pieces.size === 0 && length === before.length ? before : packed(this.slice(0, length));
    const isNew = typeof before === 'string';
    // The bytes that lay in the record move to pages, too.
    if (isNew) for (let at = 0; at < before.length; at += pieceBytes) this.pieceAt(at / pieceBytes);
    const generation = isNew ? beginRun(host, this.key) : before.generation;
    for (const [number, piece] of pieces) {
      const page = FIRST_SPARSE_PAGE + number;
      host.writePage({ generation, page }, piece, isNew ? 1 : NONE_NEW);
    }
    return { form: 'chunks', generation, bytes: length, chunkBytes: pieceBytes };
  }
}

/** Begins a generation by writing its first page, even if empty: so the pool knows the generation from its start, and that it holds all its pages. */
function beginRun(host: PageHandle, key: Buffer): Generation {
  const generation = host.newGeneration(key);
  host.writePage({ generation, page: FIRST_SPARSE_PAGE }, ZEROS, 1);
  return generation;
}

function pageAt(host: PageReader, { generation }: LongString, page: PageNumber): LeafPage {
  const content = host.readPage({ generation, page });
  if (content.kind !== 'leaf') throw new Error(`page ${page} is no piece of a run of bytes`);
  return content;
}

function numberAt({ chunkBytes }: LongString, place: number): PageNumber {
  return FIRST_SPARSE_PAGE + Math.floor(place / chunkBytes);
}

/** The pages of the bytes from `from` up to but excluding `to`, in groups that are loaded together. */
function* groupsOf({ chunkBytes }: LongString, from: number, to: number): Generator<PageNumber[]> {
  const end = Math.ceil(to / chunkBytes);
  for (let first = Math.floor(from / chunkBytes); first < end; first += READ_AHEAD_PAGES_MAX) {
    const count = Math.min(READ_AHEAD_PAGES_MAX, end - first);
    yield Array.from({ length: count }, (_, i) => FIRST_SPARSE_PAGE + first + i);
  }
}

function prefetchPages(host: PageReader, generation: Generation, pages: readonly PageNumber[]): void {
  if (!host.holdsAll(generation)) host.prefetchPages(generation, pages);
}

const ALL_ZEROS = Buffer.alloc(64 * 1024);

function isZeros(bytes: Buffer): boolean {
  return bytes.length <= ALL_ZEROS.length && bytes.equals(ALL_ZEROS.subarray(0, bytes.length));
}
