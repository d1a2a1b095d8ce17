/**
 * Switches a replica to a different state (a complete version of its data). First a snapshot record in the
 * binlog names the new state, and then one engine batch moves the replica's state pointer to it. Used for
 * received snapshots, for the halves of a split slot, and for restored backups.
 *
 * The binlog is the node's Raft write-ahead log. A state's data is stored in the engine under a key prefix,
 * its *state id*, and the *state pointer* is the engine key that holds a replica's current state id.
 * Replacing all of a replica's data thus takes one small atomic write, the *root switch*.
 */

import type { EngineWrite } from '../../storage/engine/engine.js';
import { invariant } from '../../util/assert.js';
import { ByteReader, ByteWriter, FormatError, u32 } from '../../util/bytes.js';
import { nodeKey } from '../model/key-encoding.js';

const SNAPSHOT_RECORD_VERSION = 1;

/**
 * Returns the batch that points the replica at the new state and marks its old states as garbage. Idempotent.
 */
export function rootSwitchWrites(
  replicaId: number,
  stateId: number,
  obsoleteStateIds: readonly number[],
): readonly EngineWrite[] {
  invariant(!obsoleteStateIds.includes(stateId), 'new state is also listed as obsolete', {
    replicaId,
    stateId,
  });
  return [
    { kind: 'put', key: nodeKey('state', replicaId), value: u32(stateId) },
    { kind: 'delete', key: nodeKey('garbage', stateId) },
    ...obsoleteStateIds.map((id): EngineWrite => {
      return { kind: 'put', key: nodeKey('garbage', id), value: Buffer.alloc(0) };
    }),
  ];
}

/**
 * Encodes the payload of the binlog's snapshot record, which is the state id. The membership, time and key
 * count are in the state's meta row.
 */
export function encodeSnapshotRecord(stateId: number): Buffer {
  return new ByteWriter(5).u8(SNAPSHOT_RECORD_VERSION).u32(stateId).finish();
}

export function decodeSnapshotRecord(payload: Buffer): number {
  const input = new ByteReader(payload);
  const version = input.u8();
  if (version !== SNAPSHOT_RECORD_VERSION)
    throw new FormatError(`unsupported snapshot record version ${version}`);
  const stateId = input.u32();
  input.end();
  return stateId;
}
