/**
 * Delivers messages to this node's subscribers, in order. One log entry can produce thousands of messages for hundreds
 * of subscribers each, so the rest of such a burst waits for later event loop iterations, as do all messages behind it.
 */
import { type Env, isLoopBudgetSpent } from '../../runtime/env.js';
import { copyIfSmallSlice } from '../../util/bytes.js';
import { Queue } from '../../util/queue.js';
import type { MessageOrigin, Subscriptions } from './subscriptions.js';
import type { Topic } from './topic.js';

/** The clock is read after this many receivers and pattern comparisons, which take a few milliseconds. */
const WORK_PER_CLOCK_CHECK = 5000;
const MESSAGE_OVERHEAD_BYTES = 256;

interface QueuedMessage {
  readonly topic: Topic;
  readonly payload: Buffer;
  readonly origin: MessageOrigin;
  readonly queuedAtMs: number;
  readonly onDelivered: ((receivers: number) => void) | undefined;
}

export class DeliveryQueue {
  private readonly queue = new Queue<QueuedMessage>();
  private work = 0;
  /** True while messages must wait for the next iteration. */
  private isPaused = false;

  constructor(
    private readonly env: Pick<Env, 'defer' | 'loopIterationMs' | 'memory' | 'monotonicMs'>,
    private readonly subscriptions: Pick<Subscriptions, 'deliver' | 'topics'>,
  ) {}

  /** Delivers a message now or later, and then calls `onDelivered` with the number of clients that received it. */
  add(topic: Topic, payload: Buffer, origin: MessageOrigin, onDelivered?: (receivers: number) => void): void {
    if (!this.isPaused && this.queue.length === 0) {
      const receivers = this.deliver(topic, payload, origin);
      return onDelivered?.(receivers);
    }
    const queuedAtMs = this.env.monotonicMs();
    const message = { topic, payload: copyIfSmallSlice(payload), origin, queuedAtMs, onDelivered };
    this.queue.push(message);
    const account = this.env.memory.pubsubDeliveries;
    account.add(sizeOf(message));
    // Nothing is dropped. Delivering at once slows down the source of the messages instead.
    while (account.isOverLimit && this.queue.length > 0) this.deliverOldest();
  }

  private deliver(topic: Topic, payload: Buffer, origin: MessageOrigin): number {
    const receivers = this.subscriptions.deliver(topic, payload, origin);
    this.work += receivers + this.subscriptions.topics.counts.pattern;
    if (this.work < WORK_PER_CLOCK_CHECK || this.isPaused) return receivers;
    this.work = 0;
    this.isPaused = isLoopBudgetSpent(this.env);
    if (this.isPaused) this.env.defer(() => this.resume());
    return receivers;
  }

  private deliverOldest(): void {
    const message = this.queue.shift()!;
    const { topic, payload, origin, queuedAtMs, onDelivered } = message;
    this.env.memory.pubsubDeliveries.add(-sizeOf(message));
    const ageMs = (origin.ageMs ?? 0) + this.env.monotonicMs() - queuedAtMs;
    const receivers = this.deliver(topic, payload, { ...origin, ageMs });
    onDelivered?.(receivers);
  }

  private resume(): void {
    this.isPaused = false;
    while (this.queue.length > 0 && !this.isPaused) this.deliverOldest();
  }
}

function sizeOf({ topic, payload }: QueuedMessage): number {
  return MESSAGE_OVERHEAD_BYTES + topic.length + payload.length;
}
