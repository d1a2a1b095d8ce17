/**
 * A transaction of the placement manager on its own slot (cluster/metadata-slot.ts): all of its writes, or none where a compare doesn't hold.
 * A delete of nothing is no change, and only a change takes a revision.
 */
import {
  encodeRevision,
  encodeRow,
  type MetadataTxn,
  REFUSED,
  REVISION_ROW,
  revisionOf,
  rowOfRecord,
} from '../../cluster/metadata-slot.js';
import { integer, type Reply } from '../../resp/reply.js';
import type { Txn } from '../../slot/model/txn.js';

export function transact(txn: Txn, { compares, writes, atMs }: MetadataTxn): Reply {
  const holds = compares.every(
    ({ key, revision }) => revisionOf(txn.internal(rowOfRecord(key))) === revision,
  );
  if (!holds) return integer(REFUSED);
  const before = revisionOf(txn.internal(REVISION_ROW));
  const changes = writes.filter(
    (write) => write.kind === 'put' || txn.internal(rowOfRecord(write.key)) !== undefined,
  );
  if (changes.length === 0) return integer(before);
  // Milliseconds, so that metadata that is founded anew in another slot goes on beyond what managers have seen of the lost one.
  const revision = Math.max(before + 1, atMs);
  for (const change of changes) {
    const row = change.kind === 'put' ? encodeRow({ revision, value: change.value }) : undefined;
    txn.putInternal(rowOfRecord(change.key), row);
  }
  txn.putInternal(REVISION_ROW, encodeRevision(revision));
  return integer(revision);
}
