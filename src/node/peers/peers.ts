/** A node's connections to its peers. Sends fail until the node has an identity and has called `connect`. */
import { identifyMessage, type PeerMessageName } from '../../cluster/peer-messages.js';
import { createRaftCodec } from '../../rpc/codec/raft-codec.js';
import type { NodeId, PeerTransport, StreamKind } from '../../rpc/transport/transport.js';
import { ENTRIES_CODEC } from '../../storage/binlog/entry-codec.js';
import type { Identity } from '../identity/data-directory.js';
import type { NodeRuntime } from '../runtime.js';
import { peerAddresses } from '../topology/members.js';
import type { TopologyView } from '../topology/topology-view.js';
import type { NodeHeartbeat } from './node-heartbeat.js';
import { Outbox } from './outbox.js';

/** A handler throws `FormatError` if its message is malformed. */
export type MessageHandlers = Readonly<Record<PeerMessageName, (from: NodeId, message: Buffer) => void>>;

export class Peers {
  readonly raftCodec = createRaftCodec(ENTRIES_CODEC);
  readonly outbox: Outbox = new Outbox(this, this.raftCodec);
  private transport: PeerTransport | undefined;
  private nodeId = 0;
  private isStopped = false;

  constructor(
    private readonly runtime: NodeRuntime,
    readonly liveness: NodeHeartbeat,
    private readonly handlers: MessageHandlers,
  ) {}

  async connect(identity: Identity): Promise<void> {
    this.nodeId = identity.nodeId;
    this.transport = await this.runtime.connectPeers(identity);
    this.transport.handlers = {
      onMessage: (from, stream, message) => this.dispatch(from, stream, message),
      onUp: (peer) => this.liveness.onConnected(peer),
      onDown: (peer) => this.liveness.onDisconnected(peer),
    };
  }

  send(to: NodeId, stream: StreamKind, message: Buffer): boolean {
    return this.transport?.send(to, stream, message) ?? false;
  }

  unsentBytes(to: NodeId, stream: StreamKind): number {
    return this.transport?.unsentBytes(to, stream) ?? 0;
  }

  topologyChanged({ topology: { nodes, removedNodeIds, featureLevel } }: TopologyView): void {
    const members = nodes.map(({ nodeId }) => nodeId);
    this.transport?.setPeers(peerAddresses(nodes, this.nodeId), removedNodeIds, members, featureLevel);
  }

  interrupt(): void {
    this.isStopped = true;
    this.liveness.close();
  }

  async close(): Promise<void> {
    await this.transport?.close();
  }

  private dispatch(from: NodeId, stream: StreamKind, message: Buffer): void {
    if (this.isStopped) return;
    if (stream === 'control') this.liveness.onMessage(from);
    try {
      this.handlers[identifyMessage(stream, message)](from, message);
    } catch (error) {
      // A malformed message is logged and dropped. Any other error is a local bug and stops the process.
      if ((error as Error).name !== 'FormatError') return this.runtime.fatal(error);
      this.runtime.env.log.error('malformed message from a peer', { from, lane: stream, why: String(error) });
    }
  }
}
