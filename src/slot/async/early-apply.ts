/**
 * What a replica does only in an async group. As a leader it answers before the majority has an entry. When entries are lost in a change of
 * leader, it undoes and counts them.
 *
 * Invariants: an entry is applied before its commit only if this replica appended it as the leader of the current term, and only once it
 * is in the file. Raft's log is authoritative: as soon as it lacks an applied entry, the state is not used until it has been rolled back.
 */

import type { Raft } from '../../raft/raft.js';
import type { Ready } from '../../raft/ready.js';
import type { BinlogEntry, BinlogRecord } from '../../storage/binlog/binlog.js';
import type { Engine } from '../../storage/engine/engine.js';
import { invariant } from '../../util/assert.js';
import { pushAll } from '../../util/lists.js';
import type { Applier, LogPosition } from '../apply/applier.js';
import type { Checkpointer } from '../checkpoint/checkpointer.js';
import type { Freezer } from '../checkpoint/freezer.js';
import type { StoredState } from '../checkpoint/stored-states.js';
import { keysOfBody } from '../model/request-body.js';
import type { SlotClock } from '../model/slot-clock.js';
import type { StateMachine } from '../model/state-machine.js';
import { emptyResidentState, loadResidentState, type ResidentState } from '../state/pool/resident.js';
import type { SlotState } from '../state/slot-state.js';
import { type LostWriteCount, LostWrites } from './lost-writes.js';
import type { SaveBatch } from './save-batch.js';

export type AsyncEvent =
  /** Writes that this replica had logged as a leader are lost, whether or not they were answered. */
  | { readonly kind: 'writesLost'; readonly count: LostWriteCount }
  /** The state is that of the last checkpoint again. */
  | { readonly kind: 'rolledBack' };

/** The slot (slot.ts) as this file sees it. */
export interface EarlyApplyDeps {
  readonly replicaId: number;
  readonly stateMachine: Pick<StateMachine<unknown>, 'keys'>;
  readonly disks: { readonly engine: Engine; readonly checkpointer: Pick<Checkpointer, 'exclusive'> };
  readonly raft: Raft;
  readonly state: SlotState;
  readonly clock: SlotClock;
  readonly applier: Pick<
    Applier<unknown>,
    'latestStarted' | 'settledIndex' | 'settledTerm' | 'addWritten' | 'abortExecution' | 'rollBackTo'
  >;
  readonly freezer: Freezer;
  /** The state of the newest checkpoint; undefined when there was none, and the state begins empty. */
  readonly stored: StoredState | undefined;
  readonly isClosed: boolean;
  report(event: AsyncEvent): void;
  wake(): void;
  fatal(error: unknown): void;
}

export class EarlyApply {
  /** True during a rollback: nothing reads the state in memory, applies to it or freezes it. */
  isRollingBack = false;
  private readonly lostWrites: LostWrites;

  constructor(
    private readonly deps: EarlyApplyDeps,
    /** Terms in which this replica led, as far as they still matter. */
    ledTerms: readonly number[],
  ) {
    this.lostWrites = new LostWrites(
      ledTerms,
      (body) => keysOfBody(body, deps.stateMachine),
      (count) => deps.report({ kind: 'writesLost', count }),
    );
  }

  /**
   * Adds a Ready's records to the batch. A leader's own entries may be synced later, except its first ones, which may be saved together
   * with its vote. Entries of other leaders are acknowledged, and so are synced at once.
   */
  addToBatch(ready: Ready, records: BinlogRecord[], batch: SaveBatch): void {
    const { entries, status, messagesAfterSave, truncated } = ready;
    const { raft, replicaId } = this.deps;
    if (truncated.length > 0) this.lostWrites.onTruncated(truncated);
    if (status?.role === 'leader') {
      const terms = this.lostWrites.becomeLeader(status.term, raft.uncommitted());
      records.push({ kind: 'led', replicaId, terms });
    }
    const isOnlyEntries = status === undefined && messagesAfterSave.length === 0 && entries.length > 0;
    // A change of members is synced at once: more depends on it than one client's reply.
    const mayDeferSync = isOnlyEntries && !entries.some(({ kind }) => kind === 'configuration');
    if (!mayDeferSync || raft.status.role !== 'leader') {
      pushAll(batch.records, records);
      return;
    }
    batch.addWithDeferredSync(records);
    batch.afterWrite.push(() => this.onWritten(entries));
  }

  /** Begins a rollback if the log no longer has an entry that was applied early, as after a message from a newer leader. */
  rollBackIfTruncated(): void {
    const { raft, applier } = this.deps;
    const { index, term } = applier.latestStarted;
    if (this.isRollingBack || index <= applier.settledIndex || raft.containsEntry(index, term)) return;
    applier.abortExecution();
    this.startRollback();
  }

  /** Called after applying: newly settled entries may show which of the cut ones are lost. */
  resolveLostWrites(): void {
    const { raft, applier } = this.deps;
    this.lostWrites.resolve({ index: applier.settledIndex, term: applier.settledTerm }, raft);
  }

  /** A snapshot is about to replace log and state. */
  onSnapshot(position: LogPosition): void {
    this.lostWrites.onSnapshot(position, this.deps.raft);
    this.isRollingBack = false;
  }

  /** Entries in the file may be applied and answered, as long as this replica leads their term. */
  private onWritten(entries: readonly BinlogEntry[]): void {
    const { raft, applier } = this.deps;
    const { role, term } = raft.status;
    if (this.deps.isClosed || role !== 'leader' || entries[0]!.term !== term) return;
    applier.addWritten(entries);
    this.deps.wake();
  }

  /** A rollback runs between two rounds of checkpoints, because the state in memory is replaced by the engine's. */
  private startRollback(): void {
    this.isRollingBack = true;
    this.deps.disks.checkpointer.exclusive(() => this.rollBack()).catch((error) => this.deps.fatal(error));
  }

  /** Goes on from the last checkpoint, which holds committed entries only, as after a restart. A snapshot may have made that needless. */
  private async rollBack(): Promise<void> {
    const { deps } = this;
    if (!this.isRollingBack || deps.isClosed) return;
    const { stored } = deps;
    const resident =
      stored === undefined
        ? emptyResidentState()
        : await loadResidentState(deps.disks.engine, stored.stateId);
    if (deps.isClosed) return;
    invariant(this.isRollingBack, 'a snapshot was installed during a rollback', {
      replicaId: deps.replicaId,
    });
    this.restoreCheckpoint(stored, resident);
    this.isRollingBack = false;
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
