/**
 * Applies a metadata transaction of the built-in placement manager (PM) to its slot
 * (`cluster/metadata-slot.ts`). Either all writes are applied, or none if a compare fails.
 *
 * Deleting a missing key is not a change, and the revision advances only if something changes.
 *
 * The PM is the service that decides where replicas live, like TiKV's PD. The built-in PM keeps its metadata
 * in a slot (a shard with its own Raft group), in internal records that clients cannot see. As in an etcd
 * transaction, each record has the revision of its last change, and a compare checks that revision. The reply
 * is the store's revision after the transaction, or `COMPARE_FAILED`.
 */
import {
  COMPARE_FAILED,
  decodeRevision,
  encodeRevision,
  encodeRow,
  type MetadataTxn,
  REVISION_ROW,
  recordKeyToRowName,
} from '../../cluster/metadata-slot.js';
import { integer, type Reply } from '../../resp/reply.js';
import type { Txn } from '../../slot/model/txn.js';

export function applyMetadataTxn(txn: Txn, { compares, writes, atMs }: MetadataTxn): Reply {
  const comparesHold = compares.every(
    ({ key, revision }) => decodeRevision(txn.internal(recordKeyToRowName(key))) === revision,
  );
  if (!comparesHold) return integer(COMPARE_FAILED);
  const previousRevision = decodeRevision(txn.internal(REVISION_ROW));
  const changes = writes.filter(
    (write) => write.kind === 'put' || txn.internal(recordKeyToRowName(write.key)) !== undefined,
  );
  if (changes.length === 0) return integer(previousRevision);
  // Revisions are at least the time in milliseconds. If the metadata is lost and rebuilt in another slot, its
  // revisions still exceed any that a PM has seen.
  const revision = Math.max(previousRevision + 1, atMs);
  for (const change of changes) {
    const row = change.kind === 'put' ? encodeRow({ revision, value: change.value }) : undefined;
    txn.putInternal(recordKeyToRowName(change.key), row);
  }
  txn.putInternal(REVISION_ROW, encodeRevision(revision));
  return integer(revision);
}
