/**
 * The cluster clock: measures the wall clocks of all physical hosts in the cluster, so that slot time (the
 * timestamp on log entries, which drives key expiry) follows the majority instead of the leader's clock.
 *
 * As in NTP, a node sends a probe and the peer replies with its wall clock. The peer read its clock at some
 * point during the round trip, so a sample is an interval. A slow network or a paused process widens the
 * interval but never makes it wrong. Samples are stored relative to this node's monotonic clock. Nodes on the
 * same host share a clock and count once.
 */
import type { NodeInfo } from '../../cluster/topology.js';
import { type ClockMessage, decodeClockMessage, encodeClockMessage } from '../../rpc/codec/clock-codec.js';
import type { NodeId, PeerTransport } from '../../rpc/transport/transport.js';
import type { Env } from '../../runtime/env.js';
import {
  type ClusterTime,
  clampTime,
  STEP_THRESHOLD_MS,
  type TimeBounds,
} from '../../slot/model/cluster-time.js';
import type { Replicas } from '../replicas/replicas.js';
import type { TopologyView } from '../topology/topology-view.js';

const PROBE_INTERVAL_MS = 2000;
/** Older samples are dropped, because the peer's clock may have changed in the meantime. */
const SAMPLE_AGE_MS_MAX = 3 * PROBE_INTERVAL_MS;
/** How long a node waits for samples from a majority after it starts or after its clock jumps. */
const PENDING_MS = 2000;
/** The wall clock has jumped if it has moved this far relative to the monotonic clock since the last tick. */
const JUMP_THRESHOLD_MS = 500;

export interface ClusterClockDeps {
  nodeId(): NodeId;
  nodes(): readonly Pick<NodeInfo, 'nodeId' | 'machine'>[];
  send(to: NodeId, message: Buffer): void;
  /**
   * Makes the slots compare their time with the cluster time. Called periodically, and immediately when the
   * cluster time jumps.
   */
  checkSlots(): void;
}

/** Bounds on the offset between a peer's wall clock and this node's monotonic clock. */
interface Sample extends TimeBounds {
  readonly sampledAtMs: number;
}

export class ClusterClock {
  private readonly samples = new Map<NodeId, Sample>();
  /** Bounds on the majority's wall clocks, as offsets from the monotonic clock. */
  private offsets: TimeBounds | undefined;
  /** This node's wall clock minus its monotonic clock. */
  private ownOffsetMs: number;
  private jumpedAtMs = Number.NEGATIVE_INFINITY;
  private probeDueMs = Number.NEGATIVE_INFINITY;
  private pendingUntilMs: number | undefined;
  /** The node list for which `offsets` was computed, or undefined if `offsets` must be recomputed. */
  private computedFor: ReturnType<ClusterClockDeps['nodes']> | undefined;
  /** The value of `offsets` when the slots were last checked. */
  private lastCheckedOffsets: TimeBounds | undefined;

  constructor(
    private readonly env: Pick<Env, 'monotonicMs' | 'wallMs'>,
    private readonly deps: ClusterClockDeps,
  ) {
    this.ownOffsetMs = env.wallMs() - env.monotonicMs();
  }

  /** Creates the cluster clock for a node. */
  static create(
    env: Env,
    node: { readonly nodeId: NodeId; readonly replicas: Replicas; topology(): TopologyView },
    transport: Pick<PeerTransport, 'send'>,
  ): ClusterClock {
    return new ClusterClock(env, {
      nodeId: () => node.nodeId,
      nodes: () => node.topology().topology.nodes,
      send: (to, message) => void transport.send(to, 'control', message),
      checkSlots: () => {
        for (const slot of node.replicas.all) slot.serving.clockCorrection.check();
      },
    });
  }

  /**
   * Returns bounds on the cluster time at `atMs`, which must be a current reading of the monotonic clock. If
   * there are no bounds, returns the reason:
   * - `'local'`: this node has no topology yet.
   * - `'pending'`: this node has just started or its clock has jumped, and it is still collecting samples.
   * - `'unknown'`: a majority of the hosts has not replied.
   */
  timeAt(atMs: number): ClusterTime {
    if (!this.isEnabled) return 'local';
    this.pendingUntilMs ??= atMs + PENDING_MS;
    this.detectJump(atMs);
    if (this.computedFor !== this.deps.nodes()) this.compute();
    const { offsets } = this;
    if (offsets === undefined) return atMs < this.pendingUntilMs ? 'pending' : 'unknown';
    return { earliestMs: atMs + offsets.earliestMs, latestMs: atMs + offsets.latestMs };
  }

  /** Returns how far `timeMs` is ahead of the majority's clocks, or 0 if their time is unknown. */
  offsetOf(timeMs: number): number {
    const time = this.timeAt(this.env.monotonicMs());
    return typeof time === 'string' ? 0 : timeMs - clampTime(timeMs, time);
  }

  /** Expires old samples and probes the peers that are due. Called with every node heartbeat. */
  tick(): void {
    if (!this.isEnabled) return;
    const nowMs = this.env.monotonicMs();
    this.detectJump(nowMs);
    this.ownOffsetMs = this.env.wallMs() - nowMs;
    this.computedFor = undefined;
    for (const [peer, { sampledAtMs }] of this.samples)
      if (nowMs - sampledAtMs > SAMPLE_AGE_MS_MAX) this.samples.delete(peer);
    const isDue = nowMs >= this.probeDueMs;
    if (isDue) this.probeDueMs = nowMs + PROBE_INTERVAL_MS;
    for (const peer of this.peers()) if (isDue || !this.samples.has(peer)) this.probe(peer);
    this.checkSlots(isDue);
  }

