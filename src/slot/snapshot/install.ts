/**
 * Installs a received snapshot as a replica's state and log: one commit point, the rest follows from it.
 *
 *   1. In the pump's turn, after this replica's other records, a *mark* that names the snapshot goes to the binlog. Once it is synced the
 *      snapshot *is* the replica's state: the next start after a crash finishes what is left (slot/checkpoint/stored-states.ts). Until then the old state counts.
 *   2. One synced engine batch: the pointer names the new state, and the old one is marked as garbage in its place.
 *   3. Memory switches, and Raft's log starts after the mark.
 *
 * From the mark to the switch the replica takes no messages, proposes nothing and applies nothing: its log must not move under the
 * mark. Messages lost meanwhile are repeated. No checkpoint is under way (the caller ensures that).
 */
import type { MemberId } from '../../raft/message.js';
import type { BinlogRecord } from '../../storage/binlog/binlog.js';
import type { Engine } from '../../storage/engine/engine.js';
import { encodeSnapshotRecord, rootSwitchWrites } from '../checkpoint/state-switch.js';
import type { RetentionNeed } from '../log-compaction.js';
import type { ResidentState } from '../state/pool/resident.js';
import type { StateMeta } from '../state/record-codec.js';

/** A whole state in the engine that no pointer names yet. */
export interface ReceivedSnapshot {
  /** Term of the leader that sent it. */
  readonly term: number;
  readonly stateId: number;
  readonly meta: StateMeta;
  /** The part of the state that is always in memory, loaded beforehand, so that the switch waits for nothing. */
  readonly resident: ResidentState;
}

/** The node's service that sends a slot's snapshots. */
export interface SlotSnapshots<S> {
  /** Called when a member needs entries that the log no longer has. `snapshotReported` follows, however it ends. */
  onSnapshotNeeded(slot: S, member: MemberId): void;
  /** The entries that members will need after the snapshots that they are getting. */
  retentionNeed(slot: S): RetentionNeed;
  onInstalled(slot: S): void;
}

/** The slot (slot.ts) as an installation sees it. */
export interface InstallerDeps {
  readonly replicaId: number;
  readonly applier: { readonly isMidEntry: boolean };
  /** `obsoleteStateIds`: the states that are garbage after the installation. */
  readonly state: { readonly obsoleteStateIds: readonly number[] };
  /** Whether the snapshot is still useful: the term is that leader's, and it has more than is committed here. */
  wantsSnapshot(term: number, index: number): boolean;
  switchToSnapshot(snapshot: ReceivedSnapshot): void;
  wake(): void;
  fatal(error: unknown): void;
}

/** `left`: the slot closed after the mark was written. The state is the replica's, and the next start installs it: it must not be cleared. */
export type InstallOutcome = 'installed' | 'unwanted' | 'left';

/** The installations of one slot, one after the other. */
export class SnapshotInstaller {
  /** Set by a split: the engine's pointer names the new state already, and no checkpoint may write memory's older state over it. */
  isSnapshotExpected = false;
  /** True when a snapshot waits for its turn or is being installed: no further entry is begun. */
  isPending = false;
  private current: Installation | undefined;
  private closed = false;

  constructor(
    private readonly engine: Engine,
    private readonly deps: InstallerDeps,
  ) {}

  /** True from when the mark is being written until memory has switched: the replica does nothing else meanwhile. */
  get isInstalling(): boolean {
    return this.current?.isRecordWritten === true;
  }

  get isMemoryOutdated(): boolean {
    return this.isSnapshotExpected || this.isInstalling;
  }

  /** Installs a snapshot. The caller prevents checkpoints until it resolves. */
  async install(snapshot: ReceivedSnapshot): Promise<InstallOutcome> {
    // A closed slot gets no more turns: the installation would wait for ever, and every checkpoint with it.
    if (this.closed) return 'unwanted';
    const installation = new Installation(snapshot, this.engine, this.deps);
    this.current = installation;
    this.isPending = true;
    this.deps.wake();
    const outcome = await installation.done;
    // If the next start finishes it, the replica stays as it is until then.
    if (outcome !== 'left') {
      this.current = undefined;
      this.isPending = false;
    }
    this.deps.wake();
    return outcome;
  }

  /** Called in the pump's turn, after everything that the slot has to save. */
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
  /** True when the mark may be in the binlog. */
  isRecordWritten = false;
  private ended = false;
  private isSwitching = false;
  private resolve: (outcome: InstallOutcome) => void = () => {};

  constructor(
    private readonly snapshot: ReceivedSnapshot,
    private readonly engine: Engine,
    private readonly deps: InstallerDeps,
  ) {
    this.done = new Promise((resolve) => {
      this.resolve = resolve;
    });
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

  /** Stops the installation. After the mark the next start finishes it. A batch that is being written still ends. */
  cancel(): void {
    if (!this.isSwitching) this.end(this.isRecordWritten ? 'left' : 'unwanted');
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
