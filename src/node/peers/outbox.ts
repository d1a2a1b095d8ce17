/**
 * Collects Raft messages to other nodes: the messages of one turn to the same node and lane are sent as one.
 *
 * Entries are sent on lane `sync`, their acknowledgements on `ack`, and everything that keeps groups alive on `control`.
 */
import type { Message } from '../../raft/message.js';
import type { GroupMessage, RaftCodec } from '../../rpc/codec/raft-codec.js';
import type { Lane, NodeId, PeerTransport } from '../../rpc/transport/transport.js';

/** Lanes in the order in which they are sent: clients wait for entries and their acknowledgements. */
const LANES = ['sync', 'ack', 'control'] as const;
type RaftLane = (typeof LANES)[number];

/** A batch is sent as soon as it holds this much entry data, so that slots interleave. */
const CHUNK_BYTES = 256 * 1024;

interface Letter {
  frames: GroupMessage[];
  bytes: number;
}

/** Messages to one node. Not a Map, because a Map that is emptied at each turn allocates a new table each time. */
interface Letters extends Record<RaftLane, Letter | undefined> {
  readonly to: NodeId;
  /** Whether this is in the `waiting` list. */
  isWaiting: boolean;
}

export class Outbox {
  private readonly letters = new Map<NodeId, Letters>();
  /** The nodes that the next flush sends to: only a few in each turn, however large the cluster is. */
  private readonly waiting: Letters[] = [];

  constructor(
    private readonly transport: PeerTransport,
    private readonly codec: RaftCodec,
  ) {}

  post(to: NodeId, groupId: number, message: Message): void {
    const lane = laneOf(message);
    let letters = this.letters.get(to);
    if (letters === undefined) {
      letters = { to, isWaiting: false, control: undefined, sync: undefined, ack: undefined };
      this.letters.set(to, letters);
    }
    if (!letters.isWaiting) this.waiting.push(letters);
    letters.isWaiting = true;
    letters[lane] ??= { frames: [], bytes: 0 };
    const letter = letters[lane];
    letter.frames.push({ groupId, message });
    if (message.kind === 'append') for (const entry of message.entries) letter.bytes += entry.data.length;
    if (letter.bytes >= CHUNK_BYTES) this.sendOff(lane, letters);
  }

  /** Sends the collected messages. */
  flush(): void {
    if (this.waiting.length === 0) return;
    for (const letters of this.waiting) {
      letters.isWaiting = false;
      for (const lane of LANES) this.sendOff(lane, letters);
    }
    this.waiting.length = 0;
    this.codec.forgetRuns();
  }

  private sendOff(lane: RaftLane, letters: Letters): void {
    const letter = letters[lane];
    if (letter === undefined) return;
    letters[lane] = undefined;
    this.transport.send(letters.to, lane satisfies Lane, this.codec.encodeFrames(letter.frames));
  }
}

function laneOf(message: Message): RaftLane {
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