  peerUp(peer: NodeId): void {
    if (this.isEnabled) this.probe(peer);
  }

  onMessage(from: NodeId, bytes: Buffer): void {
    const message = decodeClockMessage(bytes);
    if (message.kind === 'reply') return this.addSample(from, message.sentMs, message.wallMs);
    if (message.kind === 'probe') return this.onProbe(from, message.sentMs);
    this.samples.delete(from);
    this.computedFor = undefined;
    this.probe(from);
  }

  private get isEnabled(): boolean {
    return this.deps.nodes().length > 0;
  }

  private onProbe(peer: NodeId, sentMs: number): void {
    this.send(peer, { kind: 'reply', sentMs, wallMs: this.env.wallMs() });
    // The peer could not reply before its own connection was open, and slots are waiting for a sample.
    const isPending =
      this.offsets === undefined && this.env.monotonicMs() < (this.pendingUntilMs ?? Infinity);
    if (isPending && !this.samples.has(peer)) this.probe(peer);
  }

  private addSample(peer: NodeId, sentMs: number, wallMs: number): void {
    const nowMs = this.env.monotonicMs();
    this.detectJump(nowMs);
    if (sentMs < this.jumpedAtMs || sentMs > nowMs) return;
    // The time in the reply is rounded down to whole milliseconds.
    this.samples.set(peer, { earliestMs: wallMs - nowMs, latestMs: wallMs + 1 - sentMs, sampledAtMs: nowMs });
    // Only a sample that contradicts the current bounds can require a clock step (an immediate correction of
    // slot time, as opposed to a gradual one). Other samples take effect at the next tick.
    if (this.offsets !== undefined && !exceedsStepThreshold(wallMs - nowMs, this.offsets)) return;
    this.computedFor = undefined;
    this.checkSlots(false);
  }

  /**
   * Drops all samples if the wall clock has jumped. The wall clock may have been set, but it is also possible
   * that the monotonic clock stopped, as in a suspended virtual machine. The samples would then be too early
   * by the length of the suspension.
   */
  private detectJump(nowMs: number): void {
    const offsetMs = this.env.wallMs() - nowMs;
    if (Math.abs(offsetMs - this.ownOffsetMs) < JUMP_THRESHOLD_MS) return;
    this.ownOffsetMs = offsetMs;
    this.jumpedAtMs = Math.floor(nowMs);
    this.pendingUntilMs = nowMs + PENDING_MS;
    this.samples.clear();
    this.computedFor = undefined;
    for (const peer of this.peers()) {
      this.send(peer, { kind: 'changed' });
      this.probe(peer);
    }
  }

  private checkSlots(isDue: boolean): void {
    if (this.computedFor === undefined) this.compute();
    const { offsets, lastCheckedOffsets } = this;
    if (offsets === undefined) return;
    const hasMoved =
      lastCheckedOffsets === undefined ||
      exceedsStepThreshold(lastCheckedOffsets.earliestMs, offsets) ||
      exceedsStepThreshold(lastCheckedOffsets.latestMs, offsets);
    if (!isDue && !hasMoved) return;
    this.lastCheckedOffsets = offsets;
    this.deps.checkSlots();
  }

  private compute(): void {
    const nodes = this.deps.nodes();
    const ownClock = { earliestMs: this.ownOffsetMs, latestMs: this.ownOffsetMs };
    const clocks = new Map<string | number, TimeBounds | undefined>();
    for (const { nodeId, machine } of nodes) {
      const key = machine || nodeId;
      clocks.set(
        key,
        nodeId === this.deps.nodeId() ? ownClock : (clocks.get(key) ?? this.samples.get(nodeId)),
      );
    }
    this.computedFor = nodes;
    this.offsets = majorityBounds([...clocks.values()], this.ownOffsetMs);
  }

  private peers(): NodeId[] {
    return this.deps.nodes().flatMap(({ nodeId }) => (nodeId === this.deps.nodeId() ? [] : [nodeId]));
  }

  private probe(peer: NodeId): void {
    this.send(peer, { kind: 'probe', sentMs: this.env.monotonicMs() });
  }

  private send(peer: NodeId, message: ClockMessage): void {
    this.deps.send(peer, encodeClockMessage(message));
  }
}

/**
 * Computes bounds on the majority's time from one clock per host (undefined for a host that has not replied).
 * Narrow bounds mean that a majority agrees. They are then reduced to the point closest to this node's own
 * clock, which can be read without network delay.
 */
function majorityBounds(clocks: readonly (TimeBounds | undefined)[], ownMs: number): TimeBounds | undefined {
  const known = clocks.filter((clock) => clock !== undefined);
  const majority = Math.floor(clocks.length / 2) + 1;
  if (known.length < majority) return undefined;
  const bounds = {
    earliestMs: known.map(({ earliestMs }) => earliestMs).sort((a, b) => b - a)[majority - 1]!,
    latestMs: known.map(({ latestMs }) => latestMs).sort((a, b) => a - b)[majority - 1]!,
  };
  if (bounds.latestMs - bounds.earliestMs > STEP_THRESHOLD_MS) return bounds;
  const agreedMs = clampTime(ownMs, bounds);
  return { earliestMs: agreedMs, latestMs: agreedMs };
}

function exceedsStepThreshold(timeMs: number, bounds: TimeBounds): boolean {
  return Math.abs(timeMs - clampTime(timeMs, bounds)) > STEP_THRESHOLD_MS;
}
