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
import { encodeMark, rootSwitchWrites } from '../checkpoint/state-switch.js';
import type { LogNeed } from '../log-compaction.js';
import type { Resident } from '../state/pool/resident.js';
import type { StateMeta } from '../state/record-codec.js';

/** A whole state in the engine that no pointer names yet. */
export interface ReceivedSnapshot {
  /** Term of the leader that sent it. */
  readonly term: number;
  readonly stateId: number;
  readonly meta: StateMeta;
  /** The part of the state that is always in memory, loaded beforehand, so that the switch waits for nothing. */
  readonly resident: Resident;
}

/** The node's service that sends a slot's snapshots. */
export interface SlotSnapshots<S> {
  /** Called when a member needs entries that the log no longer has. `snapshotReported` follows, however it ends. */
  wanted(slot: S, member: MemberId): void;
  /** The entries that members will need after the snapshots that they are getting. */
  needed(slot: S): LogNeed;
  installed(slot: S): void;
}

/** The slot (slot.ts) as an installation sees it. */
export interface InstallHost {
  readonly replicaId: number;
  readonly applier: { readonly isMidEntry: boolean };
  /** `leftBehind`: the states that are garbage after the installation. */
  readonly state: { readonly leftBehind: readonly number[] };
  /** Whether the snapshot is still useful: the term is that leader's, and it has more than is committed here. */
  wantsSnapshot(term: number, index: number): boolean;
  switchTo(snapshot: ReceivedSnapshot): void;
  wake(): void;
  fatal(why: unknown): void;
}

/** `left`: the slot closed after the mark was written. The state is the replica's, and the next start installs it: it must not be cleared. */
export type InstallOutcome = 'installed' | 'unwanted' | 'left';

/** The installations of one slot, one after the other. */
export class Installs {
  /** Set by a split: the engine's pointer names the new state already, and no checkpoint may write memory's older state over it. */
  isAwaited = false;
  /** True when a snapshot waits for its turn or is being installed: no further entry is begun. */
  waiting = false;
  private current: Install | undefined;
  private closed = false;

  constructor(
    private readonly engine: Engine,
    private readonly host: InstallHost,
  ) {}

  /** True from when the mark is being written until memory has switched: the replica does nothing else meanwhile. */
  get isInstalling(): boolean {
    return this.current?.marked === true;
  }

  get isOutdated(): boolean {
    return this.isAwaited || this.isInstalling;
  }

  /** Installs a snapshot. The caller prevents checkpoints until it resolves. */
  async put(snapshot: ReceivedSnapshot): Promise<InstallOutcome> {
    // A closed slot gets no more turns: the installation would wait for ever, and every checkpoint with it.
    if (this.closed) return 'unwanted';
    const install = new Install(snapshot, this.engine, this.host);
    this.current = install;
    this.waiting = true;
    this.host.wake();
    const outcome = await install.done;
    // If the next start finishes it, the replica stays as it is until then.
    if (outcome !== 'left') {
      this.current = undefined;
      this.waiting = false;
    }
    this.host.wake();
    return outcome;
  }

  /** Called in the pump's turn, after everything that the slot has to save. */
  turn(records: BinlogRecord[], afterSave: (() => void)[]): void {
    this.current?.turn(records, afterSave);
  }

  /** Called when the slot or the node closes. */
  close(): void {
    this.closed = true;
    this.current?.cancel();
  }
}

class Install {
  readonly done: Promise<InstallOutcome>;
  /** True when the mark may be in the binlog. */
  marked = false;
  private ended = false;
  private isSwitching = false;
  private resolve: (outcome: InstallOutcome) => void = () => {};

  constructor(
    private readonly snapshot: ReceivedSnapshot,
    private readonly engine: Engine,
    private readonly host: InstallHost,
  ) {
    this.done = new Promise((resolve) => {
      this.resolve = resolve;
    });
  }

  turn(records: BinlogRecord[], afterSave: (() => void)[]): void {
    if (this.marked || this.ended) return;
    if (!this.host.wantsSnapshot(this.snapshot.term, this.snapshot.meta.appliedIndex))
      return this.end('unwanted');
    if (this.host.applier.isMidEntry) return;
    this.marked = true;
    const { stateId, meta } = this.snapshot;
    const { appliedIndex: index, appliedTerm: term } = meta;
    const { replicaId } = this.host;
    records.push({ kind: 'snapshot', replicaId, index, term, mark: encodeMark(stateId) });
    afterSave.push(() => void this.switchRoot().catch((why) => this.host.fatal(why)));
  }

  /** Stops the installation. After the mark the next start finishes it. A batch that is being written still ends. */
  cancel(): void {
    if (!this.isSwitching) this.end(this.marked ? 'left' : 'unwanted');
  }

  private async switchRoot(): Promise<void> {
    if (this.ended) return;
    this.isSwitching = true;
    const { replicaId } = this.host;
    const batch = rootSwitchWrites(replicaId, this.snapshot.stateId, this.host.state.leftBehind);
    await this.engine.write(batch, { sync: true });
    this.host.switchTo(this.snapshot);
    this.end('installed');
  }

  private end(outcome: InstallOutcome): void {
    this.ended = true;
    this.resolve(outcome);
  }
}
