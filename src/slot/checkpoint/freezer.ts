/**
 * Freezes a slot's state for a checkpoint: at one applied index, between entries, and written only when that index is committed.
 *
 * In a quorum group every applied index is committed. An async leader applies earlier: it freezes its present state and goes on by copying on
 * write. The frozen state waits for the commit, while the checkpoints of other slots go on. So the engine never holds entries that a new leader
 * may truncate. The checkpoint's configuration (the members) is taken when its index commits, because configurations take effect only then.
 */

import type { Configuration } from '../../raft/message.js';
import { invariant } from '../../util/assert.js';
import type { Applier } from '../apply/applier.js';
import type { SlotClock } from '../model/slot-clock.js';
import type { StateMeta } from '../state/record-codec.js';
import type { FrozenState, SlotState } from '../state/slot-state.js';

interface Frozen {
  readonly state: FrozenState;
  readonly meta: Omit<StateMeta, 'configuration'>;
  /** The configuration at the frozen index; undefined until that is committed. */
  configuration: Configuration | undefined;
}

/** The slot (slot.ts) as its freezer sees it. */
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

  /** The frozen state, if it may be written now. */
  freeze(durableIndex: number): { readonly frozen: FrozenState; readonly meta: StateMeta } | undefined {
    this.frozen ??= this.freezeNow(durableIndex);
    if (this.frozen?.configuration === undefined) return undefined;
    const { state, meta, configuration } = this.frozen;
    return { frozen: state, meta: { ...meta, configuration } };
  }

  onSettled(index: number): void {
    if (this.frozen?.meta.appliedIndex === index) this.frozen.configuration = this.deps.status.configuration;
  }

  /** Called when the frozen state is in the engine, or was dropped because another state replaces it. */
  thaw(): void {
    if (this.frozen === undefined) return;
    this.state.thaw();
    this.frozen = undefined;
  }

  /** Drops the frozen state, as the state will be replaced; nothing of it is on its way to the engine. */
  drop(): void {
    if (this.frozen !== undefined) this.state.dropFrozen();
    this.frozen = undefined;
  }

  private freezeNow(durableIndex: number): Frozen | undefined {
    const { applier, state, clock } = this;
    // While settled entries are applied again after a rollback, the host's configuration is that of a later index.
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
    // Applying may have waited for this: there is room for more dirty data now.
    this.deps.wake();
    return {
      state: state.freeze(),
      meta,
      configuration: isCommitted ? this.deps.status.configuration : undefined,
    };
  }
}
