/**
 * A transaction of the placement manager on its own slot (cluster/metadata-slot.ts): all of its writes, or none where a compare doesn't hold.
 * A delete of nothing is no change, and only a change takes a revision.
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
  // Milliseconds, so that metadata that is founded anew in another slot goes on beyond what managers have seen of the lost one.
  const revision = Math.max(previousRevision + 1, atMs);
  for (const change of changes) {
    const row = change.kind === 'put' ? encodeRow({ revision, value: change.value }) : undefined;
    txn.putInternal(recordKeyToRowName(change.key), row);
  }
  txn.putInternal(REVISION_ROW, encodeRevision(revision));
  return integer(revision);
}
