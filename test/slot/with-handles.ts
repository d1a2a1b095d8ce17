/**
 * Implements the collection handles on top of `get`, `put` and `delete`. It is the base class for fakes and
 * models that store unpaged records.
 */

import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import type { KeyRecord, RowsKind } from '../../src/slot/model/txn.js';
import type { BodyLimits, Generation } from '../../src/slot/model/value-body.js';
import type {
  EditableFields,
  EditableItems,
  EditableSorted,
  EditableSparseBytes,
  EditableStream,
  EditableText,
  Fields,
  Items,
  Sorted,
  SparseBytes,
  Stream,
  Text,
} from '../../src/slot/model/value-handles.js';
import {
  editFields,
  editItems,
  editSorted,
  readFields,
  readItems,
  readSorted,
} from '../../src/slot/state/values/collection-handles.js';
import { copyKey } from '../../src/slot/state/values/copy-key.js';
import { editSparseBytes, readSparseBytes } from '../../src/slot/state/values/sparse-bytes.js';
import { editStream, readStream } from '../../src/slot/state/values/stream-handles.js';
import { editText, readText } from '../../src/slot/state/values/string-handles.js';
import type { ModuleKind } from '../../src/util/data-types.js';

export abstract class WithHandles {
  featureLevel = FEATURE_LEVEL;
  readonly recordsSizes = true;
  readonly limits: BodyLimits = {
    inlineEntriesMax: Number.POSITIVE_INFINITY,
    inlineBytesMax: Number.POSITIVE_INFINITY,
    pageBytesTarget: 1024,
    stringBytesMax: Number.POSITIVE_INFINITY,
    chunkBytes: 1024,
  };

  constructor(readonly internals: Map<string, Buffer> = new Map()) {}

  abstract readonly nowMs: number;
  abstract get(key: Buffer): KeyRecord | undefined;
  abstract put(key: Buffer, record: KeyRecord): void;
  abstract delete(key: Buffer): boolean;

  dryRun<Result>(run: () => Result): Result {
    return run();
  }

  takeReadVersion(): string {
    return '1:0:Infinity';
  }

  isSlotUnchanged(): boolean {
    return true;
  }

  isUnchanged(): boolean {
    return true;
  }

  head(key: Buffer) {
    return this.get(key);
  }

  shortText(key: Buffer): string | undefined {
    const record = this.get(key);
    const isShort = record?.kind === 'string' && Buffer.isBuffer(record.value) && record.value.length < 100;
    return isShort ? record.value.toString('latin1') : undefined;
  }

  claimKeys(): void {}

  claimPattern(): void {}

  rows(): never {
    throw new Error('this fake does not support cross-slot transactions');
  }

  applyWriteSet(): never {
    return this.rows();
  }

  internal(name: string): Buffer | undefined {
    return this.internals.get(name);
  }

  internalBytes(prefix: string): number {
    return this.internalNames(prefix).reduce((sum, name) => sum + this.internals.get(name)!.length, 0);
  }

  internalNames(prefix: string): readonly string[] {
    return [...this.internals.keys()].filter((name) => name.startsWith(prefix)).sort();
  }

  putInternal(name: string, value: Buffer | undefined): void {
    if (value === undefined) this.internals.delete(name);
    else this.internals.set(name, value);
  }

  text(key: Buffer): Text {
    return readText(this, key);
  }

  prefetchTexts(): void {}

  prefetchMembers(): void {}

  editText(key: Buffer): EditableText {
    return editText(this, key);
  }

  fields(key: Buffer): Fields {
    return readFields(this, key);
  }

  sorted(key: Buffer): Sorted {
    return readSorted(this, key);
  }

  items(key: Buffer): Items {
    return readItems(this, key);
  }

  stream(key: Buffer, kind?: RowsKind): Stream {
    return readStream(this, key, kind);
  }

  sparseBytes(key: Buffer, kind: ModuleKind): SparseBytes {
    return readSparseBytes(this, key, kind);
  }

  editSparseBytes(key: Buffer, kind: ModuleKind): EditableSparseBytes {
    return editSparseBytes(this, key, kind);
  }

  editFields(key: Buffer, kind: 'hash' | 'set'): EditableFields {
    return editFields(this, key, kind);
  }

  editSorted(key: Buffer): EditableSorted {
    return editSorted(this, key);
  }

  editItems(key: Buffer): EditableItems {
    return editItems(this, key);
  }

  editStream(key: Buffer, kind?: RowsKind): EditableStream {
    return editStream(this, key, kind);
  }

  copy(from: Buffer, to: Buffer): boolean {
    return copyKey(this, from, to);
  }

  onExpiredFields(): void {}

  isFullyCached(): boolean {
    return true;
  }

  readPage(): never {
    throw new Error('there are no pages');
  }

  willRead(): void {}

  prefetchPages(): never {
    throw new Error('there are no pages');
  }

  writePage(): never {
    throw new Error('there are no pages');
  }

  newGeneration(): Generation {
    throw new Error('there are no pages');
  }
}
