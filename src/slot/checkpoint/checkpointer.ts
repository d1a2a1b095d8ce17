/**
 * Checkpoints and write backpressure. The checkpointer flushes dirty in-memory state to the storage engine,
 * off the request path, so that the binlog can be compacted. When too much data is dirty, it first makes
 * leaders slow down (`writePressure`), and as a last resort stalls a slot (`shouldStallWrites`).
 *
 * A slot is a shard, and the binlog is the Raft log that all slots of the node share. Each key has a
 * *record*, and a large value is stored in separate *pages*. *Freezing* a slot captures its dirty data as an
 * immutable copy, so that the slot can keep applying entries while the copy is written. A *state* is one
 * version of a replica's data, stored under a key prefix called the state id. The replica's *state pointer*
 * in the engine names its current state.
 *
 * A node has one checkpoint batch in flight at a time. A batch contains whole slots, each frozen between two
 * entries: its dirty records, its expiry index, its applied index and, if it changed, its state pointer. The
 * engine therefore always holds exactly the state of a slot as of the stored applied index. Every batch is
 * synced, because LevelDB may lose an unsynced batch while keeping a later one.
 *
 * Write stalls limit the size of a batch. A slot stops applying entries until it is frozen once it has
 * `checkpointBytesMax` of dirty records, or `slotDirtyBytesMax` of dirty records and pages, and its
 * checkpoint is due at half of that. Pages get the larger allowance because the longer a page stays dirty,
 * the more changes share a single write. Slots share a batch up to `checkpointBytesMax`. A larger slot gets
 * its own batch, and its new pages are written ahead of it (`slot/checkpoint/checkpoint-batch.ts`).
 *
 * A *round* checkpoints all slots, and then wakes the jobs that collect the resulting garbage
 * (`slot/checkpoint/space-reclaimer.ts`).
 */

import { type Env, pause, type Timer, yieldToEventLoop } from '../../runtime/env.js';
import type { Engine, EngineWrite } from '../../storage/engine/engine.js';
import type { UndoSpace } from '../../storage/engine/read-view.js';
import { u32 } from '../../util/bytes.js';
import { nodeKey } from '../model/key-encoding.js';
import type { Layer } from '../state/buffer/layer.js';
import type { WriteBuffer } from '../state/buffer/write-buffer.js';
import type { StateMeta } from '../state/record-codec.js';
import { exceedsBatch, type FrozenReplica, RootSwitch, writeNewPages } from './checkpoint-batch.js';
import { PageGc, type PageGcTarget } from './page-gc.js';
import { SpaceReclaimer } from './space-reclaimer.js';
import { StateGc } from './state-gc.js';
import { StateIds } from './state-ids.js';
import {
  CHECKPOINT_DUE_FILL,
  NEARLY_FULL_FILL,
  NODE_CHECKPOINT_DUE_FILL,
  WritePressure,
} from './write-pressure.js';

/** Checkpoint timing, and the dirty data limits that cause write stalls. */
export interface CheckpointSettings {
  /** Interval between rounds while little data is dirty. */
  readonly checkpointIntervalMs: number;
  /**
   * A slot stalls while it has this many bytes of dirty records that are not frozen yet. This is also the
   * maximum size of a batch with several slots.
   */
  readonly checkpointBytesMax: number;
  /** A slot stalls while it has this many dirty bytes, including pages, that are not frozen yet. */
  readonly slotDirtyBytesMax: number;
  /** A round starts immediately once the node has this many dirty bytes, or about a quarter of `dirtyBytesMax`. */
  readonly dirtyBytesTarget: number;
  /** All slots stall while the node has this many dirty bytes. */
  readonly dirtyBytesMax: number;
}

