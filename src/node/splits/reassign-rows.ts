/**
 * Applies a split or merge of slots (shards) to a node's storage by reassigning rows, the storage engine's
 * key-value pairs, between slots. Every replica does this locally when it applies the log entry, without
 * sending messages or copying any rows, so a large slot does not block its clients for long.
 *
 * A *state* is one version of a replica's data, and its *state id* is the key prefix under which the replica
 * sees its rows. The engine can map key ranges of a state, its *parts*, onto rows that were written under
 * other state ids. A new state can therefore take over existing rows. A *pointer* row records which state
 * each replica uses. The state's metadata and its *internal records* (the slot's own bookkeeping, such as its
 * key range and scripts) are small, and are rewritten for each new state.
 *
 * Split:
 *
 * 1. One synced engine batch writes the slot's checkpoint as of the split, two new states that refer to the
 *    existing rows, and the pointers to both states. After a crash before this batch, the split is replayed
 *    from the log.
 * 2. The slot switches to its new state and resumes.
 * 3. The local replica of the new (right-hand) slot, which was created empty and as a non-voter, installs its
 *    state like a snapshot, so its log starts after the split. Until the binlog records the installation, the
 *    pointer marks the state as created by a split, so that startup can complete this step after a crash.
 *
 * If the new slot has no member on this node, or its member is already ahead because the node was down, the
 * right half becomes garbage on this node.
 *
 * Merge: the source slot is merged into the target slot. The local replica of the source must first have
 * applied its `leave` command (see `MERGE_TARGET`), after which it never changes. One synced batch then
 * writes the target's checkpoint, a state that contains the rows of both slots, and an empty state that the
 * source keeps until the topology drops it.
 */

import type { Checkpointer } from '../../slot/checkpoint/checkpointer.js';
import { encodeSplitPointer, type StoredState } from '../../slot/checkpoint/stored-states.js';
import type { RangeMappedEngine } from '../../slot/engine/range-mapped-engine.js';
import { internalKey, nodeKey } from '../../slot/model/key-encoding.js';
import { encodeMergeTarget, INTERVAL, MERGE_TARGET } from '../../slot/model/range-records.js';
import { loadResidentState, type ResidentState } from '../../slot/state/pool/resident.js';
import type { StateMeta } from '../../slot/state/record-codec.js';
import { u32 } from '../../util/bytes.js';
import type { NodeSlot } from '../node-slot.js';
import { mergeStates, put, putStateRows, type SplitStates, splitStates } from './handover-writes.js';

export interface ReassignRowsDeps {
  readonly engine: RangeMappedEngine;
  readonly checkpointer: Checkpointer;
}

/**
 * Applies a split on this node. `newReplica` is the local replica of the new slot. Resolves to false if the
 * split cannot be applied yet and the caller must retry.
 */
export function applySplit(
  { engine, checkpointer }: ReassignRowsDeps,
  slot: NodeSlot,
  newReplica: NodeSlot | undefined,
): Promise<boolean> {
  return checkpointer.exclusive(async () => {
    const { newSlot, interval } = slot.state.ownership;
    if (newSlot === undefined || interval === undefined) return true;
    // A snapshot has skipped the caller's split, and the slot has reached the next one.
    if (newReplica !== undefined && newReplica.descriptor.groupId !== newSlot.groupId) return true;
    // No snapshot can be installed after this check, because an installation also takes the checkpointer's
    // lock.
    const isNew = newReplica?.stored === undefined && newReplica?.status.commitIndex === 0;
    const rightReplica = isNew ? newReplica : undefined;
    const [leftId, rightId] = [checkpointer.newStateId(), checkpointer.newStateId()];
    let halves: SplitStates | undefined;
    await checkpointer.checkpointSlotNow(slot, slot.splitMerge, (meta) => {
      halves = splitStates(engine, { state: slot.state, meta }, leftId, rightId, slot.stateMachine.indexer);
      if (rightReplica !== undefined) rightReplica.installer.isSnapshotExpected = true;
      return [
        ...halves.writes,
        put(nodeKey('state', slot.replicaId), u32(leftId)),
        rightReplica === undefined
          ? put(nodeKey('garbage', rightId), Buffer.alloc(0))
          : put(nodeKey('state', rightReplica.replicaId), encodeSplitPointer(rightId)),
      ];
    });
    if (halves === undefined) return false;
    const [left, right] = slot.state.summariesOfHalves(interval.to);
    slot.splitMerge.completeHandover(halves.left, { ...(await loadResidentState(engine, leftId)), ...left });
    if (rightReplica === undefined) return true;
    await installState(rightReplica, halves.right, {
      ...(await loadResidentState(engine, rightId)),
      ...right,
    });
    // Pass on the slot time, which is the clock that drives key expiry. Otherwise the new slot's first leader
    // would use its own wall clock, and keys could expire early.
    const { sharedMs } = slot.clock;
    if (sharedMs !== undefined) rightReplica.clock.onPeerReport(sharedMs, true);
    return true;
  });
}

