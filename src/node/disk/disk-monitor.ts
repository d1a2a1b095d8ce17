/**
 * Samples the disk's free space, and relieves a disk that is nearly full.
 *
 * The log is always purged. When the disk is low, everything is checkpointed, so that more of the log can be purged; deleted rows are compacted away;
 * the peers are informed; and leaderships move to members on nodes with more space. This ends when there is space again.
 * Nothing here waits for the disk: purges and checkpoints run beside the samples.
 */

import type { TransferOrder } from '../../cluster/topology.js';
import type { MemberId } from '../../raft/message.js';
import type { NodeId } from '../../rpc/transport/transport.js';
import type { Env, Timer } from '../../runtime/env.js';
import type { Checkpointer } from '../../slot/checkpoint/checkpointer.js';
import { nodeOf } from '../../slot/model/replica-descriptor.js';
import type { Binlog } from '../../storage/binlog/binlog.js';
import { AMPLE, type Space } from '../../storage/disk-space.js';
import type { NodeSlot } from '../node-slot.js';
import type { Replicas } from '../replicas/replicas.js';
import { handOver } from '../topology/members.js';

export interface DiskWatchParts {
  readonly env: Env;
  readonly binlog: Pick<Binlog, 'purge' | 'sampleSpace' | 'sampleAfterMs'>;
  readonly replicas: Pick<Replicas, 'all' | 'get' | 'diskPressure'>;
  readonly checkpointer: Pick<Checkpointer, 'round' | 'setDiskLow'>;
  readonly node: {
    isReachable(nodeId: NodeId): boolean;
    topology(): { desired(groupId: number): readonly MemberId[] | undefined };
    /** Sends the peers a heartbeat now. */
    sendHeartbeat(): void;
  };
  readonly fatal: (why: unknown) => void;
}

/** Interval of checkpoints while the disk is low; each round also removes garbage. */
const CHECKPOINT_EVERY_MS = 1000;
/** Time between two handover attempts of a slot. It takes no proposals during one, so a failing handover must not repeat constantly. */
const HAND_OVER_EVERY_MS = 5000;

/** Log messages, indexed by `Space`. */
const WORDS: readonly string[] = [
  'the disk has room again',
  'the disk is nearly full: writes that take room are refused where no other node has any',
  'the disk is full but for the reserve: no writes',
  'the disk is full: the log waits for room',
];

/**
 * Samples the disk's space during startup, before DiskWatch runs, so that log writes waiting for room can go on. Returns a function that stops it.
 */
export function sampleSpaceDuringStart({ env, binlog }: Pick<DiskWatchParts, 'env' | 'binlog'>): () => void {
  let timer: Timer;
  const sample = (): void => {
    void binlog.sampleSpace();
    timer = env.after(binlog.sampleAfterMs, sample);
  };
  sample();
  return () => timer.cancel();
}

export class DiskWatch {
  private timer: Timer | undefined;
  private closed = false;
  private checkpointedMs = Number.NEGATIVE_INFINITY;
  /** Time of the last attempt to hand over a replica's leadership. */
  private readonly triedMs = new Map<number, number>();

  constructor(private readonly parts: DiskWatchParts) {}

  start(): void {
    void this.sample();
  }

  close(): void {
    this.closed = true;
    this.timer?.cancel();
  }

  /** Carries out PM's orders to transfer leaderships, except to nodes with little space: the leadership would move back. */
  transfer(orders: readonly TransferOrder[]): void {
    const { node, replicas } = this.parts;
    for (const { groupId, toNodeId } of orders) {
      const slot = replicas.get(groupId);
      const hasRoom = replicas.diskPressure.of(toNodeId) === AMPLE;
      if (slot?.isLeader && hasRoom && node.isReachable(toNodeId)) slot.transferTo(toNodeId);
    }
  }

  private async sample(): Promise<void> {
    const { env, binlog, fatal } = this.parts;
    const space = await binlog.sampleSpace();
    if (this.closed) return;
    this.changed(space);
    this.parts.checkpointer.setDiskLow(space !== AMPLE);
    void binlog.purge().catch(fatal);
    if (space !== AMPLE) this.makeRoom();
    this.timer = env.after(binlog.sampleAfterMs, () => void this.sample());
  }

  private changed(space: Space): void {
    const { env, replicas, node } = this.parts;
    if (space === replicas.diskPressure.own) return;
    replicas.diskPressure.own = space;
    if (space === AMPLE) this.triedMs.clear();
    if (space === AMPLE) env.log.info(WORDS[space]!, {});
    else env.log.warn(WORDS[space]!, {});
    node.sendHeartbeat();
  }

  private makeRoom(): void {
    const { env, checkpointer, replicas } = this.parts;
    const nowMs = env.monotonicMs();
    if (nowMs - this.checkpointedMs >= CHECKPOINT_EVERY_MS) {
      this.checkpointedMs = nowMs;
      void checkpointer.round();
    }
    for (const slot of replicas.all) if (slot.isLeader) this.handOver(slot);
  }

  /** Hands the leadership over to the member whose node has the most space, if that is more than here. */
  private handOver(slot: NodeSlot): void {
    const { env, node, replicas } = this.parts;
    const { diskPressure } = replicas;
    const triedMs = this.triedMs.get(slot.replicaId) ?? Number.NEGATIVE_INFINITY;
    if (env.monotonicMs() - triedMs < HAND_OVER_EVERY_MS) return;
    const desired = node.topology().desired(slot.descriptor.groupId);
    for (let space: number = AMPLE; space < diskPressure.own; space++) {
      const may = (nodeId: NodeId): boolean =>
        diskPressure.of(nodeId) === space && node.isReachable(nodeId) && keepsUp(slot, nodeId);
      handOver(slot, desired, may);
      if (slot.status.transferringTo === 0) continue;
      this.triedMs.set(slot.replicaId, env.monotonicMs());
      return;
    }
  }
}

/** Whether the member is up to date: one that lags would not catch up before the attempt ends. */
function keepsUp(slot: NodeSlot, nodeId: NodeId): boolean {
  return slot.raft.peers.some(({ id, state }) => nodeOf(id) === nodeId && state === 'replicate');
}
