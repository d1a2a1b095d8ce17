/** Copies the value of one key to another. Its pages are copied, too, since no two keys share a generation. */
import type { KeyRecord } from '../../model/txn.js';
import type { EditHost } from './handle-deps.js';
import { copyPaged } from './open-body.js';
import type { PageHandle } from './paged-collections.js';
import { copyBytes } from './sparse-bytes.js';
import { copyString } from './string-handles.js';

/** Gives `to` the value of `from`. False when `from` doesn't exist. */
export function copyKey(host: EditHost, from: Buffer, to: Buffer): boolean {
  const record = host.get(from);
  if (record === undefined) return false;
  host.put(to, ownRecord(host, record, to));
  return true;
}

/** The same value with pages of its own. */
export function ownRecord(host: PageHandle, record: KeyRecord, to: Buffer): KeyRecord {
  if (record.kind === 'string') return copyString(host, record, to);
  if ('bytes' in record) return copyBytes(host, record, to);
  if (record.body.form !== 'paged') return record;
  return { ...record, body: copyPaged(record.body, to, host) };
}
