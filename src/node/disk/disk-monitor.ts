/**
 * The disk space monitor: samples the node's free disk space and reclaims space when the disk is nearly full.
 *
 * Every sample triggers a binlog purge. While space is low, the monitor also checkpoints all slots so that
 * more of the binlog can be purged, has deleted rows compacted away, notifies the peers, and transfers
 * leaderships to nodes with more free space. The monitor never waits for disk writes: purges and checkpoints
 * run concurrently with the sampling.
 */

import type { TransferOrder } from '../../cluster/topology.js';
import type { MemberId } from '../../raft/message.js';
import type { NodeId } from '../../rpc/transport/transport.js';
import type { Env, Timer } from '../../runtime/env.js';
import { RecurringJob } from '../../runtime/jobs/recurring-job.js';
import type { Checkpointer } from '../../slot/checkpoint/checkpointer.js';
import { nodeIdOf } from '../../slot/model/replica-descriptor.js';
import type { Binlog } from '../../storage/binlog/binlog.js';
import { DISK_FULL, DISK_OK, type DiskState } from '../../storage/disk-space.js';
import type { NodeSlot } from '../node-slot.js';
import type { Replicas } from '../replicas/replicas.js';
import { startLeadershipTransfer } from '../topology/members.js';

export interface DiskMonitorDeps {
  readonly env: Env;
  readonly binlog: Pick<Binlog, 'purge' | 'rotate' | 'sampleDiskState' | 'sampleAfterMs' | 'stats'>;
  readonly replicas: Pick<Replicas, 'all' | 'get' | 'diskPressure'>;
  readonly checkpointer: Pick<Checkpointer, 'runRound' | 'space'>;
  readonly node: {
    isReachable(nodeId: NodeId): boolean;
    topology(): { desired(groupId: number): readonly MemberId[] | undefined };
    /** Sends a heartbeat to all peers immediately. */
    sendHeartbeat(): void;
  };
  readonly fatal: (reason: unknown) => void;
}

/** Interval between checkpoints while disk space is low. Each checkpoint round also wakes garbage collection. */
const CHECKPOINT_INTERVAL_MS = 1000;
/**
 * Minimum time between two leadership transfer attempts for a slot. A slot accepts no proposals during a
 * transfer, so a failing transfer must not be retried constantly.
 */
const TRANSFER_INTERVAL_MS = 5000;

/**
 * If the binlog grew by this much since the last sample, the next one follows within `BUSY_SAMPLE_MS`, so that
 * released segments do not accumulate between purges.
 */
const BUSY_BYTES = 4 * 1024 * 1024;
const BUSY_SAMPLE_MS = 250;
/** The debt of the purge reaches 1 when this much has been written since it last ran. */
const UNPURGED_BYTES_MAX = 64 * 1024 * 1024;
/** While disk space is low, a segment is closed at this size. The log of deletions can be as large as what they free. */
const LOW_DISK_SEGMENT_BYTES = 1024 * 1024;
/**
 * While disk space is low, entries are retained for backups for one to two of these periods. A running backup that
 * missed an entry would have to copy the slot again.
 */
export const BACKUP_GRACE_MS = 30_000;

/** Log messages, indexed by `DiskState`. */
const SPACE_MESSAGES: readonly string[] = [
  'free disk space is back to normal',
  'the disk is nearly full: a slot will reject writes that need more space once at least half of its nodes are low on space',
  'the disk is full except for the reserved space: rejecting all writes',
  'the disk is full: binlog writes are blocked until space is freed',
];

/**
 * Samples free space during startup, before `DiskMonitor` runs, so that binlog writes that are waiting for
 * space can resume. Returns a function that stops the sampling.
 */
export function sampleSpaceDuringStart({ env, binlog }: Pick<DiskMonitorDeps, 'env' | 'binlog'>): () => void {
  let timer: Timer;
  const sample = (): void => {
    void binlog.sampleDiskState();
    timer = env.after(binlog.sampleAfterMs, sample);
  };
  sample();
  return () => timer.cancel();
}

export class DiskMonitor {
  private timer: Timer | undefined;
  private closed = false;
  /** The total bytes written to the binlog as of the last sample, purge and rotation. */
  private writtenBytes = 0;
  private purgedAtBytes = 0;
  private rotatedAtBytes = Number.NEGATIVE_INFINITY;
  private readonly purge: RecurringJob;
  private lastCheckpointMs = Number.NEGATIVE_INFINITY;
  /** Time of the last leadership transfer attempt, by replica id. */
  private readonly lastTransferMs = new Map<number, number>();
  /** The commit index of each slot at the start of its current `BACKUP_GRACE_MS`. */
  private readonly gracePeriods = new WeakMap<NodeSlot, { readonly index: number; readonly endMs: number }>();

  constructor(private readonly deps: DiskMonitorDeps) {
    const debt = (): number =>
      deps.replicas.diskPressure.localSpace === DISK_OK
        ? Math.min(1, (this.writtenBytes - this.purgedAtBytes) / UNPURGED_BYTES_MAX)
        : 1;
    const purge = (): Promise<void> => {
      this.purgedAtBytes = this.writtenBytes;
      return deps.binlog.purge();
    };
    this.purge = new RecurringJob(deps.env, { kind: 'binlog-purge', debt }, purge, deps.fatal);
  }

