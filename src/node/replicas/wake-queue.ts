/**
 * Wakes the groups that are affected when a node fails or comes back, a few at a time, so that a thousand elections don't collide.
 *
 * Groups that are awake are informed at once: clients may be waiting. Sleeping groups are queued; if a node fails and comes back while a
 * group is queued, only the last event is delivered.
 */
import type { Env } from '../../runtime/env.js';
import type { NodeSlot } from '../node-slot.js';

/** Sleeping groups that are woken in one step; and the time between two steps. */
const WAKES_PER_STEP = 64;
const STEP_MS = 20;

type Event = 'down' | 'up';

export class WakeQueue {
  private readonly queue = new Map<NodeSlot, Map<number, Event>>();
  private armed = false;

  constructor(
    private readonly env: Env,
    private readonly isHere: (slot: NodeSlot) => boolean,
  ) {}

  tell(slots: Iterable<NodeSlot>, nodeId: number, event: Event): void {
    for (const slot of slots) {
      // In a large cluster most slots have no member on that node. The event doesn't wake them, so they need no queue.
      if (!slot.status.asleep || !slot.hasMemberOn(nodeId)) tellOne(slot, nodeId, event);
      else this.enqueue(slot, nodeId, event);
    }
    if (this.queue.size > 0) this.arm();
  }

  private enqueue(slot: NodeSlot, nodeId: number, event: Event): void {
    const events = this.queue.get(slot) ?? new Map<number, Event>();
    this.queue.set(slot, events.set(nodeId, event));
  }

  private arm(): void {
    if (this.armed) return;
    this.armed = true;
    this.env.after(STEP_MS, () => {
      this.armed = false;
      this.step();
      if (this.queue.size > 0) this.arm();
    });
  }

  private step(): void {
    let left = WAKES_PER_STEP;
    for (const [slot, events] of this.queue) {
      if (left-- === 0) return;
      this.queue.delete(slot);
      if (!this.isHere(slot)) continue;
      for (const [nodeId, event] of events) tellOne(slot, nodeId, event);
    }
  }
}

function tellOne(slot: NodeSlot, nodeId: number, event: Event): void {
  if (event === 'down') slot.peerDown(nodeId);
  else slot.peerUp(nodeId);
}
