/**
 * Rolls a replica's state back to its last checkpoint, because the state has changes that the log turns out not to
 * have (`slot/async/early-apply.ts` and `slot/requests/early-resolution.ts`). A checkpoint never contains such changes. The
 * applier then reads the committed entries after it from the binlog again.
 */
import type { Engine } from '../../storage/engine/engine.js';
import { invariant } from '../../util/assert.js';
import type { Applier } from '../apply/applier.js';
import type { SlotClock } from '../model/slot-clock.js';
import { emptyResidentState, loadResidentState, type ResidentState } from '../state/pool/resident.js';
import type { SlotState } from '../state/slot-state.js';
import type { Checkpointer } from './checkpointer.js';
import type { Freezer } from './freezer.js';
import type { StoredState } from './stored-states.js';

/** The members of `Slot` that this file uses. */
export interface RollbackDeps {
  readonly replicaId: number;
  readonly disks: { readonly engine: Engine; readonly checkpointer: Pick<Checkpointer, 'exclusive'> };
  readonly state: SlotState;
  readonly clock: SlotClock;
  readonly applier: Pick<Applier<unknown>, 'settledIndex' | 'abortExecution' | 'rollBackTo'>;
  readonly freezer: Freezer;
  readonly earlyResolution: { clear(): void };
  /** Undefined if there is no checkpoint yet, in which case a rollback starts from an empty state. */
  readonly stored: StoredState | undefined;
  readonly isClosed: boolean;
  report(event: { readonly kind: 'rolledBack' }): void;
  wake(): void;
  fatal(error: unknown): void;
}

export class Rollback {
  /** While it is set, nothing may read, modify or freeze the state. */
  isRunning = false;

  constructor(private readonly deps: RollbackDeps) {}

  /** It runs between two checkpoint rounds, because it replaces the state in memory with the one in the engine. */
  start(): void {
    const { deps } = this;
    if (this.isRunning) return;
    this.isRunning = true;
    deps.applier.abortExecution();
    deps.earlyResolution.clear();
    deps.disks.checkpointer.exclusive(() => this.run()).catch((error) => deps.fatal(error));
  }

  /** Called when a snapshot replaces the state, which makes the rollback unnecessary. */
  cancel(): void {
    this.isRunning = false;
  }

  private async run(): Promise<void> {
    const { deps } = this;
    if (!this.isRunning || deps.isClosed) return;
    const { stored } = deps;
    const resident =
      stored === undefined
        ? emptyResidentState()
        : await loadResidentState(deps.disks.engine, stored.stateId);
    if (deps.isClosed) return;
    invariant(this.isRunning, 'a snapshot was installed during a rollback', { replicaId: deps.replicaId });
    this.restoreCheckpoint(stored, resident);
    this.isRunning = false;
    deps.wake();
  }

  private restoreCheckpoint(stored: StoredState | undefined, resident: ResidentState): void {
    const { applier, clock, freezer, state } = this.deps;
    const { meta } = stored ?? {};
    const { settledIndex } = applier;
    const index = meta?.appliedIndex ?? 0;
    invariant(index <= settledIndex, 'checkpoint contains uncommitted entries', { index, settledIndex });
    freezer.drop();
    state.replace(stored?.stateId ?? state.allocateStateId(), meta?.keys ?? 0, resident);
    clock.onRollback(meta?.timeMs ?? 0);
    applier.rollBackTo({ index, term: meta?.appliedTerm ?? 0 });
    this.deps.report({ kind: 'rolledBack' });
  }
}
