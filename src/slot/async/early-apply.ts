/**
 * Asynchronous replication. The leader of an async group applies and acknowledges an entry before a quorum
 * has it. If a leader change then loses such entries, this file rolls them back and counts them.
 *
 * An async group is a Raft group of a table that is configured for asynchronous replication. An entry is
 * *settled* once it is both applied and committed. Checkpoints in the storage engine contain only settled
 * entries, so a rollback reloads the last checkpoint, and the settled entries after it are applied again from
 * the *binlog* (the node's shared write-ahead log).
 *
 * Invariants:
 * - An entry is applied before it commits only if this replica appended it as leader of the current term, and
 *   only once it is in the binlog file.
 * - The parts of cross-slot transactions are applied only once committed. Losing one would break the atomicity of its
 *   transaction, which may include quorum tables.
 * - The Raft log is authoritative. As soon as it lacks an applied entry, the state is not used until it has
 *   been rolled back.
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
import { decidesCrossSlotTxn } from '../model/internal-commands.js';
import { keysOfBody, type RequestBody } from '../model/request-body.js';
import type { SlotClock } from '../model/slot-clock.js';
import type { StateMachine } from '../model/state-machine.js';
import { emptyResidentState, loadResidentState, type ResidentState } from '../state/pool/resident.js';
import type { SlotState } from '../state/slot-state.js';
import { type LostWriteCount, LostWrites } from './lost-writes.js';
import type { SaveBatch } from './save-batch.js';

export type AsyncEvent =
  /** Writes that this replica logged as leader have been lost, whether or not they were acknowledged. */
  | { readonly kind: 'writesLost'; readonly count: LostWriteCount }
  /** The state has been rolled back to the last checkpoint. */
  | { readonly kind: 'rolledBack' };

/** The members of `Slot` that this file uses. */
export interface EarlyApplyDeps {
  readonly replicaId: number;
  readonly stateMachine: Pick<StateMachine<unknown>, 'keys'>;
  readonly disks: { readonly engine: Engine; readonly checkpointer: Pick<Checkpointer, 'exclusive'> };
  readonly raft: Raft;
  readonly requests: {
    writesOf(entry: LogPosition): readonly { readonly request: { readonly body: RequestBody } }[] | undefined;
  };
  readonly state: SlotState;
  readonly clock: SlotClock;
  readonly applier: Pick<
    Applier<unknown>,
    'latestStarted' | 'settledIndex' | 'settledTerm' | 'addWritten' | 'abortExecution' | 'rollBackTo'
  >;
  readonly freezer: Freezer;
  /**
   * The state as of the latest checkpoint. Undefined if there is no checkpoint yet, in which case a rollback
   * starts from an empty state.
   */
  readonly stored: StoredState | undefined;
  readonly isClosed: boolean;
  report(event: AsyncEvent): void;
  wake(): void;
  fatal(error: unknown): void;
}

export class EarlyApply {
  /** True during a rollback. Nothing may read, modify or freeze the in-memory state in the meantime. */
  isRollingBack = false;
  private readonly lostWrites: LostWrites;

  constructor(
    private readonly deps: EarlyApplyDeps,
    /** The terms in which this replica was the leader, as far as they are still relevant. */
    ledTerms: readonly number[],
  ) {
    this.lostWrites = new LostWrites(
      ledTerms,
      (body) => keysOfBody(body, deps.stateMachine),
      (count) => deps.report({ kind: 'writesLost', count }),
    );
  }

  /**
   * Adds the records of a Ready to the batch. A leader may defer the sync of its own entries, except for its
   * first ones, which may be saved together with its vote. Entries from another leader are synced
   * immediately, because this replica acknowledges them.
   *
   * On election, this also adds a `'led'` record, which lists the terms in which this replica was the leader,
   * so that lost writes can be counted after a restart.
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
    const needsQuorum = entries.some((entry) => this.needsQuorum(entry));
    if (needsQuorum) raft.flushAppends();
    if (!isOnlyEntries || needsQuorum || raft.status.role !== 'leader') {
      pushAll(batch.records, records);
      return;
    }
    batch.addWithDeferredSync(records);
    batch.afterWrite.push(() => this.onWritten(entries));
  }

  /** Membership changes, cross-slot transactions and restores are synchronous, because others act on their results. */
  private needsQuorum(entry: BinlogEntry): boolean {
    if (entry.kind === 'configuration') return true;
    const writes = this.deps.requests.writesOf(entry) ?? [];
    return writes.some(
      ({ request: { body } }) =>
        body.kind === 'step' && (decidesCrossSlotTxn(body.command) || body.command.kind === 'load'),
    );
  }

  /**
   * Starts a rollback if the log no longer contains an entry that was applied early, for example after a
   * message from a new leader.
   */
  rollBackIfTruncated(): void {
    const { raft, applier } = this.deps;
    const { index, term } = applier.latestStarted;
    if (this.isRollingBack || index <= applier.settledIndex || raft.containsEntry(index, term)) return;
    applier.abortExecution();
    this.startRollback();
  }

  /** Called after applying entries. Newly settled entries may show which truncated entries are lost. */
  resolveLostWrites(): void {
    const { raft, applier } = this.deps;
    this.lostWrites.resolve({ index: applier.settledIndex, term: applier.settledTerm }, raft);
  }

  /** Called when a snapshot is about to replace the log and the state. */
  onSnapshot(position: LogPosition): void {
    this.lostWrites.onSnapshot(position, this.deps.raft);
    this.isRollingBack = false;
  }

  /**
   * Queues entries that are now in the binlog file for early application, provided that this replica is still
   * the leader of their term.
   */
  private onWritten(entries: readonly BinlogEntry[]): void {
    const { raft, applier } = this.deps;
    const { role, term } = raft.status;
    if (this.deps.isClosed || role !== 'leader' || entries[0]!.term !== term) return;
    applier.addWritten(entries);
    this.deps.wake();
  }

  /**
   * Schedules the rollback between two checkpoint rounds, because it replaces the in-memory state with the
   * one in the engine.
   */
  private startRollback(): void {
    this.isRollingBack = true;
    this.deps.disks.checkpointer.exclusive(() => this.rollBack()).catch((error) => this.deps.fatal(error));
  }

  /**
   * Restores the last checkpoint, which contains only committed entries, as a restart would. Does nothing if
   * a snapshot has made the rollback unnecessary.
   */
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
