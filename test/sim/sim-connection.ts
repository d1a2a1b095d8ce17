/**
 * A simulated connection between two nodes. It has seven streams, each a FIFO queue whose head is delivered
 * when it is due and the link is up.
 *
 * An event never carries a message; it only triggers the delivery of a stream's head. Random tie-breaking and
 * pauses therefore cannot reorder a stream. Messages are copied on send, so the sender may reuse its buffer.
 */
import { isResponseStream, type NodeId, type StreamKind } from '../../src/rpc/transport/transport.js';
import type { SimNetwork, SimTransport } from './sim-network.js';
import type { StreamFault } from './stream-faults.js';

export const STREAM_CODES: Readonly<Record<StreamKind, number>> = {
  control: 1,
  sync: 2,
  ack: 3,
  request: 4,
  reply: 5,
  snapshot: 6,
  snapshotAck: 7,
};

interface StreamQueue {
  readonly stream: StreamKind;
  readonly sender: SimTransport;
  readonly receiver: SimTransport;
  readonly messages: Buffer[];
  bytes: number;
  lastArrivalUs: number;
  /** Number of deliveries that were due while the link was blocked. */
  stalled: number;
}

export class Connection {
  /** True once the dialer may use the connection. */
  up = false;
  /** True once the connection is closed. Nothing more is sent in either direction. */
  broken = false;
  /** True if the acceptor has a newer connection from the same dialer. */
  private replaced = false;
  private readonly streams = new Map<StreamKind, StreamQueue>();

  constructor(
    private readonly network: SimNetwork,
    readonly dialer: SimTransport,
    readonly acceptor: SimTransport,
  ) {}

  uses(from: NodeId, to: NodeId): boolean {
    const [a, b] = [this.dialer.nodeId, this.acceptor.nodeId];
    return (a === from && b === to) || (a === to && b === from);
  }

  send(stream: StreamKind, message: Buffer): boolean {
    const queue = this.queueOf(stream);
    const full = queue.bytes > 0 && queue.bytes + message.length > this.network.streamBytesMax;
    if (full && stream !== 'control') return this.network.streamFull();
    const strayDelaysUs = this.network.strayDelaysUs(stream, this.faultOf(queue));
    if (strayDelaysUs !== undefined) {
      for (const delayUs of strayDelaysUs) this.deliverOutOfOrder(stream, Buffer.from(message), delayUs);
      return true;
    }
    queue.messages.push(Buffer.from(message));
    queue.bytes += message.length;
    this.arriveLater(queue);
    return true;
  }

  /**
   * Delivers a message outside the stream's order, even if the link or the connection fails in the meantime.
   */
  private deliverOutOfOrder(stream: StreamKind, message: Buffer, delayUs: number): void {
    const { sender, receiver } = this.queueOf(stream);
    if (this.network.isBlocked(sender.nodeId, receiver.nodeId)) return;
    const run = (): void => receiver.handlers.onMessage(sender.nodeId, stream, message);
    this.network.scheduler.after(delayUs, 'net stray', receiver.owner, run, STREAM_CODES[stream]);
  }

  /** Resumes the stalled deliveries in one direction. */
  resume(from: NodeId, to: NodeId): void {
    for (const queue of this.streams.values()) {
      if (queue.sender.nodeId !== from || queue.receiver.nodeId !== to) continue;
      for (; queue.stalled > 0; queue.stalled--) this.arriveLater(queue);
    }
  }

  /** Breaks the connection. The acceptor may still receive a prefix of the messages in flight. */
  break(): void {
    this.broken = true;
    for (const queue of this.streams.values()) {
      const readable = isResponseStream(queue.stream)
        ? 0
        : this.network.random.below(queue.messages.length + 1);
      queue.messages.length = readable;
    }
  }

  replace(): void {
    this.replaced = true;
  }

  private queueOf(stream: StreamKind): StreamQueue {
    let queue = this.streams.get(stream);
    if (queue === undefined) {
      const [sender, receiver] = isResponseStream(stream)
        ? [this.acceptor, this.dialer]
        : [this.dialer, this.acceptor];
      queue = { stream, sender, receiver, messages: [], bytes: 0, lastArrivalUs: 0, stalled: 0 };
      this.streams.set(stream, queue);
    }
    return queue;
  }

  private faultOf({ sender, receiver, stream }: StreamQueue): StreamFault | undefined {
    return this.network.streamFaults.get(sender.nodeId, receiver.nodeId, stream);
  }

  private arriveLater(queue: StreamQueue): void {
    const { scheduler } = this.network;
    const atUs = Math.max(queue.lastArrivalUs + 1, scheduler.nowUs + this.network.delayUs());
    queue.lastArrivalUs = atUs;
    scheduler.after(
      atUs - scheduler.nowUs,
      'net arrival',
      queue.receiver.owner,
      () => this.arrive(queue),
      STREAM_CODES[queue.stream],
    );
  }

  private arrive(queue: StreamQueue): void {
    const { sender, receiver } = queue;
    if (queue.messages.length === 0 || this.replaced) return;
    if ((this.broken || !this.up) && isResponseStream(queue.stream)) return this.discard(queue);
    if (this.network.isBlocked(sender.nodeId, receiver.nodeId) || this.faultOf(queue) === 'stall') {
      if (!this.broken) queue.stalled++;
      return;
    }
    const message = queue.messages.shift()!;
    queue.bytes -= message.length;
    receiver.handlers.onMessage(sender.nodeId, queue.stream, message);
  }

  /** Drops a message, because the dialer receives nothing before `onUp` or after `onDown`. */
  private discard(queue: StreamQueue): void {
    queue.bytes -= queue.messages.shift()!.length;
  }
}
