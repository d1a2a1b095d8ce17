/**
 * The handles (`slot/model/value-handles.ts`) for streams and other value types that consist of a header in
 * the key's record and one tree of rows.
 *
 * A *handle* is the accessor through which a command uses a value. The header (`head`) is metadata, and the
 * *rows* are sorted key-value pairs; the commands of each type define the meaning of both. The record's
 * `body` holds the rows, or the root of their B+tree if there are many.
 *
 * Like the other editing handles, these read and write through the transaction on every call, so savepoints
 * work and an aborted attempt leaves no changes. Unlike a collection, a stream continues to exist after its
 * last row is deleted.
 */
import { invariant } from '../../../util/assert.js';
import { fromLatin1, toLatin1 } from '../../../util/bytes.js';
import type { RowsKind, RowsRecord } from '../../model/txn.js';
import { emptyBody } from '../../model/value-body.js';
import type {
  Change,
  EditableOrdered,
  EditableStream,
  Ordered,
  Pair,
  Stream,
} from '../../model/value-handles.js';
import { sortKeepingLast } from '../../tree/key-sort.js';
import type { EditHandleDeps, ReadHandleDeps } from './handle-deps.js';
import { openToEdit, openToRead } from './open-body.js';

export function readStream(deps: ReadHandleDeps, key: Buffer, kind: RowsKind = 'stream'): Stream {
  const record = recordAt(deps, key, kind);
  return {
    head: record && fromLatin1(record.head),
    rows: rowsOf(deps, record),
    isLoaded: isLoaded(deps, record),
  };
}

export function editStream(deps: EditHandleDeps, key: Buffer, kind: RowsKind = 'stream'): EditableStream {
  return new StreamEditor(deps, key, kind);
}

function recordAt(deps: ReadHandleDeps, key: Buffer, kind: RowsKind): RowsRecord | undefined {
  const record = deps.get(key);
  // Handlers check the type first. If one does not, the error below fails the command without crashing the
  // process.
  if (record === undefined) return undefined;
  if (record.kind !== kind || !('head' in record) || 'bytes' in record)
    throw new Error(`cannot open a ${kind} handle on a value of type ${record.kind}`);
  return record;
}

function rowsOf(deps: ReadHandleDeps, record: RowsRecord | undefined): Ordered {
  return openToRead(record?.body ?? emptyBody('stream'), false, deps).members;
}

function isLoaded(deps: ReadHandleDeps, record: RowsRecord | undefined): boolean {
  return record?.body.form !== 'paged' || deps.isFullyCached(record.body.generation);
}

class StreamEditor implements EditableStream {
  constructor(
    private readonly deps: EditHandleDeps,
    private readonly key: Buffer,
    private readonly kind: RowsKind,
  ) {}

  get head(): Buffer | undefined {
    const record = recordAt(this.deps, this.key, this.kind);
    return record && fromLatin1(record.head);
  }

  get rows(): Ordered {
    return rowsOf(this.deps, recordAt(this.deps, this.key, this.kind));
  }

  get isLoaded(): boolean {
    return isLoaded(this.deps, recordAt(this.deps, this.key, this.kind));
  }

  write(changes: readonly Change[], head?: Buffer): number {
    return this.edit((rows) => changeRows(rows, changes), head);
  }

  touch(): void {
    const record = recordAt(this.deps, this.key, this.kind);
    if (record !== undefined) this.deps.put(this.key, record);
  }

  replace(rows: readonly Pair[], head: Buffer): void {
    this.edit((all) => changeRows(all, rows), head, true);
  }

  deleteRange(from: number, to: number): void {
    if (from < to) this.edit((rows) => rows.deleteRange(from, to));
  }

  private edit<Result>(
    change: (rows: EditableOrdered) => Result,
    newHead?: Buffer,
    startEmpty = false,
  ): Result {
    const record = recordAt(this.deps, this.key, this.kind);
    const head = newHead === undefined ? record?.head : toLatin1(newHead);
    invariant(head !== undefined, 'cannot write rows to a value that has no header');
    const before = (startEmpty ? undefined : record?.body) ?? emptyBody('stream');
    const open = openToEdit(before, false, this.deps);
    const result = change(open.members);
    const body = open.body(this.key);
    if (body !== record?.body || head !== record.head)
      this.deps.put(this.key, { kind: this.kind, head, body, expireAtMs: record?.expireAtMs });
    return result;
  }
}

/**
 * Applies the changes and returns the growth of the rows in bytes. The common case of a single change has a
 * fast path.
 */
function changeRows(rows: EditableOrdered, changes: readonly Change[]): number {
  const [first] = changes;
  if (first === undefined) return 0;
  if (changes.length === 1) {
    const { key, value } = first;
    return sizeDelta(first, value === undefined ? rows.delete(key) : rows.put(key, value));
  }
  const ordered = sortKeepingLast(changes);
  return rows.change(ordered).reduce((sum, before, i) => sum + sizeDelta(ordered[i]!, before), 0);
}

function sizeDelta({ key, value }: Change, before: Buffer | undefined): number {
  return rowBytes(key, value) - rowBytes(key, before);
}

function rowBytes(key: Buffer, value: Buffer | undefined): number {
  return value === undefined ? 0 : key.length + value.length;
}
