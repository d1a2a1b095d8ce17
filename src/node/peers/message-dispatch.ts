/**
 * Dispatches each message from a peer to the node component that handles it, based on the message's stream
 * and type.
 */
import { decodeClockMessage } from '../../rpc/codec/clock-codec.js';
import { decodeHeartbeat } from '../../rpc/codec/heartbeat-codec.js';
import type { RaftCodec } from '../../rpc/codec/raft-codec.js';
import { decodeUsageMessage } from '../../rpc/codec/usage-codec.js';
import type { NodeId, StreamKind } from '../../rpc/transport/transport.js';
import type { ConsistencyChecker } from '../consistency/checker.js';
import type { SizeLimits } from '../limits/size-limits.js';
import type { PubSub } from '../pubsub/pubsub.js';
import type { Replicas } from '../replicas/replicas.js';
import type { Snapshots } from '../replicas/snapshots.js';
import type { Forwarder } from '../routing/forwarder.js';
import type { ClusterClock } from './cluster-clock.js';
import type { HeartbeatContent } from './heartbeat-content.js';
import type { NodeHeartbeat } from './node-heartbeat.js';

export interface Receivers {
  readonly channels: PubSub;
  readonly checker: Pick<ConsistencyChecker, 'onMessage'>;
  readonly clusterClock: ClusterClock;
  readonly forwarder: Forwarder;
  readonly heartbeats: HeartbeatContent;
  readonly nodeHeartbeat: NodeHeartbeat;
  readonly replicas: Replicas;
  readonly sizeLimits: Pick<SizeLimits, 'onReports'>;
  readonly snapshots: Pick<Snapshots<never>, 'onMessage' | 'onAck' | 'peerDown'>;
  readonly codec: RaftCodec;
}

/** Passes a message to its handler. Throws `FormatError` if the message is malformed. */
export function dispatchPeerMessage(
  receivers: Receivers,
  from: NodeId,
  stream: StreamKind,
  message: Buffer,
): void {
  if (
    receivers.channels.received(from, stream, message) ||
    receivers.checker.onMessage(from, stream, message)
  )
    return;
  const clockMessage = stream === 'control' ? decodeClockMessage(message) : undefined;
  if (clockMessage !== undefined) return receivers.clusterClock.onMessage(from, clockMessage);
  const usage = stream === 'control' ? decodeUsageMessage(message) : undefined;
  if (usage !== undefined) return receivers.sizeLimits.onReports(usage);
  const heartbeat = stream === 'control' ? decodeHeartbeat(message) : undefined;
  if (heartbeat !== undefined) receivers.heartbeats.onHeartbeat(from, heartbeat, receivers.nodeHeartbeat);
  else if (stream === 'request') receivers.forwarder.onRequest(from, message);
  else if (stream === 'reply') receivers.forwarder.onReply(message, from);
  else if (stream === 'snapshot') receivers.snapshots.onMessage(from, message);
  else if (stream === 'snapshotAck') receivers.snapshots.onAck(message);
  else receivers.replicas.receiveAll(receivers.codec.decodeFrames(message));
}

export function notifyPeerDown({ replicas, forwarder, channels, snapshots }: Receivers, peer: NodeId): void {
  replicas.diskPressure.removePeer(peer);
  forwarder.peerDown(peer);
  channels.peerDown(peer);
  replicas.peerDown(peer);
  snapshots.peerDown(peer);
}
