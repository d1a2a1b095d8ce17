/**
 * Moves rows between slots when a split or merge entry is applied. Each replica does so locally, without messages and without copying a row.
 *
 * **Split:**
 * 1. One synced engine batch writes the slot's checkpoint at the split, two new states that refer to the rows where they lie, and the pointers
 *    to both. After a crash before this, the log replays the split.
 * 2. The slot switches to its new state and goes on.
 * 3. The new slot's local replica, created empty and without a vote, gets its state like a snapshot: its log begins after the split. Until the
 *    binlog records that, the pointer marks the state as made by a split, so that a start after a crash can finish this step.
 *
 * If the new slot has no member on this node, or one that is already ahead because the node was away, its half becomes garbage here.
 *
 * **Merge:** the source's local replica must also have applied its `leave` step (slot/model/range-records.ts, MERGE_TARGET), after which it never changes. One
 * synced batch writes the target's checkpoint, a state with the rows of both, and an empty state that the source keeps until the topology drops
 * it.
 */

import type { Checkpointer } from '../../slot/checkpoint/checkpointer.js';
import { type StoredState, splitPointer } from '../../slot/checkpoint/stored-states.js';
import type { PartedEngine, StatePart } from '../../slot/engine/range-mapped-engine.js';
import { internalKey, metaKey, nodeKey } from '../../slot/model/key-encoding.js';
import { type Interval, isEmpty, overlapOf } from '../../slot/model/position.js';
import {
  EXPECTED_SOURCE,
  encodeInterval,
  encodeMergeTarget,
  INTERVAL,
  LIVES,
  MERGE_SOURCE,
  MERGE_TARGET,
  NEW_SLOT,
  type NewSlot,
} from '../../slot/model/range-records.js';
import { initialConfiguration } from '../../slot/model/replica-descriptor.js';
import { loadResident } from '../../slot/state/pool/resident.js';
import { encodeMeta, type StateMeta } from '../../slot/state/record-codec.js';
import type { EngineWrite } from '../../storage/engine/engine.js';
import { u32 } from '../../util/bytes.js';
import type { NodeSlot } from '../node-slot.js';

export interface HandoverParts {
  readonly engine: PartedEngine;
  readonly checkpointer: Checkpointer;
}

/** Carries out a split on this node. `newReplica`: the new slot's local replica. False: not possible yet; try again. */
export function handOver(
  { engine, checkpointer }: HandoverParts,
  slot: NodeSlot,
  newReplica: NodeSlot | undefined,
): Promise<boolean> {
  return checkpointer.exclusive(async () => {
    const { newSlot, interval } = slot.state.own;
    if (newSlot === undefined || interval === undefined) return true;
    // No snapshot can be installed after this check: an installation takes the checkpointer's lock too.
    const isNew = newReplica?.stored === undefined && newReplica?.status.commitIndex === 0;
    const taker = isNew ? newReplica : undefined;
    const parts = partsOf(engine, slot);
    const kept = { stateId: checkpointer.newStateId(), parts: within(parts, interval) };
    const given = { stateId: checkpointer.newStateId(), parts: within(parts, newSlot.interval) };
    let metas: Metas | undefined;
    await checkpointer.writeAlone(slot, slot.reshaping, (meta) => {
      metas = metasAfter(meta, newSlot);
      if (taker !== undefined) taker.installs.isAwaited = true;
      return [
        ...engine.lay(kept.stateId, kept.parts),
        ...engine.lay(given.stateId, given.parts),
        ...ownRows(slot, kept.stateId, metas.kept, (name) => name !== NEW_SLOT),
        ...ownRows(slot, given.stateId, metas.given, isOfBoth),
        put(internalKey(given.stateId, INTERVAL), encodeInterval(newSlot.interval)),
        put(nodeKey('state', slot.replicaId), u32(kept.stateId)),
        taker === undefined
          ? put(nodeKey('garbage', given.stateId), NOTHING)
          : put(nodeKey('state', taker.replicaId), splitPointer(given.stateId)),
        ...withoutOwnRows(slot, meta),
      ];
    });
    if (metas === undefined) return false;
    slot.reshaping.done(
      { stateId: kept.stateId, meta: metas.kept },
      await loadResident(engine, kept.stateId),
    );
    if (taker === undefined) return true;
    await give(engine, taker, { stateId: given.stateId, meta: metas.given });
    // Pass the slot time on, or the new slot's first leader would use its own wall clock, and keys could expire early.
    const { sharedMs } = slot.clock;
    if (sharedMs !== undefined) taker.clock.reported(sharedMs, true);
    return true;
  });
}

/** Installs the state in the new replica, and retries if its term changes meanwhile. If the node stops first, the next start finishes it. */
async function give(engine: PartedEngine, taker: NodeSlot, { stateId, meta }: StoredState): Promise<void> {
  const resident = await loadResident(engine, stateId);
  for (;;) {
    const { term } = taker.status;
    const outcome = await taker.installs.put({ term, stateId, meta, resident });
    taker.installs.isAwaited = outcome === 'unwanted';
    if (outcome !== 'unwanted' || taker.status.term === term) return;
  }
}

