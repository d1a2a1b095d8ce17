/**
 * Writes what changed in memory to the engine, off the reply path: the step that lets the binlog be freed.
 *
 * A node has one synced batch in flight. It holds whole slots, each frozen between two entries: its dirty records, its
 * expiry index, its applied index and, where it changed, the pointer to its state. So what the engine holds of a slot is
 * always its state after exactly the entries up to the stored applied index. Every batch
 * is synced: LevelDB may lose an unsynced batch and keep a later one.
 *
 * A batch is bounded, because a slot stops applying until it is frozen when it has `checkpointBytesMax` of dirty records, or `slotDirtyBytesMax`
 * of records and pages. Pages get the larger allowance because the longer a page stays dirty, the more changes share its one write. Slots
 * share a batch up to `checkpointBytesMax`; a slot with more gets a batch of its own, and its new pages are written before it (checkpoint-batch.ts).
 *
 * A *round* checkpoints all slots, and then does some *clearing*: it deletes abandoned states (state-gc.ts) and unused pages (page-gc.ts).
 * If the disk is low, it finally has the engine return the space of deleted rows (space-reclaimer.ts).
 */

import { type Env, pause, type Timer, yieldToEventLoop } from '../../runtime/env.js';
import type { Engine, EngineWrite } from '../../storage/engine/engine.js';
import type { UndoSpace } from '../../storage/engine/read-view.js';
import { EngineReopened } from '../../storage/engine/reopening-engine.js';
import { u32 } from '../../util/bytes.js';
import { nodeKey } from '../model/key-encoding.js';
import type { StateMeta } from '../state/record-codec.js';
import type { FrozenState } from '../state/slot-state.js';
import { exceedsBatch, type FrozenReplica, RootSwitch, writeNewPages } from './checkpoint-batch.js';
import { PageGc, type PageGcTarget } from './page-gc.js';
import { SpaceReclaimer } from './space-reclaimer.js';
import { StateGc } from './state-gc.js';
import { StateIds } from './state-ids.js';

/** When checkpoints are written, and how much may wait for them. */
export interface CheckpointSettings {
  /** Time between two rounds when little is dirty. */
  readonly checkpointIntervalMs: number;
  /** A slot stops applying while it has this many bytes of dirty records not yet frozen. A batch of several slots is at most this large. */
  readonly checkpointBytesMax: number;
  /** A slot stops applying while it has this many dirty bytes not yet frozen, pages included. */
  readonly slotDirtyBytesMax: number;
  /** A round starts at once when the node has this much dirty. */
  readonly dirtyBytesTarget: number;
  /** Applying waits while the node has this much dirty. */
  readonly dirtyBytesMax: number;
  /** Pause between two steps of clearing: clients should have most of the time until the next round. */
  readonly gcPauseMs: number;
}

/** The parts of a slot that the checkpointer uses. */
export interface CheckpointTarget {
  readonly replicaId: number;
  readonly state: PageGcTarget & { readonly dirtyBytes: number; readonly unfrozenBytes: number };
  /** True while the state has uncommitted changes: a checkpoint of all of it must wait. */
  readonly hasUncommitted: boolean;
  freeze(): { readonly frozen: FrozenState; readonly meta: StateMeta } | undefined;
  /** Called when the frozen state is in the engine. */
  onCheckpointed(meta: StateMeta, stateId: number): void;
  /** Called soon after `onCheckpointed`: what was frozen is clean from now on. */
  thaw(): void;
}

/** Steps of clearing in one round, for abandoned states and for large keys each: checkpoints must not wait for long. */
export const GC_STEPS_MAX = 50;
/** While the disk is low, clearing is urgent: a round takes this many steps, without pauses. */
const LOW_DISK_GC_STEPS_MAX = 500;
/** While the disk is low, a view expires when its undo rows exceed this size. A stalled backup must not keep deleted data on the disk. */
const LOW_DISK_UNDO_BYTES_MAX = 16 * 1024 * 1024;
/** After missing this many rounds in a row, a slot is frozen as soon as it is between two entries. */
const MISSED_ROUNDS_MAX = 3;
/** `shouldStallWrites` sums the node's dirty bytes once in this many calls, plus one for every four slots. */
const DIRTY_SUM_INTERVAL = 32;

