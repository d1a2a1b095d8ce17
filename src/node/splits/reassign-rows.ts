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

import { FENCE_RECORD } from '../../bulk-load/fence.js';
import { isCodeRecord } from '../../bulk-load/steps.js';
import type { Checkpointer } from '../../slot/checkpoint/checkpointer.js';
import { encodeSplitPointer, type StoredState } from '../../slot/checkpoint/stored-states.js';
import type { RangeMappedEngine, RangeMapping } from '../../slot/engine/range-mapped-engine.js';
import { internalKey, metaKey, nodeKey } from '../../slot/model/key-encoding.js';
import { type Interval, intersectIntervals, isEmptyInterval } from '../../slot/model/position.js';
import {
  EXPECTED_SOURCE,
  encodeInterval,
  encodeMergeTarget,
  GENERATION_OFFSET,
  INTERVAL,
  MERGE_SOURCE,
  MERGE_TARGET,
  NEW_SLOT,
  type NewSlot,
} from '../../slot/model/range-records.js';
import { initialConfiguration } from '../../slot/model/replica-descriptor.js';
import { INDEX_RECORD } from '../../slot/model/secondary-index.js';
import { loadResidentState } from '../../slot/state/pool/resident.js';
import { encodeMeta, type StateMeta } from '../../slot/state/record-codec.js';
import type { EngineWrite } from '../../storage/engine/engine.js';
import { u32 } from '../../util/bytes.js';
import type { NodeSlot } from '../node-slot.js';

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
    const parts = statePartsOf(engine, slot);
    const left = { stateId: checkpointer.newStateId(), parts: clipParts(parts, interval) };
    const right = { stateId: checkpointer.newStateId(), parts: clipParts(parts, newSlot.interval) };
    let metas: SplitMetas | undefined;
    await checkpointer.checkpointSlotNow(slot, slot.splitMerge, (meta) => {
      metas = splitMetas(meta, newSlot);
      if (rightReplica !== undefined) rightReplica.installer.isSnapshotExpected = true;
      return [
        ...engine.setMappings(left.stateId, left.parts),
        ...engine.setMappings(right.stateId, right.parts),
        ...putStateRows(slot, left.stateId, metas.left, (name) => name !== NEW_SLOT),
        ...putStateRows(slot, right.stateId, metas.right, isCopiedToBothHalves),
        put(internalKey(right.stateId, INTERVAL), encodeInterval(newSlot.interval)),
        put(nodeKey('state', slot.replicaId), u32(left.stateId)),
        rightReplica === undefined
          ? put(nodeKey('garbage', right.stateId), EMPTY_VALUE)
          : put(nodeKey('state', rightReplica.replicaId), encodeSplitPointer(right.stateId)),
        ...deleteStateRows(slot, meta),
      ];
    });
    if (metas === undefined) return false;
    slot.splitMerge.completeHandover(
      { stateId: left.stateId, meta: metas.left },
      await loadResidentState(engine, left.stateId),
    );
    if (rightReplica === undefined) return true;
    await installState(engine, rightReplica, { stateId: right.stateId, meta: metas.right });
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
  engine: RangeMappedEngine,
  rightReplica: NodeSlot,
  { stateId, meta }: StoredState,
): Promise<void> {
  const resident = await loadResidentState(engine, stateId);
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
    const merged = { stateId: checkpointer.newStateId(), parts: mergedParts(engine, slot, source) };
    const empty = { stateId: checkpointer.newStateId(), meta: { ...sourceMeta, keys: 0 } };
    let mergedMeta: StateMeta | undefined;
    await checkpointer.checkpointSlotNow(slot, slot.splitMerge, (meta) => {
      mergedMeta = { ...meta, keys: meta.keys + sourceMeta.keys };
      return [
        ...engine.setMappings(merged.stateId, merged.parts),
        ...putStateRows(
          slot,
          merged.stateId,
          mergedMeta,
          (name) => name !== MERGE_SOURCE && name !== EXPECTED_SOURCE && name !== INDEX_RECORD,
        ),
        ...putMergedIndexRecord(slot, source, merged.stateId),
        ...putStateRows(source, empty.stateId, empty.meta, (name) => name === INTERVAL),
        put(
          internalKey(empty.stateId, MERGE_TARGET),
          encodeMergeTarget({ groupId: slot.descriptor.groupId, isComplete: true }),
        ),
        put(nodeKey('state', slot.replicaId), u32(merged.stateId)),
        put(nodeKey('state', source.replicaId), u32(empty.stateId)),
        ...deleteStateRows(slot, meta),
        ...deleteStateRows(source, sourceMeta),
      ];
    });
    if (mergedMeta === undefined) return false;
    const [mergedResident, emptyResident] = [
      await loadResidentState(engine, merged.stateId),
      await loadResidentState(engine, empty.stateId),
    ];
    // Switch the target first, so that a request which the emptied source rejects finds its keys in the
    // target.
    slot.splitMerge.completeHandover({ stateId: merged.stateId, meta: mergedMeta }, mergedResident);
    source.splitMerge.completeHandover(empty, emptyResident);
    return true;
  });
}

