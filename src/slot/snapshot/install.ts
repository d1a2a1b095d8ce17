/**
 * Installs a received Raft snapshot as a replica's state and log. The installation has a single commit point:
 *
 * 1. In a scheduler pass, after this replica's other records, a *snapshot record* is appended to the binlog.
 *    Once it is synced, the snapshot is the replica's state, and after a crash the next startup completes the
 *    remaining steps (`slot/checkpoint/stored-states.ts`). Until then the old state is valid.
 * 2. One synced engine batch points the replica at the new state and marks the old state as garbage.
 * 3. The in-memory state is switched, and the Raft log restarts after the snapshot's index.
 *
 * A *state* is one version of a replica's data, stored in the engine under a key prefix called the state id.
 * The snapshot has already been written as a new state. Installing it must change two stores: the binlog (the
 * node's Raft write-ahead log), and the replica's *state pointer* in the engine, which names its current
 * state.
 *
 * Between steps 1 and 3 the replica does not process messages, propose or apply, because its log must not
 * change during the installation. Messages dropped in the meantime are retransmitted. The caller ensures that
 * no checkpoint is in progress.
 */
import type { MemberId } from '../../raft/message.js';
import type { BinlogRecord } from '../../storage/binlog/binlog.js';
import type { Engine } from '../../storage/engine/engine.js';
import { encodeSnapshotRecord, rootSwitchWrites } from '../checkpoint/state-switch.js';
import type { RetentionNeed } from '../log-compaction.js';
import type { ResidentState } from '../state/pool/resident.js';
import type { StateMeta } from '../state/record-codec.js';

/** A complete state in the engine that no state pointer refers to yet. */
export interface ReceivedSnapshot {
  /** Term of the leader that sent it. */
  readonly term: number;
  readonly stateId: number;
  readonly meta: StateMeta;
  /**
   * The part of the state that is always in memory. It is loaded in advance, so that the switch does not have
   * to wait.
   */
  readonly resident: ResidentState;
}

/** The node service that sends a slot's snapshots. */
export interface SlotSnapshots<S> {
  /**
   * Called when a member needs entries that have been compacted. `Slot.reportSnapshot` is called later,
   * whatever the outcome.
   */
  onSnapshotNeeded(slot: S, member: MemberId): void;
  /** Returns the log entries that members will need after the snapshots that they are currently receiving. */
  retentionNeed(slot: S): RetentionNeed;
  onInstalled(slot: S): void;
}

/** The members of `Slot` that the installer uses. */
export interface InstallerDeps {
  readonly replicaId: number;
  readonly applier: { readonly isMidEntry: boolean };
  /** `obsoleteStateIds` lists the states that become garbage after the installation. */
  readonly state: { readonly obsoleteStateIds: readonly number[] };
  /**
   * Returns true if the snapshot is still useful: `term` is the current term, and `index` is beyond the local
   * commit index.
   */
  wantsSnapshot(term: number, index: number): boolean;
  switchToSnapshot(snapshot: ReceivedSnapshot): void;
  wake(): void;
  fatal(error: unknown): void;
}

/**
 * `deferred` means that the slot closed after the snapshot record was written. The state then belongs to the
 * replica and is installed at the next startup, so it must not be garbage collected.
 */
export type InstallOutcome = 'installed' | 'unwanted' | 'deferred';

/** Installs the snapshots of one slot, one at a time. */
export class SnapshotInstaller {
  /**
   * Set by a split. The engine's state pointer already refers to the new state, so no checkpoint may
   * overwrite it with the older in-memory state.
   */
  isSnapshotExpected = false;
  /**
   * True while a snapshot is waiting to be installed or is being installed. No new entry is applied during
   * that time.
   */
  isPending = false;
  private current: Installation | undefined;
  private closed = false;

  constructor(
    private readonly engine: Engine,
    private readonly deps: InstallerDeps,
  ) {}

  /**
   * True from the time the snapshot record is written until the in-memory state has been switched. The
   * replica does nothing else in the meantime.
   */
  get isInstalling(): boolean {
    return this.current?.isRecordWritten === true;
  }

  get isMemoryOutdated(): boolean {
    return this.isSnapshotExpected || this.isInstalling;
  }

  /** Installs a snapshot. The caller must prevent checkpoints until the promise resolves. */
  async install(snapshot: ReceivedSnapshot): Promise<InstallOutcome> {
    // A closed slot is no longer scheduled, so the installation would wait forever and block all checkpoints.
    if (this.closed) return 'unwanted';
    const installation = new Installation(snapshot, this.engine, this.deps);
    this.current = installation;
    this.isPending = true;
    this.deps.wake();
    const outcome = await installation.done;
    // If the next startup has to complete the installation, the replica stays blocked until then.
    if (outcome !== 'deferred') {
      this.current = undefined;
      this.isPending = false;
    }
    this.deps.wake();
    return outcome;
  }

  /** Calls `callback` after the current installation, unless that is cancelled. */
  whenInstalled(callback: () => void): void {
    void this.current?.done.then((outcome) => {
      if (outcome === 'installed') callback();
    });
  }

  /** Called in each scheduler pass, after the slot has added all of its other records. */
  advance(records: BinlogRecord[], afterSave: (() => void)[]): void {
    this.current?.advance(records, afterSave);
  }

  /** Called when the slot or the node closes. */
  close(): void {
    this.closed = true;
    this.current?.cancel();
  }
}

class Installation {
  readonly done: Promise<InstallOutcome>;
  /** True once the snapshot record may be in the binlog. */
  isRecordWritten = false;
  private ended = false;
  private isSwitching = false;
  private readonly resolve: (outcome: InstallOutcome) => void;

  constructor(
    private readonly snapshot: ReceivedSnapshot,
    private readonly engine: Engine,
    private readonly deps: InstallerDeps,
  ) {
    ({ promise: this.done, resolve: this.resolve } = Promise.withResolvers<InstallOutcome>());
  }

  advance(records: BinlogRecord[], afterSave: (() => void)[]): void {
    if (this.isRecordWritten || this.ended) return;
    if (!this.deps.wantsSnapshot(this.snapshot.term, this.snapshot.meta.appliedIndex))
      return this.end('unwanted');
    if (this.deps.applier.isMidEntry) return;
    this.isRecordWritten = true;
    const { stateId, meta } = this.snapshot;
    const { appliedIndex: index, appliedTerm: term } = meta;
    const { replicaId } = this.deps;
    records.push({ kind: 'snapshot', replicaId, index, term, metadata: encodeSnapshotRecord(stateId) });
    afterSave.push(() => void this.switchRoot().catch((error) => this.deps.fatal(error)));
  }

  /**
   * Cancels the installation. If the snapshot record has been written, the next startup completes it. An
   * engine batch that is in flight still finishes.
   */
  cancel(): void {
    if (!this.isSwitching) this.end(this.isRecordWritten ? 'deferred' : 'unwanted');
  }

  private async switchRoot(): Promise<void> {
    if (this.ended) return;
    this.isSwitching = true;
    const { replicaId } = this.deps;
    const batch = rootSwitchWrites(replicaId, this.snapshot.stateId, this.deps.state.obsoleteStateIds);
    await this.engine.write(batch, { sync: true });
    this.deps.switchToSnapshot(this.snapshot);
    this.end('installed');
  }

  private end(outcome: InstallOutcome): void {
    this.ended = true;
    this.resolve(outcome);
  }
}
