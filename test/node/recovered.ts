/**
 * Returns the binlog's recovery result for a replica that was created before the restart and received no
 * entries.
 */
import { encodeDescriptor, type ReplicaDescriptor } from '../../src/slot/model/replica-descriptor.js';
import type { RecoveredReplica } from '../../src/storage/binlog/binlog.js';

export function recoveredReplica(
  replicaId: number,
  descriptor: Pick<ReplicaDescriptor, 'groupId' | 'memberId' | 'voters'>,
  overrides: Partial<RecoveredReplica> = {},
): RecoveredReplica {
  return {
    replicaId,
    descriptor: encodeDescriptor({ tableId: 4, slot: 0, ...descriptor }),
    tombstone: undefined,
    snapshot: undefined,
    hardState: { term: 0, votedFor: 0, commit: 0 },
    compactedIndex: 0,
    compactedTerm: 0,
    ledTerms: [],
    terms: [],
    lastIndex: 0,
    runs: [],
    entries: [],
    corruptionReason: undefined,
    ...overrides,
  };
}
