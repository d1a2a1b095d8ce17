/**
 * Builds and processes the payload of the heartbeats that nodes exchange, which are separate from Raft's
 * heartbeats. The payload has the node's free disk space, whether it is shutting down or about to stall, and
 * the *slot time* of its replicas. Slot time is the clock of one slot (a shard): the leader stamps it on log
 * entries, and it drives key expiry.
 *
 * All replicas must keep slot time, so that keys expire neither early nor late after a leader change
 * (`slot/model/slot-clock.ts`). A freshly started process does not know it, and a node whose clock has
 * stopped or drifted has the wrong value. The Raft log cannot supply it, because the last entry of an idle
 * slot may be arbitrarily old, so its timestamp is only a lower bound. A heartbeat carries the current value
 * without a log write. Slot time is sent when a peer connects and every `SLOT_TIMES_INTERVAL_MS`, and only
 * for slots that have keys with an expiry.
 */

import { decodeHeartbeat, encodeHeartbeat, type SlotTime } from '../../rpc/codec/heartbeat-codec.js';
import type { NodeId } from '../../rpc/transport/transport.js';
import type { Env } from '../../runtime/env.js';
import { STALL_MS_MAX } from '../../slot/model/long-running-commands.js';
import type { Replicas } from '../replicas/replicas.js';
import type { NodeHeartbeat } from './node-heartbeat.js';

const SLOT_TIMES_INTERVAL_MS = 2000;

export class HeartbeatContent {
  private slotTimesDueMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly env: Pick<Env, 'monotonicMs'>,
    private readonly replicas: Pick<Replicas, 'all' | 'get' | 'diskPressure' | 'peerUp' | 'peerBusy'>,
    /**
     * Returns the factor by which work takes longer because the process has to share its CPU. It has no unit:
     * 1 means no contention, and 2 means twice as long.
     */
    private readonly cpuContention = () => 1,
  ) {}

  peerUp(peer: NodeId): void {
    this.slotTimesDueMs = Number.NEGATIVE_INFINITY;
    this.replicas.peerUp(peer);
  }

  /**
   * Encodes the next heartbeat. `workMs` is how long a command is expected to prevent the node from sending
   * another one. It is scaled by the CPU contention and announced as `busyMs`, so that peers do not mistake
   * the silence for a failure.
   */
  encodeNext(stopping: boolean, workMs: number): Buffer {
    const { localSpace: space } = this.replicas.diskPressure;
    const busyMs = Math.min(workMs * this.cpuContention(), STALL_MS_MAX);
    return encodeHeartbeat({ space, stopping, busyMs, times: this.takeDueSlotTimes() });
  }

  onMessage(
    peer: NodeId,
    message: Buffer,
    nodeHeartbeat: Pick<NodeHeartbeat, 'onHeartbeat' | 'mayReadStaleMessages'>,
  ): void {
    const frame = decodeHeartbeat(message);
    if (frame.busyMs > 0) this.replicas.peerBusy(peer, frame.busyMs);
    this.replicas.diskPressure.onPeerReport(peer, frame.space);
    nodeHeartbeat.onHeartbeat(peer, frame);
    if (nodeHeartbeat.mayReadStaleMessages) return;
    for (const { groupId, timeMs } of frame.times) {
      const slot = this.replicas.get(groupId);
      slot?.clock.onPeerReport(timeMs, slot.leaderNodeId === peer);
    }
  }

  private takeDueSlotTimes(): readonly SlotTime[] {
    const nowMs = this.env.monotonicMs();
    if (nowMs < this.slotTimesDueMs) return [];
    this.slotTimesDueMs = nowMs + SLOT_TIMES_INTERVAL_MS;
    const times: SlotTime[] = [];
    for (const { descriptor, clock, state } of this.replicas.all) {
      const timeMs = state.expiry.nextMs === Number.POSITIVE_INFINITY ? undefined : clock.sharedMs;
      if (timeMs !== undefined) times.push({ groupId: descriptor.groupId, timeMs });
    }
    return times;
  }
}
