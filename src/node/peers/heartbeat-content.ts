/**
 * Content of a node's heartbeat: free disk space, whether the node is about to stop or busy, and its slots' clocks (slot time).
 *
 * Slot time is sent because a process that has just started does not know it, and a clock that stood still or runs at another speed has it wrong
 * (slot/model/slot-clock.ts). It is sent when a peer is connected, and every `TIMES_EVERY_MS`; only for slots with keys that expire.
 */

import { encodeHeartbeat, type HeartbeatFrame, type SlotTime } from '../../rpc/codec/heartbeat-codec.js';
import type { NodeId } from '../../rpc/transport/transport.js';
import type { Env } from '../../runtime/env.js';
import { BUSY_MS_MAX } from '../../slot/model/long-running-commands.js';
import type { Replicas } from '../replicas/replicas.js';
import type { NodeHeartbeat } from './node-heartbeat.js';

const TIMES_EVERY_MS = 2000;

export class HeartbeatContent {
  private timesDueMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly env: Pick<Env, 'monotonicMs'>,
    private readonly replicas: Pick<Replicas, 'all' | 'get' | 'diskPressure' | 'peerUp' | 'peerBusy'>,
    private readonly slowness = () => 1,
  ) {}

  peerUp(peer: NodeId): void {
    this.timesDueMs = Number.NEGATIVE_INFINITY;
    this.replicas.peerUp(peer);
  }

  /** Content of the next heartbeat. `workMs`: how long a command will keep the node from sending another. */
  next(stopping: boolean, workMs: number): Buffer {
    const { own: space } = this.replicas.diskPressure;
    const busyMs = Math.min(workMs * this.slowness(), BUSY_MS_MAX);
    return encodeHeartbeat({ space, stopping, busyMs, times: this.timesDue() });
  }

  heard(
    peer: NodeId,
    frame: HeartbeatFrame,
    nodeHeartbeat: Pick<NodeHeartbeat, 'reported' | 'mayReadOldMessages'>,
  ): void {
    if (frame.busyMs > 0) this.replicas.peerBusy(peer, frame.busyMs);
    this.replicas.diskPressure.heard(peer, frame.space);
    nodeHeartbeat.reported(peer, frame);
    if (nodeHeartbeat.mayReadOldMessages) return;
    for (const { groupId, timeMs } of frame.times) {
      const slot = this.replicas.get(groupId);
      slot?.clock.reported(timeMs, slot.leaderNodeId === peer);
    }
  }

  private timesDue(): readonly SlotTime[] {
    const nowMs = this.env.monotonicMs();
    if (nowMs < this.timesDueMs) return [];
    this.timesDueMs = nowMs + TIMES_EVERY_MS;
    const times: SlotTime[] = [];
    for (const { descriptor, clock, state } of this.replicas.all) {
      const timeMs = state.expiry.nextMs === Number.POSITIVE_INFINITY ? undefined : clock.sharedMs;
      if (timeMs !== undefined) times.push({ groupId: descriptor.groupId, timeMs });
    }
    return times;
  }
}
