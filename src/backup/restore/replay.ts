/**
 * Rebuilds some of a table's slots in a workspace. It loads their snapshots and replays their logs, including the
 * splits and merges, so ancestors that several slots share are replayed once.
 */
import { decodeFence, FENCE_RECORD, LOADING } from '../../bulk-load/fence.js';
import { FEATURE_LEVEL } from '../../cluster/features.js';
import { put } from '../../node/splits/handover-writes.js';
import type { StoredState } from '../../slot/checkpoint/stored-states.js';
import { keyInState, nodeKey } from '../../slot/model/key-encoding.js';
import { EXPECTED_SOURCE, MERGE_TARGET } from '../../slot/model/range-records.js';
import { initialConfiguration } from '../../slot/model/replica-descriptor.js';
import { SHARING_RECORD } from '../../slot/model/txn.js';
import { decodeMeta, type StateMeta } from '../../slot/state/record-codec.js';
import { COMMITTED_PREFIX, decodePartRecord, listParts, UNRESOLVED_PREFIX } from '../../slot/txn/part.js';
import { listTxnRecords, txnRecordName } from '../../slot/txn/txn-records.js';
import type { Base, GroupHistory, Snapshot } from '../catalog/history.js';
import { baseAt, type Lineage, traceLineage } from '../catalog/lineage.js';
import type { PackReader } from '../catalog/packs.js';
import { StoredLog } from '../catalog/stored-log.js';
import type { SlotPlan, TablePlan } from './plan.js';
import { newerRelease, ReplayedSlot } from './replayed-slot.js';
import type { RestoredSlot } from './restored-table.js';
import type { Workspace } from './workspace.js';

export interface RebuiltSlot extends RestoredSlot {
  /** The workspace has a state pointer with this id. */
  readonly replicaId: number;
  readonly wasSplitOrMerged: boolean;
}

export const EMPTY_META: StateMeta = {
  appliedIndex: 0,
  appliedTerm: 0,
  timeMs: 0,
  keys: 0,
  configuration: initialConfiguration({ voters: [] }),
};

export function lineageOf({ table }: TablePlan, slots: readonly SlotPlan[]): Lineage {
  return traceLineage(table, new Map(slots.map(({ group, index }) => [group.groupId, index])));
}

export class Replay {
  private readonly lineage: Lineage;
  private readonly featureLevel: number;
  private readonly open = new Map<Base, ReplayedSlot>();
  /** The right halves of the splits that have been replayed, until they are needed. */
  private readonly halves = new Map<Base, StoredState>();

  constructor(
    private readonly workspace: Workspace,
    private readonly packs: PackReader,
    private readonly plan: TablePlan,
    private readonly slots: readonly SlotPlan[],
  ) {
    this.lineage = lineageOf(plan, slots);
    this.featureLevel = plan.catalog.cluster.featureLevel ?? 1;
    if (this.featureLevel > FEATURE_LEVEL) throw newerRelease(this.featureLevel);
  }

  async *run(): AsyncGenerator<RebuiltSlot, void> {
    const { engine, checkpointer } = this.workspace;
    for (const { group, index, interval } of this.slots) {
      const slot = await this.take(group, index);
      await this.settle(slot, group);
      slot.close();
      const { replicaId, meta, state } = slot;
      const wasSplitOrMerged = state.ownership.interval !== undefined;
      const { phase, restoreId } = decodeFence(state.internal.get(FENCE_RECORD));
      yield {
        groupId: group.groupId,
        interval,
        engine,
        stateId: state.stateId,
        meta,
        replicaId,
        wasSplitOrMerged,
        ...(phase === LOADING && { restoreId }),
      };
    }
    // These were only replayed for the halves that split off from them.
    for (const slot of this.open.values()) {
      slot.close();
      await checkpointer.abandon(slot.replicaId);
    }
  }

  /** Returns the group's state at `index`, which no other part of the replay may use afterward. */
  private async take(group: GroupHistory, index: number): Promise<ReplayedSlot> {
    const base = baseAt(group, index)!;
    const slot = await this.advance(group, base, index);
    this.open.delete(base);
    return slot;
  }

