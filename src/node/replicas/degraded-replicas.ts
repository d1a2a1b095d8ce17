/**
 * Handles the corruption that a running node finds in its value log or binlog.
 *
 * A replica that cannot read some values is *degraded*. Its log and its vote are intact, so unlike a quarantined
 * replica it stays in its group, which may need it for a quorum. It gives up its leadership and is reported as corrupt,
 * and the placement manager replaces it when that is safe. If it is the only copy, it keeps serving its other keys.
 */
import { degradedReason } from '../../cluster/degraded.js';
import type { CorruptMember } from '../../cluster/topology.js';
import { incarnationOf } from '../../slot/model/replica-descriptor.js';
import type { CorruptionListener } from '../../storage/values/options.js';
import { fromLatin1, toLatin1 } from '../../util/bytes.js';
import type { NodeSlot } from '../node-slot.js';
import { startLeadershipTransfer } from '../topology/members.js';
import type { ReplicasDeps } from './deps.js';

/** A transfer may fail, and a degraded replica may be elected again. */
const TRANSFER_INTERVAL_MS = 3000;
const ROWS_MAX = 100_000;

interface OpenReplicas {
  readonly all: Iterable<NodeSlot>;
  byReplicaId(replicaId: number): NodeSlot | undefined;
  quarantine(slot: NodeSlot, reason: string): void;
}

export class DegradedReplicas implements CorruptionListener {
  private readonly errors = new Map<NodeSlot, Error>();
  /** The errors that the value log has attributed to a row. */
  private readonly attributed = new WeakSet<Error>();
  /** The unreadable rows, by their physical keys. */
  private readonly rows = new Map<string, Error>();

  constructor(
    private readonly deps: ReplicasDeps,
    private readonly replicas: OpenReplicas,
  ) {}

  get members(): readonly CorruptMember[] {
    return [...this.errors]
      .filter(([slot]) => !slot.isClosed)
      .map(([{ descriptor }, error]) => ({
        groupId: descriptor.groupId,
        incarnation: incarnationOf(descriptor.memberId),
        why: degradedReason(error.message),
      }));
  }

  /** A row that no open replica owns is garbage, or belongs to a replica that is already quarantined. */
  onUnreadableRow(row: Buffer, error: Error): void {
    this.attributed.add(error);
    for (const slot of this.replicas.all) {
      if (slot.isClosed || !this.deps.engine.ownsRow(slot.state.stateId, row)) continue;
      if (this.rows.size < ROWS_MAX) {
        this.rows.set(toLatin1(row), error);
        slot.unreadable.addRow(row);
      }
      return this.add(slot, error);
    }
  }

  /** Must be called after a split or merge, which gives rows to another replica. */
  onRowsMoved(): void {
    const rows = [...this.rows];
    this.onRepaired();
    for (const [row, error] of rows) this.onUnreadableRow(fromLatin1(row), error);
  }

  onRepaired(): void {
    this.rows.clear();
    for (const [slot, error] of this.errors) {
      slot.unreadable.clear();
      if (this.attributed.has(error)) this.errors.delete(slot);
    }
  }

  /** The extent of corruption in LevelDB is unknown, so only a replica without an alternative keeps serving. */
  onReadFailed(slot: NodeSlot, error: Error): void {
    if (slot.isClosed || this.attributed.has(error)) return;
    if (slot.unreadable.isOnlyCopy) this.add(slot, error);
    else this.replicas.quarantine(slot, error.message);
  }

  /**
   * Discards log entries that cannot be read, once a checkpoint has made them redundant. Until they are applied,
   * Raft has them in memory. A follower or backup that needs them later gets a snapshot instead.
   */
  onUnreadableLog(replicaId: number, index: number): void {
    const slot = this.replicas.byReplicaId(replicaId);
    if (slot === undefined || slot.isClosed || slot.installer.isMemoryOutdated) return;
    if ((slot.stored?.meta.appliedIndex ?? 0) < index) return void this.deps.checkpointer.runRound();
    slot.raft.compact(index);
    this.deps.binlog.release(replicaId, index);
  }

  private add(slot: NodeSlot, error: Error): void {
    if (this.errors.has(slot)) return this.stepDown(slot);
    this.errors.set(slot, error);
    const { groupId, tableId, slot: number } = slot.descriptor;
    this.deps.env.log.error('replica is corrupt; some of its keys cannot be read', {
      groupId,
      tableId,
      slot: number,
      damaged: error.message,
    });
    this.avoidLeadership(slot);
  }

  private avoidLeadership(slot: NodeSlot): void {
    if (slot.isClosed) this.errors.delete(slot);
    if (!this.errors.has(slot)) return;
    this.stepDown(slot);
    this.deps.env.after(TRANSFER_INTERVAL_MS, () => this.avoidLeadership(slot));
  }

  /** The successor is random, because a fixed order could alternate between two degraded replicas. */
  private stepDown(slot: NodeSlot): void {
    if (!slot.isLeader) return;
    const { env, isDown } = this.deps;
    const { voters } = slot.status.configuration;
    startLeadershipTransfer(slot, [voters[env.random.below(voters.length)]!], (nodeId) => !isDown(nodeId));
  }
}
