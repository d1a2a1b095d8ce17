/**
 * Copies the value of one key to another key. A large value is stored in pages under an id of its own, its
 * *generation*. The pages are garbage collected when the key is deleted, so two keys never share a
 * generation, and the pages are copied too.
 */
import type { KeyRecord } from '../../model/txn.js';
import type { EditHandleDeps } from './handle-deps.js';
import { copyPaged } from './open-body.js';
import type { PageWriter } from './paged-collections.js';
import { copySparseBytes } from './sparse-bytes.js';
import { copyString } from './string-handles.js';

/** Copies the value of `from` to `to`. Returns false if `from` does not exist. */
export function copyKey(deps: EditHandleDeps, from: Buffer, to: Buffer): boolean {
  const record = deps.get(from);
  if (record === undefined) return false;
  deps.put(to, copyRecord(deps, record, to));
  return true;
}

/** Returns a copy of the record with its own pages, for the key `to`. */
export function copyRecord(deps: PageWriter, record: KeyRecord, to: Buffer): KeyRecord {
  if (record.kind === 'string') return copyString(deps, record, to);
  if ('bytes' in record) return copySparseBytes(deps, record, to);
  if (record.body.form !== 'paged') return record;
  return { ...record, body: copyPaged(record.body, to, deps) };
}
