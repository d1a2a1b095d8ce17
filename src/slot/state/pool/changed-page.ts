/**
 * A page of a sparse byte array (`slot/state/values/sparse-bytes.ts`) with a command's uncommitted changes.
 *
 * A sparse byte array holds a value such as a Bloom filter in fixed-size pages. The pages use the B+tree's
 * leaf format (`LeafPage`), with a single byte string in `strings`.
 *
 * Usually only one or two bytes change. These are recorded in a change list, which the buffer pool applies in
 * place to a `MutablePage`, unless a checkpoint is writing that page. Adding an element to a Bloom filter,
 * which sets one bit in each of eight pages, therefore copies no page. If more bytes change, the page is
 * copied.
 *
 * Later commands in the same transaction read it like any other page.
 */
import { type ByteList, byteListOf, concatLists, rawContent } from '../../tree/byte-list.js';
import type { LeafPage, TreePage } from '../../tree/page.js';

/**
 * Maximum length of the change list (offset, byte, offset, byte, ...). Searching a longer list would take
 * longer than copying the page.
 */
const CHANGE_LIST_MAX = 16;

/**
 * A page that the buffer pool owns and modifies in place. No other code may keep a reference to it between
 * commands.
 */
class MutablePage implements LeafPage {
  readonly kind = 'leaf';
  readonly width = 1;
  readonly strings: ByteList;

  constructor(readonly bytes: Buffer) {
    this.strings = { count: 1, bytes, ends: [bytes.length] };
  }
}

export class ChangedPage implements LeafPage {
  readonly kind = 'leaf';
  readonly width = 1;
  private readonly changes: number[] = [];
  /** A full copy of the page, created once more than a few bytes have changed. */
  private fullCopy: Buffer | undefined;
  private list: ByteList | undefined;

  private readonly base: LeafPage | string;

  /** `base` may be shorter than `length`; the remaining bytes are zero. */
  constructor(
    base: LeafPage | string,
    private readonly length: number,
  ) {
    // Flatten the base page. Otherwise the commands of a transaction would build a chain of pages that keep
    // each other alive.
    this.base = base instanceof ChangedPage ? leafPage(base.strings) : base;
  }

  /** Returns the byte at this offset, or undefined if it must be read from the base page. */
  at(offset: number): number | undefined {
    if (this.fullCopy !== undefined) return this.fullCopy[offset];
    const { changes } = this;
    for (let i = changes.length - 2; i >= 0; i -= 2) if (changes[i] === offset) return changes[i + 1];
    return undefined;
  }

  set(offset: number, byte: number): void {
    if (this.fullCopy !== undefined) this.fullCopy[offset] = byte;
    else if (this.changes.push(offset, byte) > CHANGE_LIST_MAX) this.fullCopy = this.materialize();
  }

  write(offset: number, bytes: Buffer): void {
    if (2 * bytes.length > CHANGE_LIST_MAX) {
      this.fullCopy ??= this.materialize();
      bytes.copy(this.fullCopy, offset);
    } else for (const [i, byte] of bytes.entries()) this.set(offset + i, byte);
  }

  /**
   * Copies at least the changed bytes into `out`. The page starts at offset `start` of `out`, which may be
   * negative.
   */
  copyChangesTo(out: Buffer, start: number): void {
    if (start >= out.length || start + this.length <= 0) return;
    if (this.fullCopy === undefined) applyChanges(out, this.changes, start);
    else this.fullCopy.copy(out, Math.max(0, start), Math.max(0, -start));
  }

  get strings(): ByteList {
    this.list ??= byteListOf([trimTrailingZeros(this.fullCopy ?? this.materialize())]);
    return this.list;
  }

  /**
   * Applies the changes in place if they are based on `page` and that is a `MutablePage`. `page` is the buffer
   * pool's version of this page, and must not be frozen. Returns true if the changes were applied.
   */
  tryApplyInPlace(page: TreePage | undefined): boolean {
    if (page !== this.base || !(page instanceof MutablePage) || this.fullCopy !== undefined) return false;
    applyChanges(page.bytes, this.changes, 0);
    return true;
  }

  /** The page in the form that the buffer pool stores. */
  get poolPage(): LeafPage {
    return this.fullCopy === undefined ? new MutablePage(this.materialize()) : leafPage(this.strings);
  }

  private materialize(): Buffer {
    const { base } = this;
    const content = typeof base === 'string' ? base : rawContent(base.strings);
    const bytes = Buffer.allocUnsafeSlow(this.length);
    if (typeof content === 'string') bytes.write(content, 'latin1');
    else content.copy(bytes);
    if (content.length < bytes.length) bytes.fill(0, content.length);
    applyChanges(bytes, this.changes, 0);
    return bytes;
  }
}

/** Returns an immutable page with the same bytes. */
export function immutableCopy({ strings }: LeafPage): LeafPage {
  return leafPage(concatLists([{ list: strings, from: 0, to: 1 }]));
}

function leafPage(strings: ByteList): LeafPage {
  return { kind: 'leaf', width: 1, strings };
}

/** Applies the change list at offset `start`, skipping changes that fall outside `bytes`. */
function applyChanges(bytes: Buffer, changes: readonly number[], start: number): void {
  for (let i = 0; i < changes.length; i += 2) {
    const at = start + changes[i]!;
    if (at >= 0 && at < bytes.length) bytes[at] = changes[i + 1]!;
  }
}

/** Drops trailing zeros if they make up more than half of the bytes. */
function trimTrailingZeros(bytes: Buffer): Buffer {
  let end = bytes.length;
  while (end > 0 && bytes[end - 1] === 0) end--;
  return 2 * end < bytes.length ? bytes.subarray(0, end) : bytes;
}
