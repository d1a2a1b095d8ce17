/**
 * The write buffer of a slot: every row whose current version may not be in the storage engine. Changes go to the
 * *active* layer. A checkpoint *freezes* that layer, writes it while commands continue, and then *thaws* it.
 *
 * Invariants:
 * - The slot's state is the engine's rows, overlaid with the frozen layer and then with the active layer. This holds
 *   however much of the frozen layer has reached the engine.
 * - At most one layer is frozen, and it never changes.
 */
import { invariant } from '../../../util/assert.js';
import { Layer } from './layer.js';

/** The buffer, or a snapshot of it, as the merged cursor sees it. */
export interface BufferView {
  /** From oldest to newest. */
  layers(): readonly Layer[];
  /** Call this before a read from the engine. The result tells afterward whether the rows may still be used. */
  guard(): () => boolean;
}

export interface BufferSnapshot extends BufferView {
  isValid(): boolean;
}

export class WriteBuffer implements BufferView {
  active: Layer;
  frozen: Layer | undefined;
  /**
   * Advances whenever a checkpoint or a snapshot takes the active rows. A cached record or page carries the epoch of
   * its write, or 0 if it was loaded.
   */
  epoch = 1;
  private frozenEpoch = 0;
  private writtenEpoch = 0;
  /** Counts the times that rows left the buffer. An engine read that began earlier may lack them. */
  private releases = 0;
  private bytesEverFrozen = 0;

  constructor(stateId: number) {
    this.active = new Layer(stateId);
  }

  get bytes(): number {
    return this.active.bytes + (this.frozen?.bytes ?? 0);
  }

  /** Grows with the active layer, but does not shrink at a checkpoint. */
  get bytesAdded(): number {
    return this.bytesEverFrozen + this.active.bytes;
  }

  /** A layer that was frozen before the slot was flushed is still written, but no longer read. */
  layers(active = this.active): readonly Layer[] {
    return this.frozen?.stateId === active.stateId ? [this.frozen, active] : [active];
  }

  get hasPacked(): boolean {
    return this.active.packed.size > 0 || (this.frozen !== undefined && this.frozen.packed.size > 0);
  }

  guard(): () => boolean {
    const { releases } = this;
    return () => releases === this.releases;
  }

  /** Like `guard`, for a read that must not see later changes. They cannot reach the engine before they are frozen. */
  guardPointInTime(): () => boolean {
    const { active } = this;
    return () => active === this.active;
  }

  /** Returns a view that ignores later changes. It needs no snapshot of the engine, and need not be closed. */
  snapshot(): BufferSnapshot {
    const copy = new Layer(this.active.stateId);
    for (const [at, table] of this.active.tables.entries()) copy.tables[at]!.copyFrom(table);
    this.epoch++;
    return { layers: () => this.layers(copy), guard: () => this.guard(), isValid: this.guardPointInTime() };
  }

  isUnwritten(epoch: number): boolean {
    return epoch > this.writtenEpoch;
  }

  /** Returns true if no checkpoint or valid snapshot can read a row of this epoch, so that it may be modified in place. */
  isMutable(epoch: number): boolean {
    return epoch === this.epoch || !this.isUnwritten(epoch);
  }

  /** Moves a key in the expiry index. */
  moveExpiry(name: string, fromMs: number | undefined, toMs: number | undefined): void {
    if (fromMs === toMs) return;
    if (fromMs !== undefined) this.active.expiries.put({ expireAtMs: fromMs, name, isDeleted: true });
    if (toMs !== undefined) this.active.expiries.put({ expireAtMs: toMs, name, isDeleted: false });
  }

  freeze(): Layer {
    const { stateId, isEmpty } = this.active;
    invariant(this.frozen === undefined, 'write buffer was frozen twice', { stateId });
    this.frozenEpoch = this.epoch++;
    this.bytesEverFrozen += this.active.bytes;
    this.frozen = new Layer(stateId);
    // An empty layer stays active, which keeps its snapshots valid.
    if (!isEmpty) [this.frozen, this.active] = [this.active, this.frozen];
    return this.frozen;
  }

  /** Releases the frozen layer, which is either synced to the engine or about to be made obsolete by `replace`. */
  thaw(): Layer {
    const { frozen } = this;
    invariant(frozen !== undefined, 'write buffer was thawed without being frozen');
    this.frozen = undefined;
    this.writtenEpoch = this.frozenEpoch;
    if (!frozen.isEmpty) this.releases++;
    frozen.packed.release();
    return frozen;
  }

  /** Switches to a new, empty state. The next checkpoint marks the current one as garbage. */
  clear(newStateId: number): void {
    const { stateId, abandonedStateIds } = this.active;
    abandonedStateIds.push(stateId);
    this.active = new Layer(newStateId, abandonedStateIds);
    this.releases++;
  }

  /** Discards all changes, and switches to a state that is in the engine. */
  replace(stateId: number): void {
    invariant(this.frozen === undefined, 'state was replaced while frozen', { stateId });
    this.active = new Layer(stateId);
    this.releases++;
  }
}
