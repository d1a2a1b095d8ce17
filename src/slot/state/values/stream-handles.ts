/**
 * The handles to a stream, and to any other value that has rows (value-handles.ts): a head in the key's record, and one tree of rows.
 *
 * Like the other editors it goes through its host with every call, so that savepoints hold and a dropped run leaves nothing. Unlike
 * collections a stream outlives its last row.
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
  // Handlers check the kind first. If one doesn't, that fails the command and not the process.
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

/** Applies the changes, and returns by how many bytes the rows have grown. A single change, the usual case, takes a faster path. */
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