/** The members of `Slot` that the checkpointer uses. */
export interface CheckpointTarget {
  readonly replicaId: number;
  readonly state: PageGcTarget & { readonly buffer: WriteBuffer };
  /** True while the state has uncommitted changes, which cannot be checkpointed yet. */
  readonly hasUncommitted: boolean;
  /** True if the slot must stall until its state is in the engine, however little of it is dirty. */
  readonly awaitsCheckpoint?: boolean;
  /** Returns true if the slot cannot be frozen now, but has logged the entry after which it can. */
  prepareToFreeze?(): boolean;
  freeze(): { readonly frozen: Layer; readonly meta: StateMeta } | undefined;
  /** Called once the frozen state is in the engine. */
  onCheckpointed(meta: StateMeta, stateId: number): void;
  /** Called shortly after `onCheckpointed`. The frozen data is clean from then on. */
  thaw(): void;
}

/**
 * While disk space is low, a read view (a point-in-time scan) expires once its undo rows, which hold the old
 * values of rows changed since it was opened, exceed this size. A stalled backup thus cannot keep deleted
 * data on disk.
 */
const LOW_DISK_UNDO_BYTES_MAX = 16 * 1024 * 1024;
/**
 * After missing this many consecutive rounds, or one if its checkpoint is due, a slot is frozen as soon as it is
 * between two entries.
 */
const MISSED_ROUNDS_MAX = 3;
/** How long a round waits for the slots that are preparing to be frozen, and how often it checks them. */
const FREEZE_WAIT_MS = { max: 100, poll: 5 };
/**
 * `shouldStallWrites` sums the node's dirty bytes once per this many calls. The interval grows by one call
 * for every four slots.
 */
const DIRTY_SUM_INTERVAL = 32;
/** A round visits every slot, so an idle node lengthens its interval by one period for each this many slots. */
const SLOTS_PER_OMITTED_ROUND = 256;
const OMITTED_ROUNDS_MAX = 5;

/** Shows whether the engine has a slot's current state. */
export interface CheckpointStatus {
  /** The metadata of the last checkpoint, or undefined if the state has changed since. */
  readonly checkpointedMeta: StateMeta | undefined;
  /**
   * Returns true if the slot has applied exactly the entries up to this index, and no part of the next entry.
   */
  isAppliedExactlyTo(index: number): boolean;
}

/** Returns additional writes to include in a slot's checkpoint batch. */
type ExtraWrites = (meta: StateMeta) => readonly EngineWrite[];

interface FrozenSlot extends FrozenReplica {
  readonly slot: CheckpointTarget;
}

/**
 * Writes the checkpoints of all slots on a node, and applies backpressure when data becomes dirty faster than
 * checkpoints can write it. `writePressure` and `shouldStallWrites` make the backpressure decisions, and
 * `runRound` writes the checkpoints.
 */
export class Checkpointer {
  private readonly slots = new Set<CheckpointTarget>();
  private timer: Timer | undefined;
  private running: Promise<void> | undefined;
  /**
   * Tail of the promise chain that serves as the mutex for `exclusive`. Resolves when all work queued so far
   * has finished.
   */
  private lockTail: Promise<unknown> = Promise.resolve();
  private closed = false;
  private readonly ids: StateIds;
  private readonly pageGc: PageGc;
  private readonly stateGc: StateGc;
  readonly space: SpaceReclaimer;
  /** The slots that the running round has yet to freeze. */
  private remaining = new Set<CheckpointTarget>();
  /** The slots that could not be frozen in this round, each with its number of consecutive missed rounds. */
  private missedRounds = new Map<CheckpointTarget, number>();
  /**
   * State ids that hold incoming snapshots or the undo rows of read views. They are marked as garbage but
   * must not be collected yet.
   */
  private readonly reserved = new Set<number>();
  /** True if a state may have been added, replaced or abandoned since the last round. */
  private haveStatesChanged = true;
  /**
   * True while async slots have so many uncommitted changes that no more entries may be applied before they
   * commit.
   */
  isUncommittedFull = false;
  /** Number of calls to `shouldStallWrites`. */
  private stallChecks = 0;
  /** `stallChecks` advances with each entry, so an unchanged value shows that the node has been idle since that round. */
  private lastPeriodicRound = { stallChecks: -1, omitted: 0 };
  /** The node's committed dirty bytes as a fraction of `dirtyBytesMax`, when they were last summed. */
  private nodeFill = 0;
  private readonly pressure: WritePressure;
  private readonly stalled = new WeakSet<CheckpointTarget>();
  /** Number of times that a slot had to stop applying entries. */
  writeStalls = 0;