  private async advance(group: GroupHistory, base: Base, lastIndex: number): Promise<ReplayedSlot> {
    const slot =
      this.open.get(base) ??
      (await ReplayedSlot.open(this.workspace, group.groupId, base.interval, await this.load(base)));
    this.open.set(base, slot);
    const log = new StoredLog(this.packs, group);
    const afterIndex = slot.meta.appliedIndex;
    for await (const entry of log.entries(await log.ranges(afterIndex, lastIndex), afterIndex, lastIndex)) {
      if (entry.index !== slot.meta.appliedIndex + 1) break;
      await slot.apply(entry);
      const { newSlot, mergeSource } = slot.state.ownership;
      if (newSlot !== undefined) await this.split(slot, newSlot.groupId);
      if (mergeSource !== undefined) await this.merge(slot, mergeSource);
    }
    if (slot.meta.appliedIndex !== lastIndex)
      throw new Error(`the backup lacks entry ${slot.meta.appliedIndex + 1} of Raft group ${group.groupId}`);
    await slot.checkpoint();
    return slot;
  }

  private async load(base: Base): Promise<StoredState> {
    const { parentId, index, snapshot } = base;
    if (parentId === undefined) return this.loadSnapshot(snapshot);
    const parent = this.plan.table.groups[parentId]!;
    if (!this.halves.has(base)) await this.advance(parent, baseAt(parent, index - 1)!, index);
    return this.halves.get(base)!;
  }

  private async loadSnapshot(snapshot: Snapshot | undefined): Promise<StoredState> {
    const { engine, checkpointer } = this.workspace;
    const stateId = checkpointer.newStateId();
    if (snapshot === undefined) return { stateId, meta: EMPTY_META };
    // LevelDB may lose an unsynced batch while keeping a later one.
    for await (const rows of this.packs.rows(snapshot))
      await engine.write(
        rows.map(({ key, value }) => put(keyInState(stateId, key), value)),
        { sync: true },
      );
    return { stateId, meta: decodeMeta(Buffer.from(snapshot.meta, 'base64')) };
  }

  private async split(slot: ReplayedSlot, childId: number): Promise<void> {
    const right = await slot.split();
    const base = this.plan.table.groups[childId]?.bases.find(({ parentId }) => parentId !== undefined);
    if (base !== undefined && this.lineage.replays.has(base)) this.halves.set(base, right);
    else
      await this.workspace.engine.write([put(nodeKey('garbage', right.stateId), Buffer.alloc(0))], {
        sync: true,
      });
  }

  private async merge(slot: ReplayedSlot, sourceId: number): Promise<void> {
    const source = this.plan.table.groups[sourceId];
    if (source === undefined)
      throw new Error(`the backup lacks Raft group ${sourceId}, which was merged into another`);
    await slot.checkpoint();
    await slot.merge(await this.take(source, source.lastIndex));
  }

  /**
   * Ends the transactions and any merge that were in progress at the cut. Also forgets which databases share the
   * slot's libraries, because some of them may not be restored.
   */
  private async settle(slot: ReplayedSlot, { groupId }: GroupHistory): Promise<void> {
    const { locks, internal } = slot.state;
    const { outcomes } = this.plan;
    for (const txnId of listParts(internal, UNRESOLVED_PREFIX)) {
      const { groupIds } = decodePartRecord(internal.get(UNRESOLVED_PREFIX + txnId)!);
      const commits = await outcomes.commits(txnId, groupIds);
      await slot.applyInternal({ kind: 'resolve', txnId, commits }, this.featureLevel);
    }
    for (const txnId of [...locks.lockHolders]) {
      const writeSet = await outcomes.writeSetOf(txnId, groupId);
      await slot.applyInternal({ kind: 'finish', txnId, writeSet }, this.featureLevel);
    }
    const names = [
      EXPECTED_SOURCE,
      MERGE_TARGET,
      SHARING_RECORD,
      ...internal.namesWithPrefix(COMMITTED_PREFIX),
      ...listTxnRecords(internal).map(txnRecordName),
    ];
    slot.state.publishInternal(new Map(names.map((name) => [name, undefined])));
    await slot.checkpoint();
  }
}
