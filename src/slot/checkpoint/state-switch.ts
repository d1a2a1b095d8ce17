/**
 * How a replica gets another state: a mark in the binlog names it, and one batch of the engine makes it the replica's own. For snapshots that are
 * received, halves of slots that were split, and restored backups.
 */

import type { EngineWrite } from '../../storage/engine/engine.js';
import { invariant } from '../../util/assert.js';
import { ByteReader, ByteWriter, FormatError, u32 } from '../../util/bytes.js';
import { nodeKey } from '../model/key-encoding.js';

const SNAPSHOT_RECORD_VERSION = 1;

/** The batch that makes a marked state the replica's own. Idempotent. */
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

/** The payload of the binlog's mark: the state's id. Members, time and the number of keys are in the state's meta row. */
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
