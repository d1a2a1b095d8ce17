/**
 * Freezes the state of a slot (a shard) for a checkpoint. Freezing captures the dirty data as of one applied
 * index, between two entries, as an immutable copy. The slot keeps applying entries, with copy-on-write,
 * while the checkpoint writes that copy to the storage engine. *Thawing* ends this once the copy is written.
 *
 * A frozen state is released for writing only once its index is *settled*: both applied and committed. With
 * quorum replication, every applied index is committed. With asynchronous replication the leader applies
 * entries earlier, so the frozen state waits for the commit, while other slots continue to checkpoint. The
 * engine therefore never contains entries that a new leader could truncate.
 *
 * The checkpoint's Raft configuration is captured when its index commits, because configuration changes take
 * effect only then.
 */

import type { Configuration } from '../../raft/message.js';
import { invariant } from '../../util/assert.js';
import type { Applier } from '../apply/applier.js';
import type { SlotClock } from '../model/slot-clock.js';
import type { Layer } from '../state/buffer/layer.js';
import type { StateMeta } from '../state/record-codec.js';
import type { SlotState } from '../state/slot-state.js';

interface Frozen {
  readonly state: Layer;
  readonly meta: Omit<StateMeta, 'configuration'>;
  /** The Raft configuration at the frozen index. Undefined until that index is committed. */
  configuration: Configuration | undefined;
}

/** The members of `Slot` that the freezer uses. */
export interface FreezerDeps {
  /** `configuration` is the one in effect after the last settled entry. */
  readonly status: { readonly configuration: Configuration };
  wake(): void;
}

export class Freezer {
  private frozen: Frozen | undefined;

  constructor(
    private readonly state: SlotState,
    private readonly clock: SlotClock,
    private readonly applier: Pick<
      Applier<unknown>,
      'index' | 'term' | 'settledIndex' | 'isMidEntry' | 'isCatchingUp'
    >,
    private readonly deps: FreezerDeps,
  ) {}

  /**
   * Freezes the state if necessary, and returns it if it may be written now. `durableIndex` is the applied
   * index of the last checkpoint. A state that is ahead of its log (`slot/requests/early-resolution.ts`) is not frozen.
   */
  freeze(
    durableIndex: number,
    isAhead: boolean,
  ): { readonly frozen: Layer; readonly meta: StateMeta } | undefined {
    if (!isAhead) this.frozen ??= this.freezeNow(durableIndex);
    if (this.frozen?.configuration === undefined) return undefined;
    const { state, meta, configuration } = this.frozen;
    return { frozen: state, meta: { ...meta, configuration } };
  }

  onSettled(index: number): void {
    if (this.frozen?.meta.appliedIndex === index) this.frozen.configuration = this.deps.status.configuration;
  }

  /** Called once the frozen state is in the engine, or has been dropped because another state replaces it. */
  thaw(): void {
    if (this.frozen === undefined) return;
    this.state.thaw();
    this.frozen = undefined;
  }

  /**
   * Drops the frozen state, because the state is about to be replaced. No write of the frozen state may be in
   * flight.
   */
  drop(): void {
    if (this.frozen !== undefined) this.state.buffer.thaw();
    this.frozen = undefined;
  }

  private freezeNow(durableIndex: number): Frozen | undefined {
    const { applier, state, clock } = this;
    // While settled entries are reapplied after a rollback, the slot's configuration belongs to a later
    // index.
    if (applier.isMidEntry || applier.isCatchingUp) return undefined;
    const { index } = applier;
    invariant(index >= durableIndex, 'applied index is behind the last checkpoint', { index, durableIndex });
    if (index === durableIndex && !state.hasUnwritten) return undefined;
    const meta = {
      appliedIndex: applier.index,
      appliedTerm: applier.term,
      timeMs: clock.lastStampMs,
      keys: state.keys,
    };
    const isCommitted = applier.index === applier.settledIndex;
    // The slot may have been stalled, and can now accept more dirty data.
    this.deps.wake();
    return {
      state: state.buffer.freeze(),
      meta,
      configuration: isCommitted ? this.deps.status.configuration : undefined,
    };
  }
}
