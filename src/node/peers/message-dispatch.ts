/**
 * Gives each message of a peer to the part of the node that handles its lane.
 */
import { decodeClockMessage } from '../../rpc/codec/clock-codec.js';
import { decodeHeartbeat } from '../../rpc/codec/heartbeat-codec.js';
import type { RaftCodec } from '../../rpc/codec/raft-codec.js';
import type { Lane, NodeId } from '../../rpc/transport/transport.js';
import type { ConsistencyChecker } from '../consistency/checker.js';
import type { Channels } from '../pubsub/pubsub.js';
import type { Replicas } from '../replicas/replicas.js';
import type { Snapshots } from '../replicas/snapshots.js';
import type { Forwarder } from '../routing/forwarder.js';
import type { ClusterClock } from './cluster-clock.js';
import type { HeartbeatContent } from './heartbeat-content.js';
import type { NodeHeartbeat } from './node-heartbeat.js';

export interface Receivers {
  readonly channels: Channels;
  readonly checker: Pick<ConsistencyChecker, 'received'>;
  readonly clusterClock: ClusterClock;
  readonly forwarder: Forwarder;
  readonly heartbeats: HeartbeatContent;
  readonly nodeHeartbeat: NodeHeartbeat;
  readonly replicas: Replicas;
  readonly snapshots: Pick<Snapshots<never>, 'onMessage' | 'onAck' | 'peerDown'>;
  readonly codec: RaftCodec;
}

/** Throws FormatError for an invalid message. */
export function deliver(to: Receivers, from: NodeId, lane: Lane, message: Buffer): void {
  if (to.channels.received(from, lane, message) || to.checker.received(from, lane, message)) return;
  const clock = lane === 'control' ? decodeClockMessage(message) : undefined;
  if (clock !== undefined) return to.clusterClock.received(from, clock);
  const word = lane === 'control' ? decodeHeartbeat(message) : undefined;
  if (word !== undefined) to.heartbeats.heard(from, word, to.nodeHeartbeat);
  else if (lane === 'request') to.forwarder.onRequest(from, message);
  else if (lane === 'reply') to.forwarder.onReply(message, from);
  else if (lane === 'snapshot') to.snapshots.onMessage(from, message);
  else if (lane === 'snapshotAck') to.snapshots.onAck(message);
  else to.replicas.receiveAll(to.codec.decodeFrames(message));
}

export function tellDown({ replicas, forwarder, channels, snapshots }: Receivers, peer: NodeId): void {
  replicas.diskPressure.forget(peer);
  forwarder.peerDown(peer);
  channels.peerDown(peer);
  replicas.peerDown(peer);
  snapshots.peerDown(peer);
}
