/**
 * Faults that affect one stream of a directed link, while the link's other streams keep working. The transport
 * does not order messages across streams, and each stream has its own flow control.
 */
import type { NodeId, StreamKind } from '../../src/rpc/transport/transport.js';

/**
 * `stall` delays the stream's messages, including those in flight, until the fault ends. `drop` and
 * `duplicate` apply only to Raft messages, because requests and replies rely on a reliable stream.
 */
export type StreamFault = 'stall' | 'drop' | 'duplicate';

export class StreamFaults {
  private readonly faults = new Map<string, StreamFault>();

  /** `resume` restarts the stalled deliveries of a link. */
  constructor(private readonly resume: (from: NodeId, to: NodeId) => void) {}

  get(from: NodeId, to: NodeId, stream: StreamKind): StreamFault | undefined {
    return this.faults.size === 0 ? undefined : this.faults.get(`${from}>${to} ${stream}`);
  }

  /** Injects a fault, and returns the function that ends it. */
  inject(from: NodeId, to: NodeId, stream: StreamKind, fault: StreamFault): () => void {
    const name = `${from}>${to} ${stream}`;
    this.faults.set(name, fault);
    return () => {
      if (this.faults.delete(name)) this.resume(from, to);
    };
  }
}
