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

import { type Env, nextTurn, pause, type Timer } from '../../runtime/env.js';
import type { Engine, EngineWrite } from '../../storage/engine/engine.js';
import type { UndoSpace } from '../../storage/engine/read-view.js';
import { EngineReopened } from '../../storage/engine/reopening-engine.js';
import { u32 } from '../../util/bytes.js';
import { nodeKey } from '../model/key-encoding.js';
import type { StateMeta } from '../state/record-codec.js';
import type { FrozenState } from '../state/slot-state.js';
import { type FrozenReplica, isLarge, RootSwitch, writeAhead } from './checkpoint-batch.js';
import { type Reclaimable, Reclaimer } from './page-gc.js';
import { SpaceReclaimer } from './space-reclaimer.js';
import { Garbage } from './state-gc.js';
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
  readonly clearingRestMs: number;
}

/** The parts of a slot that the checkpointer uses. */
export interface Checkpointed {
  readonly replicaId: number;
  readonly state: Reclaimable & { readonly dirtyBytes: number; readonly unfrozenBytes: number };
  /** True while the state has uncommitted changes: a checkpoint of all of it must wait. */
  readonly hasUncommitted: boolean;
  freeze(): { readonly frozen: FrozenState; readonly meta: StateMeta } | undefined;
  /** Called when the frozen state is in the engine. */
  checkpointed(meta: StateMeta, stateId: number): void;
  /** Called soon after `checkpointed`: what was frozen is clean from now on. */
  thaw(): void;
}

/** Steps of clearing in one round, for abandoned states and for large keys each: checkpoints must not wait for long. */
export const CLEARED_STEPS_MAX = 50;
/** While the disk is low, clearing is urgent: a round takes this many steps, without pauses. */
const LOW_DISK_STEPS_MAX = 500;
/** While the disk is low, a view expires when its undo rows exceed this size. A stalled backup must not keep deleted data on the disk. */
const LOW_DISK_UNDO_BYTES_MAX = 16 * 1024 * 1024;
/** After missing this many rounds in a row, a slot is frozen as soon as it is between two entries. */
const REFUSED_MAX = 3;
/** `mustWait` sums the node's dirty bytes once in this many calls, plus one for every four slots. */
const SUM_EVERY = 32;

/** Compares a slot's state with the engine's. */
export interface WrittenNow {
  /** The meta of the last checkpoint, if nothing has changed since; else undefined. */
  readonly writtenMeta: StateMeta | undefined;
  /** Whether the slot has applied exactly up to this index, and no part of the next entry. */
  isAt(index: number): boolean;
}

/** Further writes for a slot's checkpoint. */
type MoreWrites = (meta: StateMeta) => readonly EngineWrite[];

interface FrozenSlot extends FrozenReplica {
  readonly slot: Checkpointed;
}

export class Checkpointer {
  private readonly slots = new Set<Checkpointed>();
  private timer: Timer | undefined;
  private running: Promise<void> | undefined;
  /** Resolves when all work that was asked for so far has ended. */
  private turn: Promise<unknown> = Promise.resolve();
  /** How many calls wait for their turn. */
  private queued = 0;
  private closed = false;
  private readonly ids: StateIds;
  private clearedSteps = 0;
  private readonly reclaimer: Reclaimer;
  private readonly garbage: Garbage;
  private readonly space: SpaceReclaimer;
  /** Slots that could not be frozen in this round, each with the number of rounds in a row that it has missed. */
  private refused = new Map<Checkpointed, number>();
  /** State ids that hold arriving snapshots or the undo rows of views: garbage that must not be cleared. */
  private readonly reserved = new Set<number>();
  /** True while all slots together have more dirty than `dirtyBytesMax`, apart from what waits for commits: none may apply more. */
  private isNodeFull = false;
  /** True when async slots hold so many uncommitted changes that no more entries may be applied before their commit. */
  isUncommittedFull = false;
  /** How often `mustWait` was called. */
  private checks = 0;

  constructor(
    private readonly env: Env,
    private readonly engine: Engine,
    readonly settings: CheckpointSettings,
    lastStateId: number,
    private readonly fatal: (why: unknown) => void,
  ) {
    this.reclaimer = new Reclaimer(engine);
    this.garbage = new Garbage(engine, this.reserved);
    this.ids = new StateIds(lastStateId);
    this.space = new SpaceReclaimer(env, engine);
  }

  /** Starts the rounds. The first comes at a random time within the interval, so that nodes that start together don't always write together. */
  start(delayMs = this.settings.checkpointIntervalMs * this.env.random.float()): void {
    this.timer = this.env.after(delayMs, () => {
      void this.round();
      this.start(this.settings.checkpointIntervalMs);
    });
  }