/** Compares a slot's state with the engine's. */
export interface CheckpointStatus {
  /** The meta of the last checkpoint, if nothing has changed since; else undefined. */
  readonly checkpointedMeta: StateMeta | undefined;
  /** Whether the slot has applied exactly up to this index, and no part of the next entry. */
  isAppliedExactlyTo(index: number): boolean;
}

/** Further writes for a slot's checkpoint. */
type ExtraWrites = (meta: StateMeta) => readonly EngineWrite[];

interface FrozenSlot extends FrozenReplica {
  readonly slot: CheckpointTarget;
}

export class Checkpointer {
  private readonly slots = new Set<CheckpointTarget>();
  private timer: Timer | undefined;
  private running: Promise<void> | undefined;
  /** Resolves when all work that was asked for so far has ended. */
  private lockTail: Promise<unknown> = Promise.resolve();
  /** How many calls wait for their turn. */
  private queued = 0;
  private closed = false;
  private readonly ids: StateIds;
  private gcSteps = 0;
  private readonly pageGc: PageGc;
  private readonly stateGc: StateGc;
  private readonly space: SpaceReclaimer;
  /** Slots that could not be frozen in this round, each with the number of rounds in a row that it has missed. */
  private missedRounds = new Map<CheckpointTarget, number>();
  /** State ids that hold arriving snapshots or the undo rows of views: garbage that must not be cleared. */
  private readonly reserved = new Set<number>();
  /** True while all slots together have more dirty than `dirtyBytesMax`, apart from what waits for commits: none may apply more. */
  private isNodeStalled = false;
  /** True when async slots hold so many uncommitted changes that no more entries may be applied before their commit. */
  isUncommittedFull = false;
  /** How often `shouldStallWrites` was called. */
  private stallChecks = 0;

  constructor(
    private readonly env: Env,
    private readonly engine: Engine,
    readonly settings: CheckpointSettings,
    lastStateId: number,
    private readonly fatal: (error: unknown) => void,
  ) {
    this.pageGc = new PageGc(engine);
    this.stateGc = new StateGc(engine, this.reserved);
    this.ids = new StateIds(lastStateId);
    this.space = new SpaceReclaimer(env, engine);
  }

  /** Starts the rounds. The first comes at a random time within the interval, so that nodes that start together don't always write together. */
  start(delayMs = this.settings.checkpointIntervalMs * this.env.random.float()): void {
    this.timer = this.env.after(delayMs, () => {
      void this.runRound();
      this.start(this.settings.checkpointIntervalMs);
    });
  }

  newStateId = (): number => this.ids.next();

  skipStateIds(last: number): void {
    this.ids.skipPast(last);
  }

  add(slot: CheckpointTarget): void {
    this.slots.add(slot);
  }

  remove(slot: CheckpointTarget): void {
    this.slots.delete(slot);
  }

  /** Called for a replica that was removed for good: its state in the engine becomes garbage, synced. Idempotent. */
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

  /** Reserves a state id for data from elsewhere. It is garbage on disk until a pointer names it, and isn't cleared until it is released. */
  reserveState(): Promise<number> {
    return this.exclusive(async () => {
      const stateId = this.newStateId();
      this.reserved.add(stateId);
      await this.stateGc.markAsGarbage(stateId, this.ids.counterWrites());
      return stateId;
    });
  }

  /** Releases the id: the state is in use by now, or garbage like any other. */
  releaseState(stateId: number): void {
    this.reserved.delete(stateId);
  }

  /**
   * Reserves a state id for the undo rows of a view. They are cleared like any garbage, once the view is closed or after a crash.
   * Open the view within `exclusive`, when no checkpoint is in flight, or else release the space.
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

  /** Reports each sample of the disk's free space. */
  setDiskLow(isLow: boolean): void {
    this.space.setDiskLow(isLow);
  }

  /** Runs work during which no round of checkpoints may run, nor other work of this kind. */
  exclusive<Result>(work: () => Promise<Result>): Promise<Result> {
    this.queued++;
    const result = this.lockTail.then(() => {
      this.queued--;
      return work();
    });
    this.lockTail = result.catch(() => {});
    return result;
  }

