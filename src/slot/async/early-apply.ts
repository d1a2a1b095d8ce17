/**
 * Asynchronous replication. The leader of an async group applies and acknowledges an entry before a quorum
 * has it. If a leader change then loses such entries, they are rolled back (`slot/checkpoint/rollback.ts`) and counted.
 *
 * An async group is a Raft group of a table that is configured for asynchronous replication. An entry is
 * *settled* once it is both applied and committed. The *binlog* is the node's shared write-ahead log.
 *
 * Invariants:
 * - An entry is applied before it commits only if this replica appended it as leader of the current term, and
 *   only once it is in the binlog file.
 * - The entries with the parts of cross-slot transactions and their resolutions are applied only once committed. Losing
 *   one would break the atomicity of its transaction, which may include quorum tables.
 * - The Raft log is authoritative. As soon as it lacks an applied entry, the state is not used until it has
 *   been rolled back.
 */

import type { Raft } from '../../raft/raft.js';
import type { Ready } from '../../raft/ready.js';
import type { BinlogEntry, BinlogRecord } from '../../storage/binlog/binlog.js';
import { pushAll } from '../../util/lists.js';
import type { Applier, LogPosition } from '../apply/applier.js';
import { decidesCrossSlotTxn } from '../model/internal-commands.js';
import type { CommandEntry } from '../model/log-entry.js';
import { keysOfBody } from '../model/request-body.js';
import type { StateMachine } from '../model/state-machine.js';
import { type LostWriteCount, LostWrites } from './lost-writes.js';
import type { SaveBatch } from './save-batch.js';

/** Writes that this replica logged as leader have been lost, whether or not they were acknowledged. */
export interface WritesLostEvent {
  readonly kind: 'writesLost';
  readonly count: LostWriteCount;
}

/** The members of `Slot` that this file uses. */
export interface EarlyApplyDeps {
  readonly replicaId: number;
  readonly stateMachine: Pick<StateMachine<unknown>, 'keys'>;
  readonly raft: Raft;
  readonly requests: { ownEntry(entry: LogPosition): { readonly proposed: CommandEntry } | undefined };
  readonly earlyResolution: { isOwnEntry(index: number): boolean };
  readonly applier: Pick<Applier<unknown>, 'latestStarted' | 'settledIndex' | 'settledTerm' | 'addWritten'>;
  readonly isClosed: boolean;
  report(event: WritesLostEvent): void;
  wake(): void;
}

export class EarlyApply {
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
    if (entry.kind === 'configuration' || this.deps.earlyResolution.isOwnEntry(entry.index)) return true;
    const bodies = this.deps.requests.ownEntry(entry)?.proposed.bodies ?? [];
    return bodies.some(
      (body) => body.kind === 'step' && (decidesCrossSlotTxn(body.command) || body.command.kind === 'load'),
    );
  }

  /** True if the log no longer contains an entry that was applied early, for example after a message from a new leader. */
  get isOverruled(): boolean {
    const { raft, applier } = this.deps;
    const { index, term } = applier.latestStarted;
    return index > applier.settledIndex && !raft.containsEntry(index, term);
  }

  /** Called after applying entries. Newly settled entries may show which truncated entries are lost. */
  resolveLostWrites(): void {
    const { raft, applier } = this.deps;
    this.lostWrites.resolve({ index: applier.settledIndex, term: applier.settledTerm }, raft);
  }

  /** Called when a snapshot is about to replace the log and the state. */
  onSnapshot(position: LogPosition): void {
    this.lostWrites.onSnapshot(position, this.deps.raft);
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
}
