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
  onPeerDown(peer: NodeId): void;
  /** The peer is connected, or sends again. */
  onPeerUp(peer: NodeId): void;
}

interface PeerLiveness {
  lastSeenMs: number;
  silent: boolean;
  /** The peer has announced that it will stop. */
  stopping: boolean;
}

export class NodeHeartbeat {
  /** What is known of each connected peer, and when its last message came. */
  private readonly peers = new Map<NodeId, PeerLiveness>();
  private timer: Timer | undefined;
  private lastCheckMs = 0;
  /** After a pause of this process, messages read before this time may be old. */
  private staleMessagesUntilMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly env: Env,
    private readonly settings: NodeHeartbeatSettings,
    private readonly events: NodeHeartbeatEvents,
  ) {}

  start(): void {
    this.lastCheckMs = this.env.monotonicMs();
    this.scheduleHeartbeat();
  }

  close(): void {
    this.timer?.cancel();
  }

  isReachable(peer: NodeId): boolean {
    return this.peers.get(peer)?.silent === false;
  }

  /** Whether this node's connection to the peer is open. The peer may still be silent. */
  isConnected(peer: NodeId): boolean {
    return this.peers.has(peer);
  }

  /** Whether the peer can be reached and is not about to stop: then it can take a leadership over. */
  isAvailable(peer: NodeId): boolean {
    return this.isReachable(peer) && this.peers.get(peer)?.stopping === false;
  }

  get isAnyPeerAvailable(): boolean {
    return [...this.peers.keys()].some((peer) => this.isAvailable(peer));
  }

  onConnected(peer: NodeId): void {
    this.peers.set(peer, { lastSeenMs: this.env.monotonicMs(), silent: false, stopping: false });
    this.events.onPeerUp(peer);
  }

  onDisconnected(peer: NodeId): void {
    this.peers.delete(peer);
    this.events.onPeerDown(peer);
  }

  onMessage(peer: NodeId): void {
    const liveness = this.peers.get(peer);
    if (liveness === undefined) return;
    liveness.lastSeenMs = Math.max(liveness.lastSeenMs, this.env.monotonicMs());
    if (!liveness.silent) return;
    liveness.silent = false;
    this.events.onPeerUp(peer);
  }

  /** True shortly after this process was paused: messages that it reads now may be old. */
  get mayReadStaleMessages(): boolean {
    const nowMs = this.env.monotonicMs();
    return nowMs < this.staleMessagesUntilMs || this.wasPaused(nowMs);
  }

  private wasPaused(nowMs: number): boolean {
    return nowMs - this.lastCheckMs > 2 * this.settings.heartbeatMs;
  }

  /** Records what a peer's heartbeat announces. A busy peer's silence counts only from the announced end of its work. */
  onHeartbeat(
    peer: NodeId,
    { stopping, busyMs }: { readonly stopping: boolean; readonly busyMs: number },
  ): void {
    const liveness = this.peers.get(peer);
    if (liveness === undefined) return;
    liveness.stopping = stopping;
    if (busyMs > 0) liveness.lastSeenMs = this.env.monotonicMs() + busyMs;
  }

  private scheduleHeartbeat(): void {
    this.timer = this.env.after(this.settings.heartbeatMs, () => {
      this.events.sendHeartbeat();
      this.checkPeers();
      this.scheduleHeartbeat();
    });
  }

  private checkPeers(): void {
    const nowMs = this.env.monotonicMs();
    const { peerSilenceMs } = this.settings;
    const wasPaused = this.wasPaused(nowMs);
    if (wasPaused) this.staleMessagesUntilMs = nowMs + peerSilenceMs;
    this.lastCheckMs = nowMs;
    for (const [peer, liveness] of [...this.peers]) {
      if (wasPaused && !liveness.silent) liveness.lastSeenMs = nowMs;
      if (liveness.silent || nowMs - liveness.lastSeenMs < peerSilenceMs) continue;
      liveness.silent = true;
      this.events.onPeerDown(peer);
    }
  }
}
