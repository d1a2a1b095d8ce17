/**
 * Runs all invariant checkers of the simulator: after each event, for each message sent, and for each entry
 * applied.
 *
 * Each invariant has its own file in this directory. The checks are incremental, so their cost depends only
 * on what changed. At the end of a run, `history-checker.ts` checks the clients' history, `dumps.ts` compares
 * the replicas, and `pending-work.ts` checks that nothing hangs.
 */

import { identifyMessage } from '../../../src/cluster/peer-messages.js';
import type { NodeSettings } from '../../../src/node/config/settings.js';
import type { NodeSlot } from '../../../src/node/node-slot.js';
import type { NodeObserver } from '../../../src/node/runtime.js';
import type { Message } from '../../../src/raft/message.js';
import type { RaftCodec } from '../../../src/rpc/codec/raft-codec.js';
import type { StreamKind } from '../../../src/rpc/transport/transport.js';
import { decodeSnapshotAck, decodeSnapshotMessage } from '../../../src/slot/snapshot/codec.js';
import type { Owner } from '../scheduler.js';
import { Applied } from './applied.js';
import { type Disk, Durability } from './durability.js';
import { Elections } from './elections.js';
import { KeyRanges } from './key-ranges.js';
import { Leases } from './leases.js';
import { Ledger } from './ledger.js';
import { Limits } from './limits.js';
import { Logs } from './logs.js';
import { LostWrites } from './lost-writes.js';
import { Members } from './members.js';
import { raftState } from './peek.js';
import { Promotions } from './promotions.js';
import { Reads } from './reads.js';
import type { Reporter } from './reporter.js';
import { SlotTime, type TrueTime } from './slot-time.js';
import { resetTxnBatches } from './txn-batches.js';

export interface InvariantDeps {
  readonly codec: RaftCodec;
  readonly reporter: Reporter;
  readonly settings: NodeSettings['slot'];
  readonly disks: () => readonly Disk[];
  /** Turns off the comparison of the replicas with their disks. */
  readonly corruptsDisks?: boolean;
  readonly isGone?: (tableId: number, groupId: number) => boolean;
  /** Returns whether unsafe recovery has told the member to commit its log without a quorum. */
  readonly isSurvivor?: (groupId: number, member: number) => boolean;
  readonly trueTime: TrueTime;
  /**
   * True if monotonic clocks may stop during a suspend. Leases are not safe in that case, so they are not
   * checked.
   */
  readonly hasSuspends: boolean;
  /** Called when a new leader is elected. */
  readonly leaderElected?: (slot: NodeSlot) => void;
  /** Called when a node sends a Raft message, whether or not it is delivered. */
  readonly messageSent?: (groupId: number, message: Message) => void;
}

export class Invariants {
  readonly ledger: Ledger;
  readonly reads: Reads;
  readonly lostWrites: LostWrites;
  private readonly elections: Elections;
  private readonly leases: Leases;
  readonly members: Members;
  private readonly promotions: Promotions;
  readonly keyRanges: KeyRanges;
  private readonly logs: Logs;
  private readonly applied: Applied;
  private readonly durability: Durability;
  private readonly limits: Limits;
  private readonly slotTime: SlotTime;
  /** Each replica's last log index when it was first observed. */
  private readonly openedAt = new WeakMap<NodeSlot, number>();

  constructor(private readonly deps: InvariantDeps) {
    const { reporter, settings, disks } = deps;
    resetTxnBatches();
    this.ledger = new Ledger(reporter);
    this.elections = new Elections(reporter);
    this.leases = new Leases(reporter);
    this.members = new Members(reporter);
    this.promotions = new Promotions(reporter);
    this.durability = deps.corruptsDisks
      ? new Durability({ ...reporter, fail: () => {} }, () => [])
      : new Durability(reporter, disks, deps.isGone, deps.isSurvivor);
    this.logs = new Logs(reporter, this.durability);
    this.applied = new Applied(reporter, (entry, groupId) => {
      this.ledger.applied(entry);
      this.keyRanges.applied(groupId, entry);
    });
    this.keyRanges = new KeyRanges(reporter);
    this.reads = new Reads(
      reporter,
      (groupId) => this.logs.committedTo(groupId),
      (slot) => this.logs.visibleTo(slot),
    );
    this.limits = new Limits(reporter, settings);
    this.slotTime = new SlotTime(reporter, deps.trueTime);
    this.lostWrites = new LostWrites(reporter, (groupId, index) => this.applied.termAt(groupId, index));
  }

  /** Returns the observer for one process lifetime. */
  observer(ownerId: () => number): NodeObserver {
    return {
      entryApplied: (slot, entry) => {
        if (entry.index <= (this.openedAt.get(slot) ?? 0))
          this.deps.reporter.counted('entry replayed at start');
        this.applied.entryApplied(ownerId(), slot, entry);
      },
      statusChanged: (slot) => this.statusChanged(ownerId(), slot),
      snapshotInstalled: (slot) => this.applied.snapshotInstalled(ownerId(), slot),
    };
  }

  /** Checks all replicas of a process after one of its events. */
  observe(owner: Owner, slots: Iterable<NodeSlot>): void {
    this.limits.checkProcess(owner);
    for (const slot of slots) {
      if (!this.openedAt.has(slot)) this.openedAt.set(slot, raftState(slot).log.lastIndex);
      this.logs.observe(slot);
      this.durability.observe(slot);
      this.durability.checkCheckpoint(slot, this.logs.committedTo(slot.descriptor.groupId));
      this.lostWrites.observe(owner.ownerId, slot);
      this.reads.observe(slot);
      if (!this.deps.hasSuspends) this.leases.observe(slot);
      this.promotions.observe(slot);
      if (slot.isLeader)
        this.members.led(slot.descriptor.groupId, slot.raft.term, raftState(slot).configuration);
      this.limits.observe(slot);
      this.slotTime.observe(slot);
    }
  }

  /** Called when a node sends a message. */
  sent(stream: StreamKind, bytes: Buffer): void {
    const { reporter } = this.deps;
    if (stream === 'snapshot') reporter.counted(`snapshot ${decodeSnapshotMessage(bytes).kind}`);
    if (stream === 'snapshotAck') reporter.counted(`snapshot ${decodeSnapshotAck(bytes).kind}`);
    if (identifyMessage(stream, bytes) !== 'raft') return;
    for (const { groupId, message } of this.deps.codec.decodeFrames(bytes)) {
      this.durability.messageSent(groupId, message);
      this.promotions.messageSent(groupId, message);
      this.deps.messageSent?.(groupId, message);
      if (message.kind === 'vote') this.elections.campaigned(groupId, message.term, message.from);
      if (message.kind !== 'voteReply') continue;
      this.deps.reporter.counted(message.granted ? 'votes granted' : 'votes rejected');
      if (message.granted) this.elections.voted(groupId, message.term, message.from, message.to);
    }
  }

  private statusChanged(ownerId: number, slot: NodeSlot): void {
    const { role, term, configuration } = slot.status;
    // A single voter becomes leader before its vote is on disk. That is safe, because nothing is visible
    // until its log is saved.
    if (role !== 'leader' || configuration.voters.length === 1) return;
    if (!this.elections.leads(slot.descriptor.groupId, term, ownerId)) return;
    this.leases.elected(slot.descriptor.groupId, term);
    this.deps.reporter.counted('leaders elected');
    if (slot.descriptor.voters.length === 0) this.deps.reporter.counted('added members elected');
    this.deps.leaderElected?.(slot);
  }
}