/**
 * Installs the state in the new replica. The outcome `'unwanted'` means that the replica did not accept the
 * state, and the installation is retried if its term changed in the meantime. If the node stops first, the
 * next startup completes the installation.
 */
async function installState(
  rightReplica: NodeSlot,
  { stateId, meta }: StoredState,
  resident: ResidentState,
): Promise<void> {
  for (;;) {
    const { term } = rightReplica.status;
    const outcome = await rightReplica.installer.install({ term, stateId, meta, resident });
    rightReplica.installer.isSnapshotExpected = outcome === 'unwanted';
    if (outcome !== 'unwanted' || rightReplica.status.term === term) return;
  }
}

/**
 * Applies a merge on this node. `source` is the local replica of the source slot, and must have applied
 * `leave`. Resolves to false if the merge cannot be applied yet and the caller must retry.
 */
export function applyMerge(
  { engine, checkpointer }: ReassignRowsDeps,
  slot: NodeSlot,
  source: NodeSlot,
): Promise<boolean> {
  return checkpointer.exclusive(async () => {
    if (slot.state.ownership.mergeSource !== source.descriptor.groupId) return true;
    if (source.splitMerge.checkpointedMeta === undefined)
      await checkpointer.checkpointSlotNow(source, source.splitMerge, () => []);
    const sourceMeta = source.splitMerge.checkpointedMeta;
    if (sourceMeta === undefined) return false;
    const mergedId = checkpointer.newStateId();
    const empty = { stateId: checkpointer.newStateId(), meta: { ...sourceMeta, keys: 0 } };
    let mergedMeta: StateMeta | undefined;
    await checkpointer.checkpointSlotNow(slot, slot.splitMerge, (meta) => {
      const states = {
        target: { state: slot.state, meta },
        source: { state: source.state, meta: sourceMeta },
      };
      const merged = mergeStates(engine, states, mergedId, slot.stateMachine.indexer);
      mergedMeta = merged.meta;
      return [
        ...merged.writes,
        ...putStateRows(source.state, empty.stateId, empty.meta, (name) => name === INTERVAL),
        put(
          internalKey(empty.stateId, MERGE_TARGET),
          encodeMergeTarget({ groupId: slot.descriptor.groupId, isComplete: true }),
        ),
        put(nodeKey('state', slot.replicaId), u32(mergedId)),
        put(nodeKey('state', source.replicaId), u32(empty.stateId)),
      ];
    });
    if (mergedMeta === undefined) return false;
    const [mergedResident, emptyResident] = [
      await loadResidentState(engine, mergedId),
      await loadResidentState(engine, empty.stateId),
    ];
    // Switch the target first, so that a request which the emptied source rejects finds its keys in the
    // target.
    slot.splitMerge.completeHandover({ stateId: mergedId, meta: mergedMeta }, mergedResident);
    source.splitMerge.completeHandover(empty, emptyResident);
    return true;
  });
}