  constructor(
    private readonly env: Env,
    private readonly engine: Engine,
    readonly settings: CheckpointSettings,
    lastStateId: number,
    private readonly fatal: (error: unknown) => void,
  ) {
    this.pageGc = new PageGc(engine, (work) => this.withLock(work));
    this.stateGc = new StateGc(engine, this.reserved, (work) => this.withLock(work));
    this.ids = new StateIds(lastStateId);
    this.pressure = new WritePressure(env, engine);
    const collectors = { stateGc: this.stateGc, pageGc: this.pageGc };
    this.space = new SpaceReclaimer(env, engine, collectors, settings.checkpointIntervalMs, fatal);
  }

  /**
   * Starts the periodic rounds. The first one runs at a random point in the interval, so that nodes that
   * start together do not always write at the same time.
   */
  start(delayMs = this.settings.checkpointIntervalMs * this.env.random.float()): void {
    this.timer = this.env.after(delayMs, () => {
      this.runPeriodicRound();
      this.start(this.settings.checkpointIntervalMs);
    });
  }

  private runPeriodicRound(): void {
    const { stallChecks, lastPeriodicRound: last } = this;
    const omittedMax = Math.min(OMITTED_ROUNDS_MAX, this.slots.size / SLOTS_PER_OMITTED_ROUND);
    if (stallChecks === last.stallChecks && !this.haveStatesChanged && ++last.omitted <= omittedMax) return;
    this.lastPeriodicRound = { stallChecks, omitted: 0 };
    void this.runRound();
  }

  newStateId = (): number => this.ids.next();

  skipStateIds(last: number): void {
    this.ids.skipPast(last);
  }

  add(slot: CheckpointTarget): void {
    this.slots.add(slot);
    this.haveStatesChanged = true;
  }

  remove(slot: CheckpointTarget): void {
    this.slots.delete(slot);
    this.pageGc.remove(slot.state);
  }

  /** Durably marks the state of a permanently removed replica as garbage. Idempotent. */
  abandon(replicaId: number): Promise<void> {
    return this.exclusive(async () => {
      const pointer = nodeKey('state', replicaId);
      const stored = await this.engine.get(pointer);
      if (stored === undefined) return;
      const garbageKey = nodeKey('garbage', stored.readUInt32BE());
      const batch: EngineWrite[] = [
        { kind: 'delete', key: pointer },
        { kind: 'put', key: garbageKey, value: Buffer.alloc(0) },
      ];
      await this.engine.write(batch, { sync: true });
    });
  }

  /**
   * Reserves a state id for data from elsewhere, such as a snapshot. The id is marked as garbage on disk
   * until a state pointer refers to it, but is not collected until it is released.
   */
  reserveState(): Promise<number> {
    return this.exclusive(async () => {
      const stateId = this.newStateId();
      this.reserved.add(stateId);
      await this.stateGc.markAsGarbage(stateId, this.ids.counterWrites());
      return stateId;
    });
  }

  /** Releases a reserved id. By now the state is either in use or ordinary garbage. */
  releaseState(stateId: number): void {
    this.reserved.delete(stateId);
    this.haveStatesChanged = true;
  }

  /**
   * Reserves a state id for the undo rows of a read view. They are garbage collected once the view is closed,
   * or after a crash. The caller must either open the view inside `exclusive`, when no checkpoint is in
   * flight, or release the space.
   */
  async reserveUndoSpace(): Promise<UndoSpace> {
    const stateId = await this.reserveState();
    return {
      prefix: u32(stateId),
      mayHold: (bytes) => !this.space.isDiskLow || bytes <= LOW_DISK_UNDO_BYTES_MAX,
      yieldToEventLoop: () => yieldToEventLoop(this.env),
      release: () => this.releaseState(stateId),
    };
  }

