/**
 * The failure detector for nodes. Every node sends each peer a heartbeat a few times per second, on behalf of
 * all its Raft groups. A group can therefore quiesce and still be woken when a node that it depends on fails.
 *
 * A broken connection reveals a dead process immediately. Missing heartbeats reveal a paused process or a
 * network partition. Silence does not prove that a peer has failed, so every reaction to it must be safe even
 * if the peer is alive, as elections and leases are.
 *
 * After this process itself has been paused, all peers appear silent, so their timeouts restart at the end of
 * the pause.
 */

import type { NodeId } from '../../rpc/transport/transport.js';
import type { Env, Timer } from '../../runtime/env.js';
import type { NodeHeartbeatSettings } from '../config/settings.js';

export interface NodeHeartbeatEvents {
  /** Sends a heartbeat to every peer. */
  sendHeartbeat(): void;
  /**
   * Called when the connection to the peer breaks or the peer has been silent for too long. May be called
   * twice for one failure.
   */
  onPeerDown(peer: NodeId): void;
  /** Called when the peer connects, or resumes sending after a silence. */
  onPeerUp(peer: NodeId): void;
}

interface PeerLiveness {
  readonly connectedAtMs: number;
  /** In the future during a stall that the peer has announced. */
  lastSeenMs: number;
  silent: boolean;
  /** Whether the peer has announced that it is shutting down. */
  stopping: boolean;
}

export class NodeHeartbeat {
  /** The liveness state of each connected peer. */
  private readonly peers = new Map<NodeId, PeerLiveness>();
  private timer: Timer | undefined;
  private lastCheckMs = 0;
  /** After a pause of this process, messages that are read before this time may be stale. */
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

  /** Returns whether this node's connection to the peer is open. The peer may still be silent. */
  isConnected(peer: NodeId): boolean {
    return this.peers.has(peer);
  }

  /**
   * Returns whether the peer is reachable and not shutting down, and can therefore take over a leadership.
   */
  isAvailable(peer: NodeId): boolean {
    return this.isReachable(peer) && this.peers.get(peer)?.stopping === false;
  }

  /** Returns the age of the connection to the peer, or 0 if there is none. */
  connectedMs(peer: NodeId): number {
    const liveness = this.peers.get(peer);
    return liveness === undefined ? 0 : this.env.monotonicMs() - liveness.connectedAtMs;
  }

  get isAnyPeerAvailable(): boolean {
    return [...this.peers.keys()].some((peer) => this.isAvailable(peer));
  }

  onConnected(peer: NodeId): void {
    const nowMs = this.env.monotonicMs();
    this.peers.set(peer, { connectedAtMs: nowMs, lastSeenMs: nowMs, silent: false, stopping: false });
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

  /** True shortly after this process was paused, when the messages that it reads may be stale. */
  get mayReadStaleMessages(): boolean {
    const nowMs = this.env.monotonicMs();
    return nowMs < this.staleMessagesUntilMs || this.wasPaused(nowMs);
  }

  private wasPaused(nowMs: number): boolean {
    return nowMs - this.lastCheckMs > 2 * this.settings.heartbeatMs;
  }

  /**
   * Records what a peer's heartbeat announces. If the peer announces a stall, its timeout starts at the
   * announced end of the stall.
   */
  onHeartbeat(
    peer: NodeId,
    { stopping, busyMs }: { readonly stopping: boolean; readonly busyMs: number },
  ): void {
    const liveness = this.peers.get(peer);
    if (liveness === undefined) return;
    liveness.stopping = stopping;
    if (busyMs > 0) liveness.lastSeenMs = Math.max(liveness.lastSeenMs, this.env.monotonicMs() + busyMs);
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
      if (wasPaused && !liveness.silent) liveness.lastSeenMs = Math.max(liveness.lastSeenMs, nowMs);
      if (liveness.silent || nowMs - liveness.lastSeenMs < peerSilenceMs) continue;
      liveness.silent = true;
      this.events.onPeerDown(peer);
    }
  }
}