  start(): void {
    void this.sample();
  }

  close(): void {
    this.closed = true;
    this.timer?.cancel();
    void this.purge.close();
  }

  /**
   * Executes the placement manager's leadership transfer orders. Skips targets that are low on disk space,
   * because the leadership would move back.
   */
  executeTransferOrders(orders: readonly TransferOrder[]): void {
    const { node, replicas } = this.deps;
    for (const { groupId, toNodeId } of orders) {
      const slot = replicas.get(groupId);
      const hasFreeSpace = replicas.diskPressure.spaceOf(toNodeId) === DISK_OK;
      if (slot?.isLeader && hasFreeSpace && node.isReachable(toNodeId)) slot.transferLeadershipTo(toNodeId);
    }
  }

  private async sample(): Promise<void> {
    const { env, binlog } = this.deps;
    const space = await binlog.sampleDiskState();
    if (this.closed) return;
    this.updateSpace(space);
    this.deps.checkpointer.space.setDiskLow(space !== DISK_OK);
    this.purge.wake();
    if (space !== DISK_OK) this.reclaimSpace();
    const isBusy = binlog.stats.bytes - this.writtenBytes >= BUSY_BYTES;
    this.writtenBytes = binlog.stats.bytes;
    const delayMs = isBusy ? Math.min(BUSY_SAMPLE_MS, binlog.sampleAfterMs) : binlog.sampleAfterMs;
    this.timer = env.after(delayMs, () => void this.sample());
  }

  private updateSpace(space: DiskState): void {
    const { env, replicas, node } = this.deps;
    if (space === replicas.diskPressure.localSpace) return;
    replicas.diskPressure.localSpace = space;
    if (space === DISK_OK) this.lastTransferMs.clear();
    if (space === DISK_OK) env.log.info(SPACE_MESSAGES[space]!, {});
    else env.log.warn(SPACE_MESSAGES[space]!, {});
    node.sendHeartbeat();
  }

  private reclaimSpace(): void {
    const { env, replicas, fatal } = this.deps;
    const nowMs = env.monotonicMs();
    if (nowMs - this.lastCheckpointMs >= CHECKPOINT_INTERVAL_MS) {
      this.lastCheckpointMs = nowMs;
      this.releaseLog().catch(fatal);
    }
    for (const slot of replicas.all) if (slot.isLeader) this.moveLeadershipAway(slot);
  }

  /** Lets the next purge delete all of the log that no reachable follower or running backup needs. */
  private async releaseLog(): Promise<void> {
    const { binlog, checkpointer, replicas } = this.deps;
    if (
      replicas.diskPressure.localSpace < DISK_FULL &&
      this.writtenBytes - this.rotatedAtBytes >= LOW_DISK_SEGMENT_BYTES
    ) {
      this.rotatedAtBytes = this.writtenBytes;
      await binlog.rotate();
    }
    await checkpointer.runRound();
    if (!this.closed) for (const slot of replicas.all) slot.releaseLogTail(this.backedUpIndex(slot));
  }

  /** Returns an index up to which a running backup has had time to read the slot's log. */
  private backedUpIndex(slot: NodeSlot): number {
    const nowMs = this.deps.env.monotonicMs();
    const period = this.gracePeriods.get(slot);
    if (period !== undefined && nowMs < period.endMs) return 0;
    this.gracePeriods.set(slot, { index: slot.status.commitIndex, endMs: nowMs + BACKUP_GRACE_MS });
    return period?.index ?? 0;
  }

  /**
   * Transfers the slot's leadership to the member whose node has the most free space, if that node has more
   * than this one.
   */
  private moveLeadershipAway(slot: NodeSlot): void {
    const { env, node, replicas } = this.deps;
    const { diskPressure } = replicas;
    const lastTransferMs = this.lastTransferMs.get(slot.replicaId) ?? Number.NEGATIVE_INFINITY;
    if (env.monotonicMs() - lastTransferMs < TRANSFER_INTERVAL_MS) return;
    const desired = node.topology().desired(slot.descriptor.groupId);
    for (let space: number = DISK_OK; space < diskPressure.localSpace; space++) {
      const isCandidate = (nodeId: NodeId): boolean =>
        diskPressure.spaceOf(nodeId) === space && node.isReachable(nodeId) && isReplicating(slot, nodeId);
      startLeadershipTransfer(slot, desired, isCandidate);
      if (slot.status.transferringTo === 0) continue;
      this.lastTransferMs.set(slot.replicaId, env.monotonicMs());
      return;
    }
  }
}

/**
 * Returns whether the member on `nodeId` is keeping up with the log. A lagging member would not catch up
 * before the transfer times out.
 */
function isReplicating(slot: NodeSlot, nodeId: NodeId): boolean {
  return slot.raft.peers.some(({ id, state }) => nodeIdOf(id) === nodeId && state === 'replicate');
}
