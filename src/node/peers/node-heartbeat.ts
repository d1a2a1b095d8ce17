/**
 * Detects nodes that have failed: every node sends every peer a heartbeat a few times a second, for all its groups at once. So a group may sleep, and
 * is still woken when a node that it depends on has failed.
 *
 * A broken connection shows a dead process at once; missing heartbeats show one that is paused, or cut off by the network. Silence is no proof: its
 * consequences must be safe even if the peer is alive (elections and leases are).
 *
 * After a pause of this process itself all peers seem silent, so their silence is counted anew from the end of the pause.
 */

import type { NodeId } from '../../rpc/transport/transport.js';
import type { Env, Timer } from '../../runtime/env.js';
import type { NodeHeartbeatSettings } from '../config/settings.js';

export interface NodeHeartbeatEvents {
  /** Sends a heartbeat to every peer. */
  sendHeartbeat(): void;
  /** The peer's connection broke, or it has sent nothing for too long. May be called twice. */
  onGone(peer: NodeId): void;
  /** The peer is connected, or sends again. */
  onBack(peer: NodeId): void;
}

interface Hearing {
  atMs: number;
  silent: boolean;
  /** The peer has announced that it will stop. */
  stopping: boolean;
}

export class NodeHeartbeat {
  /** What is known of each connected peer, and when its last message came. */
  private readonly heardFrom = new Map<NodeId, Hearing>();
  private timer: Timer | undefined;
  private lastCheckMs = 0;
  /** After a pause of this process, messages read before this time may be old. */
  private catchesUpUntilMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly env: Env,
    private readonly settings: NodeHeartbeatSettings,
    private readonly events: NodeHeartbeatEvents,
  ) {}

  start(): void {
    this.lastCheckMs = this.env.monotonicMs();
    this.arm();
  }

  close(): void {
    this.timer?.cancel();
  }

  isReachable(peer: NodeId): boolean {
    return this.heardFrom.get(peer)?.silent === false;
  }

  /** Whether this node's connection to the peer is open. The peer may still be silent. */
  isConnected(peer: NodeId): boolean {
    return this.heardFrom.has(peer);
  }

  /** Whether the peer can be reached and is not about to stop: then it can take a leadership over. */
  isStaying(peer: NodeId): boolean {
    return this.isReachable(peer) && this.heardFrom.get(peer)?.stopping === false;
  }

  get isAnyoneStaying(): boolean {
    return [...this.heardFrom.keys()].some((peer) => this.isStaying(peer));
  }

  connected(peer: NodeId): void {
    this.heardFrom.set(peer, { atMs: this.env.monotonicMs(), silent: false, stopping: false });
    this.events.onBack(peer);
  }

  disconnected(peer: NodeId): void {
    this.heardFrom.delete(peer);
    this.events.onGone(peer);
  }

  heard(peer: NodeId): void {
    const hearing = this.heardFrom.get(peer);
    if (hearing === undefined) return;
    hearing.atMs = Math.max(hearing.atMs, this.env.monotonicMs());
    if (!hearing.silent) return;
    hearing.silent = false;
    this.events.onBack(peer);
  }

  /** True shortly after this process was paused: messages that it reads now may be old. */
  get mayReadOldMessages(): boolean {
    const nowMs = this.env.monotonicMs();
    return nowMs < this.catchesUpUntilMs || this.wasStopped(nowMs);
  }

  private wasStopped(nowMs: number): boolean {
    return nowMs - this.lastCheckMs > 2 * this.settings.heartbeatMs;
  }

  /** Records what a peer's heartbeat announces. A busy peer's silence counts only from the announced end of its work. */
  reported(
    peer: NodeId,
    { stopping, busyMs }: { readonly stopping: boolean; readonly busyMs: number },
  ): void {
    const hearing = this.heardFrom.get(peer);
    if (hearing === undefined) return;
    hearing.stopping = stopping;
    if (busyMs > 0) hearing.atMs = this.env.monotonicMs() + busyMs;
  }

  private arm(): void {
    this.timer = this.env.after(this.settings.heartbeatMs, () => {
      this.events.sendHeartbeat();
      this.listen();
      this.arm();
    });
  }

  private listen(): void {
    const nowMs = this.env.monotonicMs();
    const { peerSilenceMs } = this.settings;
    const wasStopped = this.wasStopped(nowMs);
    if (wasStopped) this.catchesUpUntilMs = nowMs + peerSilenceMs;
    this.lastCheckMs = nowMs;
    for (const [peer, hearing] of [...this.heardFrom]) {
      if (wasStopped && !hearing.silent) hearing.atMs = nowMs;
      if (hearing.silent || nowMs - hearing.atMs < peerSilenceMs) continue;
      hearing.silent = true;
      this.events.onGone(peer);
    }
  }
}