  /**
   * Writes checkpoints of this slot alone until the engine has its present state, the last one in one batch with `more`. Splits and merges need
   * that, because they hand over the engine's rows. Call it only within `exclusive`. If the slot can't be frozen now, `more` is not called.
   */
  async checkpointSlotNow(
    slot: CheckpointTarget,
    status: CheckpointStatus,
    extraWrites: ExtraWrites,
  ): Promise<void> {
    for (let isCurrent = false; !isCurrent; ) {
      const { checkpointedMeta } = status;
      if (checkpointedMeta !== undefined)
        return this.engine.write([...this.ids.counterWrites(), ...extraWrites(checkpointedMeta)], {
          sync: true,
        });
      const freeze = slot.freeze();
      if (freeze === undefined) return;
      // The frozen state may be older than the present one: it may have waited for its commit, or for a round.
      isCurrent = status.isAppliedExactlyTo(freeze.meta.appliedIndex);
      const frozenSlot = { slot, replicaId: slot.replicaId, ...freeze };
      await this.write([frozenSlot], isCurrent ? extraWrites(freeze.meta) : []);
    }
  }

  get dirtyBytes(): number {
    let bytes = 0;
    for (const slot of this.slots) bytes += slot.state.dirtyBytes;
    return bytes;
  }

  /** Whether the slot must not apply its next entry yet. Called before each entry; starts a round early when much is dirty. */
  shouldStallWrites = (slot: CheckpointTarget): boolean => {
    if ((this.missedRounds.get(slot) ?? 0) >= MISSED_ROUNDS_MAX) this.freezeBetweenEntries(slot);
    if (this.isOverDirtyLimit(slot)) {
      void this.runRound();
      return true;
    }
    // Summing all slots at every entry would cost more than applying it; a few entries more are no harm.
    const isSumDue = ++this.stallChecks % (DIRTY_SUM_INTERVAL + (this.slots.size >> 2)) === 0;
    if (!isSumDue && !this.isNodeStalled && !this.isUncommittedFull) return false;
    const { dirtyBytes, uncommittedBytes } = this;
    const { dirtyBytesTarget, dirtyBytesMax } = this.settings;
    if (dirtyBytes > dirtyBytesTarget) void this.runRound();
    // A group without a majority must not hold up the others: what waits for a commit has a bound of its own.
    this.isUncommittedFull = uncommittedBytes > dirtyBytesTarget;
    this.isNodeStalled = dirtyBytes - uncommittedBytes > dirtyBytesMax;
    return this.isNodeStalled;
  };

  /** Freezes a slot that rounds keep missing. Under load every round may find it in the middle of an entry, and its log would grow without end. */
  private freezeBetweenEntries(slot: CheckpointTarget): void {
    this.missedRounds.delete(slot);
    if (slot.freeze() !== undefined) void this.runRound();
  }

  private get uncommittedBytes(): number {
    let bytes = 0;
    for (const slot of this.slots) if (slot.hasUncommitted) bytes += slot.state.dirtyBytes;
    return bytes;
  }

  /** Writes everything that is dirty now; concurrent calls share one round. */
  runRound(): Promise<void> {
    if (this.closed) return Promise.resolve();
    this.running ??= this.exclusive(() => this.writeAll()).then(
      () => {
        this.running = undefined;
        // A slot became full when the round had nothing left to write: no other event would begin another round.
        if (this.stalledSlots().some((slot) => !this.missedRounds.has(slot))) void this.runRound();
      },
      (error) => {
        this.closed = true;
        this.fatal(error);
      },
    );
    return this.running;
  }

  /** Lets a round in flight end; starts none. */
  async close(): Promise<void> {
    this.timer?.cancel();
    this.closed = true;
    await this.running;
    await this.lockTail;
  }