/** Carries out a merge on this node. `source`: the source's local replica, which has applied `leave`. False: not possible yet; try again. */
export function takeIn(
  { engine, checkpointer }: HandoverParts,
  slot: NodeSlot,
  source: NodeSlot,
): Promise<boolean> {
  return checkpointer.exclusive(async () => {
    if (slot.state.own.mergeSource === undefined) return true;
    if (source.reshaping.writtenMeta === undefined)
      await checkpointer.writeAlone(source, source.reshaping, () => []);
    const sourceMeta = source.reshaping.writtenMeta;
    if (sourceMeta === undefined) return false;
    const whole = { stateId: checkpointer.newStateId(), parts: together(engine, slot, source) };
    const empty = { stateId: checkpointer.newStateId(), meta: { ...sourceMeta, keys: 0 } };
    let joined: StateMeta | undefined;
    await checkpointer.writeAlone(slot, slot.reshaping, (meta) => {
      joined = { ...meta, keys: meta.keys + sourceMeta.keys };
      return [
        ...engine.lay(whole.stateId, whole.parts),
        ...ownRows(slot, whole.stateId, joined, (name) => name !== MERGE_SOURCE && name !== EXPECTED_SOURCE),
        ...ownRows(source, empty.stateId, empty.meta, (name) => name === INTERVAL),
        put(
          internalKey(empty.stateId, MERGE_TARGET),
          encodeMergeTarget({ groupId: slot.descriptor.groupId, hasAll: true }),
        ),
        put(nodeKey('state', slot.replicaId), u32(whole.stateId)),
        put(nodeKey('state', source.replicaId), u32(empty.stateId)),
        ...withoutOwnRows(slot, meta),
        ...withoutOwnRows(source, sourceMeta),
      ];
    });
    if (joined === undefined) return false;
    const [residents, emptyResident] = [
      await loadResident(engine, whole.stateId),
      await loadResident(engine, empty.stateId),
    ];
    // Target first: a request that the emptied source refuses must find its keys in the target.
    slot.reshaping.done({ stateId: whole.stateId, meta: joined }, residents);
    source.reshaping.done(empty, emptyResident);
    return true;
  });
}

interface Metas {
  readonly kept: StateMeta;
  readonly given: StateMeta;
}

function metasAfter(meta: StateMeta, { keys, members }: NewSlot): Metas {
  return {
    kept: { ...meta, keys: meta.keys - keys },
    given: { ...meta, keys, configuration: initialConfiguration({ voters: members }) },
  };
}

/** Writes of the rows that lie under a state's own id: its metadata, and the internal records that `isIts` selects. */
function ownRows(
  { state: { internal } }: NodeSlot,
  stateId: number,
  meta: StateMeta,
  isIts: (name: string) => boolean,
): readonly Put[] {
  const names = [...internal.namesFrom('')].filter(isIts);
  return [
    ...names.map((name) => put(internalKey(stateId, name), internal.get(name)!)),
    put(metaKey(stateId), encodeMeta(meta)),
  ];
}

/** Deletes the old state's own rows. Its data rows stay, as parts of the new states. */
function withoutOwnRows(slot: NodeSlot, meta: StateMeta): readonly EngineWrite[] {
  const { stateId } = slot.state;
  const rows = ownRows(slot, stateId, meta, () => true);
  return [...rows.map(({ key }) => gone(key)), gone(nodeKey('parts', stateId))];
}

/** The internal records that both halves of a split get: functions, scripts, and the bound that keeps generation numbers from being reused. */
function isOfBoth(name: string): boolean {
  return name === 'functions' || name.startsWith('script/') || name === LIVES;
}

function partsOf(engine: PartedEngine, { state }: NodeSlot): readonly StatePart[] {
  return engine.partsOf(state.stateId, state.order.whole);
}

/** The parts of both slots, in key order. The target's interval already covers both. */
function together(engine: PartedEngine, slot: NodeSlot, source: NodeSlot): readonly StatePart[] {
  const [whole, its] = [slot, source].map(({ state }) => state.own.all!) as [Interval, Interval];
  const own = partsOf(engine, slot);
  const before = within(own, { from: whole.from, to: its.from });
  const behind = within(own, { from: its.to, to: whole.to });
  return [...before, ...within(partsOf(engine, source), its), ...behind];
}

function within(parts: readonly StatePart[], interval: Interval): readonly StatePart[] {
  return parts.map((one) => ({ ...one, ...overlapOf(one, interval) })).filter((one) => !isEmpty(one));
}

type Put = EngineWrite & { kind: 'put' };
const NOTHING = Buffer.alloc(0);
const put = (key: Buffer, value: Buffer): Put => ({ kind: 'put', key, value });
const gone = (key: Buffer): EngineWrite => ({ kind: 'delete', key });
