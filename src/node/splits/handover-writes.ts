/**
 * The engine writes that divide one state in two, or combine two into one, without copying their rows. A node uses
 * them for a split or merge (`node/splits/reassign-rows.ts`), and so does a restore that replays one.
 */
import { FENCE_RECORD } from '../../bulk-load/fence.js';
import { isCodeRecord } from '../../bulk-load/steps.js';
import type { StoredState } from '../../slot/checkpoint/stored-states.js';
import type { RangeMappedEngine, RangeMapping } from '../../slot/engine/range-mapped-engine.js';
import { internalKey, metaKey, nodeKey } from '../../slot/model/key-encoding.js';
import { type Interval, intersectIntervals, isEmptyInterval } from '../../slot/model/position.js';
import {
  EXPECTED_SOURCE,
  encodeInterval,
  GENERATION_OFFSET,
  INTERVAL,
  MERGE_SOURCE,
  NEW_SLOT,
  type NewSlot,
} from '../../slot/model/range-records.js';
import { initialConfiguration } from '../../slot/model/replica-descriptor.js';
import { INDEX_RECORD, type Indexer, isIndexRecord, recordsIn } from '../../slot/model/secondary-index.js';
import { SHARING_RECORD } from '../../slot/model/txn.js';
import { encodeMeta, type StateMeta } from '../../slot/state/record-codec.js';
import type { SlotState } from '../../slot/state/slot-state.js';
import type { EngineWrite } from '../../storage/engine/engine.js';

/** A state whose changes are all in the engine, or in the batch that the writes are added to. */
export interface CheckpointedState {
  readonly state: SlotState;
  readonly meta: StateMeta;
}

export interface SplitStates {
  readonly left: StoredState;
  readonly right: StoredState;
  readonly writes: readonly EngineWrite[];
}

/** `whole` must have applied a split. The caller adds the pointers to the new states. */
export function splitStates(
  engine: RangeMappedEngine,
  whole: CheckpointedState,
  leftId: number,
  rightId: number,
  indexer: Indexer<unknown> | undefined,
): SplitStates {
  const { state } = whole;
  const newSlot = state.ownership.newSlot!;
  const parts = statePartsOf(engine, state);
  const { left, right } = splitMetas(whole.meta, newSlot);
  const putIndexRecords = (stateId: number, half: Interval): readonly Put[] => {
    const records = copyIndexRecords(state);
    indexer?.onSplit(recordsIn(records), half);
    return putRecords(stateId, records);
  };
  const writes = [
    ...engine.setMappings(leftId, clipParts(parts, state.ownership.interval!)),
    ...engine.setMappings(rightId, clipParts(parts, newSlot.interval)),
    ...putStateRows(state, leftId, left, (name) => name !== NEW_SLOT && !isIndexRecord(name)),
    ...putIndexRecords(leftId, state.ownership.interval!),
    ...putIndexRecords(rightId, newSlot.interval),
    ...putStateRows(state, rightId, right, isCopiedToBothHalves),
    put(internalKey(rightId, INTERVAL), encodeInterval(newSlot.interval)),
    ...deleteStateRows(whole),
  ];
  return { left: { stateId: leftId, meta: left }, right: { stateId: rightId, meta: right }, writes };
}

/** The target must have applied a merge, and the source `leave`. The caller adds the pointer to the new state. */
export function mergeStates(
  engine: RangeMappedEngine,
  { target, source }: Record<'target' | 'source', CheckpointedState>,
  stateId: number,
  indexer: Indexer<unknown> | undefined,
): StoredState & { readonly writes: readonly EngineWrite[] } {
  const meta = { ...target.meta, keys: target.meta.keys + source.meta.keys };
  const indexRecords = copyIndexRecords(target.state);
  indexer?.onMerge(recordsIn(indexRecords), recordsIn(copyIndexRecords(source.state)));
  const isKept = (name: string): boolean =>
    name !== MERGE_SOURCE && name !== EXPECTED_SOURCE && !isIndexRecord(name);
  const writes = [
    ...engine.setMappings(stateId, mergedParts(engine, target.state, source.state)),
    ...putStateRows(target.state, stateId, meta, isKept),
    ...putRecords(stateId, indexRecords),
    ...deleteStateRows(target),
    ...deleteStateRows(source),
  ];
  return { stateId, meta, writes };
}

function copyIndexRecords({ internal }: SlotState): Map<string, Buffer> {
  return new Map(Array.from(internal.namesWithPrefix(INDEX_RECORD), (name) => [name, internal.get(name)!]));
}

function putRecords(stateId: number, records: ReadonlyMap<string, Buffer>): readonly Put[] {
  return Array.from(records, ([name, value]) => put(internalKey(stateId, name), value));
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
export function putStateRows(
  { internal }: SlotState,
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
function deleteStateRows({ state, meta }: CheckpointedState): readonly EngineWrite[] {
  const { stateId } = state;
  const rows = putStateRows(state, stateId, meta, () => true);
  return [...rows.map(({ key }) => del(key)), del(nodeKey('parts', stateId))];
}

/**
 * Returns whether both halves of a split get this internal record. They share functions, scripts,
 * the fence of a restore, and the offset that prevents the reuse of generation numbers (the ids under
 * which the pages of large values are stored).
 */
export function isCopiedToBothHalves(name: string): boolean {
  return isCodeRecord(name) || [SHARING_RECORD, FENCE_RECORD, GENERATION_OFFSET].includes(name);
}

function statePartsOf(engine: RangeMappedEngine, state: SlotState): readonly RangeMapping[] {
  return engine.mappingsOf(state.stateId, state.order.tableInterval);
}

/** Returns the state parts of both slots, in key order. The target's key range already covers both slots. */
function mergedParts(
  engine: RangeMappedEngine,
  target: SlotState,
  source: SlotState,
): readonly RangeMapping[] {
  const [mergedRange, sourceRange] = [target, source].map((state) => state.ownership.currentInterval!) as [
    Interval,
    Interval,
  ];
  const targetParts = statePartsOf(engine, target);
  const before = clipParts(targetParts, { from: mergedRange.from, to: sourceRange.from });
  const after = clipParts(targetParts, { from: sourceRange.to, to: mergedRange.to });
  return [...before, ...clipParts(statePartsOf(engine, source), sourceRange), ...after];
}

export function clipParts(parts: readonly RangeMapping[], interval: Interval): readonly RangeMapping[] {
  return parts
    .map((part) => ({ ...part, ...intersectIntervals(part, interval) }))
    .filter((part) => !isEmptyInterval(part));
}

type Put = EngineWrite & { kind: 'put' };
export const put = (key: Buffer, value: Buffer): Put => ({ kind: 'put', key, value });
const del = (key: Buffer): EngineWrite => ({ kind: 'delete', key });