  /** Runs `work` exclusively: no checkpoint round and no other exclusive work runs at the same time. */
  exclusive<Result>(work: () => Promise<Result>): Promise<Result> {
    return this.withLock(() => {
      this.haveStatesChanged = true;
      return work();
    });
  }

  private withLock<Result>(work: () => Promise<Result>): Promise<Result> {
    const result = this.lockTail.then(work);
    this.lockTail = result.catch(() => {});
    return result;
  }

  /**
   * Checkpoints one slot repeatedly until the engine has its current state, and adds `extraWrites` to the
   * final batch. Splits and merges need this, because they hand over rows in the engine. Must be called
   * inside `exclusive`. If the slot cannot be frozen now, `extraWrites` is not called.
   */
  async checkpointSlotNow(
    slot: CheckpointTarget,
    status: CheckpointStatus,
    extraWrites: ExtraWrites,
  ): Promise<void> {
    for (let isCurrent = false; !isCurrent;) {
      const { checkpointedMeta } = status;
      if (checkpointedMeta !== undefined)
        return this.engine.write([...this.ids.counterWrites(), ...extraWrites(checkpointedMeta)], {
          sync: true,
        });
      const freeze = slot.freeze();
      if (freeze === undefined) return;
      // The frozen state may be older than the current one, because it may have been waiting for its commit
      // or for a round.
      isCurrent = status.isAppliedExactlyTo(freeze.meta.appliedIndex);
      const frozenSlot = { slot, replicaId: slot.replicaId, ...freeze };
      await this.write([frozenSlot], isCurrent ? extraWrites(freeze.meta) : []);
    }
  }

  get dirtyBytes(): number {
    let bytes = 0;
    for (const slot of this.slots) bytes += slot.state.buffer.bytes;
    return bytes;
  }

  /**
   * Applies backpressure: returns true if the slot must not apply its next entry yet. Called before each
   * entry. Starts a round early if a lot of data is dirty.
   */
  shouldStallWrites = (slot: CheckpointTarget): boolean => {
    const isDue = this.fillOf(slot) >= CHECKPOINT_DUE_FILL;
    if ((this.missedRounds.get(slot) ?? 0) >= (isDue ? 1 : MISSED_ROUNDS_MAX))
      this.freezeBetweenEntries(slot);
    if (isDue) void this.runRound();
    // Summing over all slots for every entry would cost more than applying the entry, and exceeding the limit
    // by a few entries is harmless.
    const isSumDue = ++this.stallChecks % (DIRTY_SUM_INTERVAL + (this.slots.size >> 2)) === 0;
    if (isSumDue || this.nodeFill > 1 || this.isUncommittedFull) this.sumDirtyBytes();
    const mustStall = this.fillOf(slot) >= 1 || this.nodeFill > 1;
    if (!mustStall) this.stalled.delete(slot);
    else if (!this.stalled.has(slot)) {
      this.stalled.add(slot);
      this.writeStalls++;
    }
    return mustStall;
  };

  isAboutToFreeze(slot: CheckpointTarget): boolean {
    return this.remaining.has(slot);
  }

  /** Returns the pressure by which the slot's leader paces its proposals (`slot/checkpoint/write-pressure.ts`). */
  writePressure(slot: CheckpointTarget, unappliedBytes = 0): number {
    const fill = this.pollFill(slot);
    // While a checkpoint is overdue, the entries that are already in the log must still fit below the limit.
    const expectedFill =
      fill < CHECKPOINT_DUE_FILL ? fill : fill + unappliedBytes / this.settings.checkpointBytesMax;
    return this.pressure.at(Math.max(expectedFill, this.nodeFill), this.space.isDiskLow);
  }

  /** Returns true if background work should wait for a checkpoint before it makes more data dirty. */
  isNearlyFull(slot: CheckpointTarget): boolean {
    return Math.max(this.pollFill(slot), this.nodeFill) >= NEARLY_FULL_FILL;
  }

