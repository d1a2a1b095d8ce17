/**
 * Builds and processes the payload of node heartbeats: the node's free disk space, whether it is shutting
 * down or about to stall, and the slot time of its replicas (the clock that drives key expiry).
 *
 * Slot time is included because a freshly started process does not know it, and a node whose clock has
 * stopped or drifted has the wrong value (`slot/model/slot-clock.ts`). It is sent when a peer connects and
 * every `SLOT_TIMES_INTERVAL_MS`, and only for slots that have keys with an expiry.
 */

import { encodeHeartbeat, type HeartbeatFrame, type SlotTime } from '../../rpc/codec/heartbeat-codec.js';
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
    private readonly cpuContention = () => 1,
  ) {}

  peerUp(peer: NodeId): void {
    this.slotTimesDueMs = Number.NEGATIVE_INFINITY;
    this.replicas.peerUp(peer);
  }

  /**
   * Encodes the next heartbeat. `workMs` is how long a command is expected to prevent the node from sending
   * another one.
   */
  encodeNext(stopping: boolean, workMs: number): Buffer {
    const { localSpace: space } = this.replicas.diskPressure;
    const busyMs = Math.min(workMs * this.cpuContention(), STALL_MS_MAX);
    return encodeHeartbeat({ space, stopping, busyMs, times: this.takeDueSlotTimes() });
  }

  onHeartbeat(
    peer: NodeId,
    frame: HeartbeatFrame,
    nodeHeartbeat: Pick<NodeHeartbeat, 'onHeartbeat' | 'mayReadStaleMessages'>,
  ): void {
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
