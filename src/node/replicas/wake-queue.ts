/**
 * Wakes the quiesced Raft groups that are affected when a node fails or comes back. Groups are woken in small
 * batches, so that a thousand elections do not start at once.
 *
 * Groups that are already awake are notified immediately, because clients may be waiting. Quiesced groups are
 * queued. If a node fails and comes back while a group is queued, only the last event is delivered.
 */
import type { Env } from '../../runtime/env.js';
import type { NodeSlot } from '../node-slot.js';

/** Number of quiesced groups that are woken every `WAKE_INTERVAL_MS`. */
const WAKE_BATCH_SIZE = 64;
const WAKE_INTERVAL_MS = 20;

type PeerEvent = 'down' | 'up';

export class WakeQueue {
  private readonly queue = new Map<NodeSlot, Map<number, PeerEvent>>();
  private isScheduled = false;

  constructor(
    private readonly env: Env,
    private readonly isOpen: (slot: NodeSlot) => boolean,
  ) {}

  notify(slots: Iterable<NodeSlot>, nodeId: number, event: PeerEvent): void {
    for (const slot of slots) {
      // In a large cluster, most slots have no member on that node. The event does not wake those slots, so
      // they need not be queued.
      if (!slot.status.quiesced || !slot.hasMemberOn(nodeId)) notifySlot(slot, nodeId, event);
      else this.enqueue(slot, nodeId, event);
    }
    if (this.queue.size > 0) this.schedule();
  }

  private enqueue(slot: NodeSlot, nodeId: number, event: PeerEvent): void {
    const events = this.queue.getOrInsertComputed(slot, () => new Map<number, PeerEvent>());
    events.set(nodeId, event);
  }

  private schedule(): void {
    if (this.isScheduled) return;
    this.isScheduled = true;
    this.env.after(WAKE_INTERVAL_MS, () => {
      this.isScheduled = false;
      this.wakeBatch();
      if (this.queue.size > 0) this.schedule();
    });
  }

  private wakeBatch(): void {
    let remaining = WAKE_BATCH_SIZE;
    for (const [slot, events] of this.queue) {
      if (remaining-- === 0) return;
      this.queue.delete(slot);
      if (!this.isOpen(slot)) continue;
      for (const [nodeId, event] of events) notifySlot(slot, nodeId, event);
    }
  }
}

function notifySlot(slot: NodeSlot, nodeId: number, event: PeerEvent): void {
  if (event === 'down') slot.peerDown(nodeId);
  else slot.peerUp(nodeId);
}