function putMergedIndexRecord(slot: NodeSlot, source: NodeSlot, stateId: number): readonly Put[] {
  const [ofTarget, ofSource] = [slot, source].map(({ state }) => state.internal.get(INDEX_RECORD));
  const record = slot.stateMachine.indexer?.onMerge(ofTarget, ofSource);
  return record === undefined ? [] : [put(internalKey(stateId, INDEX_RECORD), record)];
}

interface SplitMetas {
  readonly left: StateMeta;
  readonly right: StateMeta;
}

function splitMetas(meta: StateMeta, { keys, members }: NewSlot): SplitMetas {
  return {
    left: { ...meta, keys: meta.keys - keys },
    right: { ...meta, keys, configuration: initialConfiguration({ voters: members }) },
  };
}

/**
 * Returns the writes for the rows that are stored under a state's own id: its metadata, and the internal
 * records that `shouldInclude` selects.
 */
function putStateRows(
  { state: { internal } }: NodeSlot,
  stateId: number,
  meta: StateMeta,
  shouldInclude: (name: string) => boolean,
): readonly Put[] {
  const names = [...internal.namesWithPrefix('')].filter(shouldInclude);
  return [
    ...names.map((name) => put(internalKey(stateId, name), internal.get(name)!)),
    put(metaKey(stateId), encodeMeta(meta)),
  ];
}

/**
 * Returns the deletes for the old state's metadata and internal records. Its data rows remain, as parts of
 * the new states.
 */
function deleteStateRows(slot: NodeSlot, meta: StateMeta): readonly EngineWrite[] {
  const { stateId } = slot.state;
  const rows = putStateRows(slot, stateId, meta, () => true);
  return [...rows.map(({ key }) => del(key)), del(nodeKey('parts', stateId))];
}

/**
 * Returns whether both halves of a split get this internal record. They share functions, scripts, index
 * definitions, the fence of a restore, and the offset that prevents the reuse of generation numbers (the ids under
 * which the pages of large values are stored).
 */
function isCopiedToBothHalves(name: string): boolean {
  return isCodeRecord(name) || name === FENCE_RECORD || name === GENERATION_OFFSET || name === INDEX_RECORD;
}

function statePartsOf(engine: RangeMappedEngine, { state }: NodeSlot): readonly RangeMapping[] {
  return engine.mappingsOf(state.stateId, state.order.tableInterval);
}

/** Returns the state parts of both slots, in key order. The target's key range already covers both slots. */
function mergedParts(engine: RangeMappedEngine, slot: NodeSlot, source: NodeSlot): readonly RangeMapping[] {
  const [mergedRange, sourceRange] = [slot, source].map(({ state }) => state.ownership.currentInterval!) as [
    Interval,
    Interval,
  ];
  const targetParts = statePartsOf(engine, slot);
  const before = clipParts(targetParts, { from: mergedRange.from, to: sourceRange.from });
  const after = clipParts(targetParts, { from: sourceRange.to, to: mergedRange.to });
  return [...before, ...clipParts(statePartsOf(engine, source), sourceRange), ...after];
}

function clipParts(parts: readonly RangeMapping[], interval: Interval): readonly RangeMapping[] {
  return parts
    .map((part) => ({ ...part, ...intersectIntervals(part, interval) }))
    .filter((part) => !isEmptyInterval(part));
}

type Put = EngineWrite & { kind: 'put' };
const EMPTY_VALUE = Buffer.alloc(0);
const put = (key: Buffer, value: Buffer): Put => ({ kind: 'put', key, value });
const del = (key: Buffer): EngineWrite => ({ kind: 'delete', key });