  private pollFill(slot: CheckpointTarget): number {
    const fill = this.fillOf(slot);
    // A leader that holds back its writes applies no entries, so nothing else would do this.
    if (fill >= CHECKPOINT_DUE_FILL) void this.runRound();
    if (this.nodeFill > NODE_CHECKPOINT_DUE_FILL) this.sumDirtyBytes();
    return fill;
  }

  /** The approximate size of the abandoned states, unused pages and dead values that await collection. */
  get garbageBytes(): number {
    return this.stateGc.garbageBytes + this.pageGc.garbageBytes + (this.engine.stats?.().garbageBytes ?? 0);
  }

  /** The highest write pressure of any slot. */
  get highestWritePressure(): number {
    let fill = (this.dirtyBytes - this.uncommittedBytes) / this.settings.dirtyBytesMax;
    for (const slot of this.slots) fill = Math.max(fill, this.fillOf(slot));
    return this.pressure.at(fill, this.space.isDiskLow);
  }

  /**
   * Frees as much disk space as possible: checkpoints all slots, deletes the data of dropped keys and replicas,
   * and runs a full compaction. Resolves when that is done, or the node shuts down.
   */
  async compact(): Promise<void> {
    // The first round may have been running already, and may lack the latest changes.
    await this.runRound();
    await this.runRound();
    await this.space.compactAll();
  }

  private sumDirtyBytes(): void {
    const { dirtyBytes, uncommittedBytes } = this;
    const { dirtyBytesTarget, dirtyBytesMax } = this.settings;
    this.env.memory.writeBuffer.set(dirtyBytes);
    // Uncommitted data has a separate limit, so that a group without a quorum cannot stall the other groups.
    this.isUncommittedFull = uncommittedBytes > dirtyBytesTarget;
    this.nodeFill = (dirtyBytes - uncommittedBytes) / dirtyBytesMax;
    if (dirtyBytes > dirtyBytesTarget || this.nodeFill > NODE_CHECKPOINT_DUE_FILL) void this.runRound();
  }

  /**
   * Freezes a slot that rounds keep missing. Under load, every round may find the slot in the middle of an
   * entry, and its log would grow without limit.
   */
  private freezeBetweenEntries(slot: CheckpointTarget): void {
    this.missedRounds.delete(slot);
    if (slot.freeze() !== undefined) void this.runRound();
  }

  private get uncommittedBytes(): number {
    let bytes = 0;
    for (const slot of this.slots) if (slot.hasUncommitted) bytes += slot.state.buffer.bytes;
    return bytes;
  }

  /** Checkpoints everything that is currently dirty. Concurrent calls share one round. */
  runRound(): Promise<void> {
    if (this.closed) return Promise.resolve();
    const write = (): Promise<void> => this.withLock(() => this.writeAll());
    this.running ??= (this.space.catchUp()?.then(write) ?? write()).then(
      () => {
        this.running = undefined;
        this.env.memory.writeBuffer.set(this.dirtyBytes);
        // A slot may have become due after the round finished writing. No other event would start another round
        // for it.
        if (this.dueSlots().some((slot) => !this.missedRounds.has(slot))) void this.runRound();
      },
      (error) => {
        this.closed = true;
        this.fatal(error);
      },
    );
    return this.running;
  }

  /** Waits for the current round to finish, and starts no more. */
  async close(): Promise<void> {
    this.timer?.cancel();
    this.closed = true;
    await this.space.close();
    await this.running;
    await this.lockTail;
    this.env.memory.writeBuffer.set(0);
  }

