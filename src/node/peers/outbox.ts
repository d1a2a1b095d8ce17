/**
 * Batches outgoing Raft messages: all messages that one event-loop iteration produces for the same node and
 * stream are sent together.
 *
 * Log entries use the `sync` stream, their acknowledgments use `ack`, and heartbeats, votes and other control
 * messages use `control`.
 */
import type { Message } from '../../raft/message.js';
import type { GroupMessage, RaftCodec } from '../../rpc/codec/raft-codec.js';
import type { NodeId, PeerTransport, StreamKind } from '../../rpc/transport/transport.js';

/**
 * The streams in the order in which they are flushed. Entries and acknowledgments come first because clients
 * are waiting for them.
 */
const STREAMS = ['sync', 'ack', 'control'] as const;
type RaftStream = (typeof STREAMS)[number];

/**
 * A batch is sent as soon as it contains this much entry data, so that the traffic of different slots
 * interleaves.
 */
const BATCH_BYTES_MAX = 256 * 1024;

interface MessageBatch {
  frames: GroupMessage[];
  bytes: number;
}

/**
 * The pending batches for one node, by stream. This is not a Map, because a Map that is cleared in every
 * iteration allocates a new backing table each time.
 */
interface PeerBatches extends Record<RaftStream, MessageBatch | undefined> {
  readonly to: NodeId;
  /** Whether this object is in the `waiting` list. */
  isWaiting: boolean;
}

export class Outbox {
  private readonly batchesByPeer = new Map<NodeId, PeerBatches>();
  /**
   * The peers that have messages for the next flush. There are only a few in each iteration, however large
   * the cluster is.
   */
  private readonly waiting: PeerBatches[] = [];

  constructor(
    private readonly transport: Pick<PeerTransport, 'send'>,
    private readonly codec: RaftCodec,
  ) {}

  enqueue(to: NodeId, groupId: number, message: Message): void {
    const stream = streamForMessage(message);
    let batches = this.batchesByPeer.get(to);
    if (batches === undefined) {
      batches = { to, isWaiting: false, control: undefined, sync: undefined, ack: undefined };
      this.batchesByPeer.set(to, batches);
    }
    if (!batches.isWaiting) this.waiting.push(batches);
    batches.isWaiting = true;
    batches[stream] ??= { frames: [], bytes: 0 };
    const batch = batches[stream];
    batch.frames.push({ groupId, message });
    if (message.kind === 'append') for (const entry of message.entries) batch.bytes += entry.data.length;
    if (batch.bytes >= BATCH_BYTES_MAX) this.sendBatch(stream, batches);
  }

  /** Sends all pending batches. */
  flush(): void {
    if (this.waiting.length === 0) return;
    for (const batches of this.waiting) {
      batches.isWaiting = false;
      for (const stream of STREAMS) this.sendBatch(stream, batches);
    }
    this.waiting.length = 0;
  }

  private sendBatch(stream: RaftStream, batches: PeerBatches): void {
    const batch = batches[stream];
    if (batch === undefined) return;
    batches[stream] = undefined;
    this.transport.send(batches.to, stream satisfies StreamKind, this.codec.encodeFrames(batch.frames));
  }
}

function streamForMessage(message: Message): RaftStream {
  switch (message.kind) {
    case 'append':
    case 'snapshot':
      return 'sync';
    case 'appendReply':
      return 'ack';
    default:
      return 'control';
  }
}