  private async writeAll(): Promise<void> {
    const remaining = new Set(this.slots);
    const previouslyMissed = this.missedRounds;
    this.missedRounds = new Map();
    for (let batchNumber = 0; remaining.size > 0; batchNumber++) {
      // Full slots hold up writers, so they come first, even if this round has already written them. Every second batch the others come first.
      const stalled = this.stalledSlots();
      const order = new Set(batchNumber % 2 === 0 ? [...stalled, ...remaining] : [...remaining, ...stalled]);
      const frozenSlots = this.freezeBatch(order, remaining, previouslyMissed);
      if (frozenSlots.length > 0) await this.write(frozenSlots);
    }
    try {
      this.gcSteps = 0;
      await this.stateGc.collect(() => this.acquireGcStep());
      this.gcSteps = 0;
      const states = [...this.slots].map(({ state }) => state);
      await this.pageGc.runRound(states, () => this.acquireGcStep());
      if (!this.closed) await this.space.runRound(() => !this.hasUrgentWork);
    } catch (error) {
      // The disk was full meanwhile. The next round writes the rest.
      if (!(error instanceof EngineReopened)) throw error;
    }
  }

  /** Freezes slots in this order until a batch is full. */
  private freezeBatch(
    order: Iterable<CheckpointTarget>,
    remaining: Set<CheckpointTarget>,
    previouslyMissed: ReadonlyMap<CheckpointTarget, number>,
  ): FrozenSlot[] {
    const frozenSlots: FrozenSlot[] = [];
    let bytes = 0;
    for (const slot of order) {
      bytes += slot.state.unfrozenBytes;
      if (frozenSlots.length > 0 && bytes > this.settings.checkpointBytesMax) break;
      remaining.delete(slot);
      const freeze = this.slots.has(slot) ? slot.freeze() : undefined;
      if (freeze !== undefined) frozenSlots.push({ slot, replicaId: slot.replicaId, ...freeze });
      else this.missedRounds.set(slot, 1 + (previouslyMissed.get(slot) ?? 0));
    }
    return frozenSlots;
  }

  private isOverDirtyLimit({ state }: CheckpointTarget): boolean {
    const { unfrozenBytes, pages } = state;
    const { checkpointBytesMax, slotDirtyBytesMax } = this.settings;
    return unfrozenBytes >= slotDirtyBytesMax || unfrozenBytes - pages.unfrozenBytes >= checkpointBytesMax;
  }

  private stalledSlots(): CheckpointTarget[] {
    return [...this.slots].filter((slot) => this.isOverDirtyLimit(slot));
  }

  private async write(
    frozenSlots: readonly FrozenSlot[],
    extraWrites: readonly EngineWrite[] = [],
  ): Promise<void> {
    const { engine, settings } = this;
    const bytesMax = settings.checkpointBytesMax;
    /** Writes that remove the garbage marks from new states. */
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
    await engine.write(rootSwitch, { sync: true });
    // At once: a reader must not be given the slot's previous stored state, which may be cleared soon.
    for (const { slot, frozen, meta } of frozenSlots) slot.onCheckpointed(meta, frozen.stateId);
    // Each in a turn of its own, as thawing and evicting take time. What is still frozen is also in memory, so reads are correct.
    for (const { slot } of frozenSlots) {
      slot.thaw();
      await yieldToEventLoop(this.env);
    }
  }

  /** Whether the round may take one more step of clearing. Pauses first: clearing is not urgent, and clients need the processor. */
  private async acquireGcStep(): Promise<boolean> {
    const gcPauseMs = this.space.isDiskLow ? 0 : this.settings.gcPauseMs;
    if (this.gcSteps > 0 && gcPauseMs > 0 && this.mayRunGc) await pause(this.env, gcPauseMs);
    const { mayRunGc } = this;
    if (mayRunGc) this.gcSteps++;
    return mayRunGc;
  }

  private get mayRunGc(): boolean {
    const stepsMax = this.space.isDiskLow ? LOW_DISK_GC_STEPS_MAX : GC_STEPS_MAX;
    return this.gcSteps === 0 || (this.gcSteps < stepsMax && !this.hasUrgentWork);
  }

  private get hasUrgentWork(): boolean {
    const { closed, queued, dirtyBytes, settings } = this;
    return closed || queued > 0 || dirtyBytes > settings.dirtyBytesTarget || this.stalledSlots().length > 0;
  }
}