  private async writeAll(): Promise<void> {
    const remaining = new Set(this.slots);
    this.remaining = remaining;
    for (let waitedMs = 0; waitedMs < FREEZE_WAIT_MS.max; waitedMs += FREEZE_WAIT_MS.poll) {
      if ([...remaining].filter((slot) => slot.prepareToFreeze?.()).length === 0) break;
      await pause(this.env, FREEZE_WAIT_MS.poll);
    }
    const previouslyMissed = this.missedRounds;
    this.missedRounds = new Map();
    for (let batchNumber = 0; remaining.size > 0; batchNumber++) {
      // Slots that are due slow down writers, so they go first, even if this round has already written them. The other
      // slots go first in every second batch.
      const due = this.dueSlots();
      const order = new Set(batchNumber % 2 === 0 ? [...due, ...remaining] : [...remaining, ...due]);
      const frozenSlots = this.freezeBatch(order, remaining, previouslyMissed);
      if (frozenSlots.length > 0) await this.write(frozenSlots);
    }
    this.space.engineJob.wake();
    if (!this.haveStatesChanged) return;
    this.haveStatesChanged = false;
    this.space.stateJob.wake();
    for (const { state } of this.slots) if (this.pageGc.add(state)) this.space.pageJob.wake();
  }

  /** Freezes slots in the given order until the batch is full. */
  private freezeBatch(
    order: Iterable<CheckpointTarget>,
    remaining: Set<CheckpointTarget>,
    previouslyMissed: ReadonlyMap<CheckpointTarget, number>,
  ): FrozenSlot[] {
    const frozenSlots: FrozenSlot[] = [];
    let bytes = 0;
    for (const slot of order) {
      bytes += slot.state.buffer.active.bytes;
      if (frozenSlots.length > 0 && bytes > this.settings.checkpointBytesMax) break;
      remaining.delete(slot);
      const freeze = this.slots.has(slot) ? slot.freeze() : undefined;
      if (freeze !== undefined) frozenSlots.push({ slot, replicaId: slot.replicaId, ...freeze });
      else this.missedRounds.set(slot, 1 + (previouslyMissed.get(slot) ?? 0));
    }
    return frozenSlots;
  }

  /** Returns the slot's unfrozen data as a fraction of the amount at which it stalls. */
  private fillOf({ state, awaitsCheckpoint }: CheckpointTarget): number {
    if (awaitsCheckpoint) return 1;
    const { bytes, batchBytes } = state.buffer.active;
    const { checkpointBytesMax, slotDirtyBytesMax } = this.settings;
    return Math.max(bytes / slotDirtyBytesMax, batchBytes / checkpointBytesMax);
  }

  private dueSlots(): CheckpointTarget[] {
    return [...this.slots].filter((slot) => this.fillOf(slot) >= CHECKPOINT_DUE_FILL);
  }

  private async write(
    frozenSlots: readonly FrozenSlot[],
    extraWrites: readonly EngineWrite[] = [],
  ): Promise<void> {
    const { engine, settings } = this;
    const bytesMax = settings.checkpointBytesMax;
    /** Writes that delete the garbage markers of new states. */
    const markerDeletes: EngineWrite[] = [];
    for (const { replicaId, frozen } of frozenSlots.filter((frozenSlot) =>
      exceedsBatch(frozenSlot.frozen, bytesMax),
    )) {
      const statePointer = await engine.get(nodeKey('state', replicaId));
      if (statePointer?.readUInt32BE() !== frozen.stateId)
        markerDeletes.push(await this.stateGc.markAsGarbage(frozen.stateId, this.ids.counterWrites()));
      await writeNewPages(engine, frozen, bytesMax);
    }
    const rootSwitch = new RootSwitch(
      frozenSlots,
      [...this.ids.counterWrites(), ...markerDeletes, ...extraWrites],
      bytesMax,
    );
    await engine.write(rootSwitch, rootSwitch.options);
    // Notify the slots immediately, so that no reader is given a previous stored state, which may soon be
    // garbage collected.
    for (const { slot, frozen, meta } of frozenSlots) slot.onCheckpointed(meta, frozen.stateId);
    // Thaw one slot per event loop iteration, because thawing and eviction take time. Frozen data is still in
    // memory, so reads remain correct.
    for (const { slot, frozen } of frozenSlots) {
      slot.thaw();
      this.haveStatesChanged ||= frozen.abandonedStateIds.length > 0 || slot.state.pages.mayHaveReclaimRows;
      await yieldToEventLoop(this.env);
    }
  }
}
