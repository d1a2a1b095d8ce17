/**
 * Collects Raft messages to other nodes: the messages of one turn to the same node and lane are sent as one.
 *
 * Entries are sent on lane `sync`, their acknowledgements on `ack`, and everything that keeps groups alive on `control`.
 */
import type { Message } from '../../raft/message.js';
import type { GroupMessage, RaftCodec } from '../../rpc/codec/raft-codec.js';
import type { NodeId, PeerTransport, StreamKind } from '../../rpc/transport/transport.js';

/** Lanes in the order in which they are sent: clients wait for entries and their acknowledgements. */
const STREAMS = ['sync', 'ack', 'control'] as const;
type RaftStream = (typeof STREAMS)[number];

/** A batch is sent as soon as it holds this much entry data, so that slots interleave. */
const BATCH_BYTES_MAX = 256 * 1024;

interface MessageBatch {
  frames: GroupMessage[];
  bytes: number;
}

/** Messages to one node. Not a Map, because a Map that is emptied at each turn allocates a new table each time. */
interface PeerBatches extends Record<RaftStream, MessageBatch | undefined> {
  readonly to: NodeId;
  /** Whether this is in the `waiting` list. */
  isWaiting: boolean;
}

export class Outbox {
  private readonly batchesByPeer = new Map<NodeId, PeerBatches>();
  /** The nodes that the next flush sends to: only a few in each turn, however large the cluster is. */
  private readonly waiting: PeerBatches[] = [];

  constructor(
    private readonly transport: PeerTransport,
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

  /** Sends the collected messages. */
  flush(): void {
    if (this.waiting.length === 0) return;
    for (const batches of this.waiting) {
      batches.isWaiting = false;
      for (const stream of STREAMS) this.sendBatch(stream, batches);
    }
    this.waiting.length = 0;
    this.codec.clearRunCache();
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