  newStateId = (): number => this.ids.next();

  skipStateIds(last: number): void {
    this.ids.skip(last);
  }

  add(slot: Checkpointed): void {
    this.slots.add(slot);
  }

  remove(slot: Checkpointed): void {
    this.slots.delete(slot);
  }

  /** Called for a replica that was removed for good: its state in the engine becomes garbage, synced. Idempotent. */
  abandon(replicaId: number): Promise<void> {
    return this.exclusive(async () => {
      const pointer = nodeKey('state', replicaId);
      const stored = await this.engine.get(pointer);
      if (stored === undefined) return;
      const garbage = nodeKey('garbage', stored.readUInt32BE());
      const batch: EngineWrite[] = [
        { kind: 'delete', key: pointer },
        { kind: 'put', key: garbage, value: Buffer.alloc(0) },
      ];
      await this.engine.write(batch, { sync: true });
    });
  }

  /** Reserves a state id for data from elsewhere. It is garbage on disk until a pointer names it, and isn't cleared until it is released. */
  reserveState(): Promise<number> {
    return this.exclusive(async () => {
      const stateId = this.newStateId();
      this.reserved.add(stateId);
      await this.garbage.mark(stateId, this.ids.counterWrites());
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
      yieldTurn: () => nextTurn(this.env),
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
    const result = this.turn.then(() => {
      this.queued--;
      return work();
    });
    this.turn = result.catch(() => {});
    return result;
  }

  /**
   * Writes checkpoints of this slot alone until the engine has its present state, the last one in one batch with `more`. Splits and merges need
   * that, because they hand over the engine's rows. Call it only within `exclusive`. If the slot can't be frozen now, `more` is not called.
   */
  async writeAlone(slot: Checkpointed, now: WrittenNow, more: MoreWrites): Promise<void> {
    for (let isNow = false; !isNow; ) {
      const { writtenMeta } = now;
      if (writtenMeta !== undefined)
        return this.engine.write([...this.ids.counterWrites(), ...more(writtenMeta)], { sync: true });
      const freeze = slot.freeze();
      if (freeze === undefined) return;
      // The frozen state may be older than the present one: it may have waited for its commit, or for a round.
      isNow = now.isAt(freeze.meta.appliedIndex);
      const taken = { slot, replicaId: slot.replicaId, ...freeze };
      await this.write([taken], isNow ? more(freeze.meta) : []);
    }
  }

  get dirtyBytes(): number {
    let bytes = 0;
    for (const slot of this.slots) bytes += slot.state.dirtyBytes;
    return bytes;
  }

  /** Whether the slot must not apply its next entry yet. Called before each entry; starts a round early when much is dirty. */
  mustWait = (slot: Checkpointed): boolean => {
    if ((this.refused.get(slot) ?? 0) >= REFUSED_MAX) this.freezeBetweenEntries(slot);
    if (this.isFull(slot)) {
      void this.round();
      return true;
    }
    // Summing all slots at every entry would cost more than applying it; a few entries more are no harm.
    const isDue = ++this.checks % (SUM_EVERY + (this.slots.size >> 2)) === 0;
    if (!isDue && !this.isNodeFull && !this.isUncommittedFull) return false;
    const { dirtyBytes, uncommittedBytes } = this;
    const { dirtyBytesTarget, dirtyBytesMax } = this.settings;
    if (dirtyBytes > dirtyBytesTarget) void this.round();
    // A group without a majority must not hold up the others: what waits for a commit has a bound of its own.
    this.isUncommittedFull = uncommittedBytes > dirtyBytesTarget;
    this.isNodeFull = dirtyBytes - uncommittedBytes > dirtyBytesMax;
    return this.isNodeFull;
  };

  /** Freezes a slot that rounds keep missing. Under load every round may find it in the middle of an entry, and its log would grow without end. */
  private freezeBetweenEntries(slot: Checkpointed): void {
    this.refused.delete(slot);
    if (slot.freeze() !== undefined) void this.round();
  }

  private get uncommittedBytes(): number {
    let bytes = 0;
    for (const slot of this.slots) if (slot.hasUncommitted) bytes += slot.state.dirtyBytes;
    return bytes;
  }

  /** Writes everything that is dirty now; concurrent calls share one round. */
  round(): Promise<void> {
    if (this.closed) return Promise.resolve();
    this.running ??= this.exclusive(() => this.writeAll()).then(
      () => {
        this.running = undefined;
        // A slot became full when the round had nothing left to write: no other event would begin another round.
        if (this.fullSlots().some((slot) => !this.refused.has(slot))) void this.round();
      },
      (why) => {
        this.closed = true;
        this.fatal(why);
      },
    );
    return this.running;
  }

  /** Lets a round in flight end; starts none. */
  async close(): Promise<void> {
    this.timer?.cancel();
    this.closed = true;
    await this.running;
    await this.turn;
  }

  private async writeAll(): Promise<void> {
    const left = new Set(this.slots);
    const refusedBefore = this.refused;
    this.refused = new Map();
    for (let turn = 0; left.size > 0; turn++) {
      // Full slots hold up writers, so they come first, even if this round has already written them. Every second batch the others come first.
      const full = this.fullSlots();
      const order = new Set(turn % 2 === 0 ? [...full, ...left] : [...left, ...full]);
      const taken = this.freezeSome(order, left, refusedBefore);
      if (taken.length > 0) await this.write(taken);
    }
    try {
      this.clearedSteps = 0;
      await this.garbage.clear(() => this.takeStep());
      this.clearedSteps = 0;
      const states = [...this.slots].map(({ state }) => state);
      await this.reclaimer.round(states, () => this.takeStep());
      if (!this.closed) await this.space.round(() => !this.hasUrgentWork);
    } catch (why) {
      // The disk was full meanwhile. The next round writes the rest.
      if (!(why instanceof EngineReopened)) throw why;
    }
  }

  /** Freezes slots in this order until a batch is full. */
  private freezeSome(
    order: Iterable<Checkpointed>,
    left: Set<Checkpointed>,
    refusedBefore: ReadonlyMap<Checkpointed, number>,
  ): FrozenSlot[] {
    const taken: FrozenSlot[] = [];
    let bytes = 0;
    for (const slot of order) {
      bytes += slot.state.unfrozenBytes;
      if (taken.length > 0 && bytes > this.settings.checkpointBytesMax) break;
      left.delete(slot);
      const freeze = this.slots.has(slot) ? slot.freeze() : undefined;
      if (freeze !== undefined) taken.push({ slot, replicaId: slot.replicaId, ...freeze });
      else this.refused.set(slot, 1 + (refusedBefore.get(slot) ?? 0));
    }
    return taken;
  }

  private isFull({ state }: Checkpointed): boolean {
    const { unfrozenBytes, pages } = state;
    const { checkpointBytesMax, slotDirtyBytesMax } = this.settings;
    return unfrozenBytes >= slotDirtyBytesMax || unfrozenBytes - pages.unfrozenBytes >= checkpointBytesMax;
  }

  private fullSlots(): Checkpointed[] {
    return [...this.slots].filter((slot) => this.isFull(slot));
  }

  private async write(taken: readonly FrozenSlot[], more: readonly EngineWrite[] = []): Promise<void> {
    const { engine, settings } = this;
    const bytesMax = settings.checkpointBytesMax;
    /** Writes that remove the garbage marks from new states. */
    const unmarks: EngineWrite[] = [];
    for (const { replicaId, frozen } of taken.filter((one) => isLarge(one.frozen, bytesMax))) {
      const named = await engine.get(nodeKey('state', replicaId));
      if (named?.readUInt32BE() !== frozen.stateId)
        unmarks.push(await this.garbage.mark(frozen.stateId, this.ids.counterWrites()));
      await writeAhead(engine, frozen, bytesMax);
    }
    const rootSwitch = new RootSwitch(taken, [...this.ids.counterWrites(), ...unmarks, ...more], bytesMax);
    await engine.write(rootSwitch, { sync: true });
    // At once: a reader must not be given the slot's previous stored state, which may be cleared soon.
    for (const { slot, frozen, meta } of taken) slot.checkpointed(meta, frozen.stateId);
    // Each in a turn of its own, as thawing and evicting take time. What is still frozen is also in memory, so reads are correct.
    for (const { slot } of taken) {
      slot.thaw();
      await nextTurn(this.env);
    }
  }

  /** Whether the round may take one more step of clearing. Pauses first: clearing is not urgent, and clients need the processor. */
  private async takeStep(): Promise<boolean> {
    const clearingRestMs = this.space.isDiskLow ? 0 : this.settings.clearingRestMs;
    if (this.clearedSteps > 0 && clearingRestMs > 0 && this.mayClear) await pause(this.env, clearingRestMs);
    const { mayClear } = this;
    if (mayClear) this.clearedSteps++;
    return mayClear;
  }

  private get mayClear(): boolean {
    const stepsMax = this.space.isDiskLow ? LOW_DISK_STEPS_MAX : CLEARED_STEPS_MAX;
    return this.clearedSteps === 0 || (this.clearedSteps < stepsMax && !this.hasUrgentWork);
  }

  private get hasUrgentWork(): boolean {
    const { closed, queued, dirtyBytes, settings } = this;
    return closed || queued > 0 || dirtyBytes > settings.dirtyBytesTarget || this.fullSlots().length > 0;
  }
}
