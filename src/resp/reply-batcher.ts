/**
 * Serves many active clients in stages: an event loop iteration first reads all sockets, then parses and announces all
 * requests, then runs the writes, then the reads, and then sends all replies (`runtime/loop-stages.ts`).
 *
 * Each stage finds its code in the CPU's caches, which the kernel's network code would evict between two requests. And
 * a client process that waits on several connections wakes only once. With few clients, each request is served
 * immediately, so that the clients can work in parallel with the node.
 */
import { STAGE, type Stage } from '../runtime/loop-stages.js';

/** A *round* is this many inputs. The number of distinct clients in one round decides whether the next is batched. */
const INPUTS_PER_ROUND = 64;

/** With fewer active clients than this, requests are served immediately. */
const BATCHING_CLIENTS_MIN = 8;
/** The requests of further clients would not run in this iteration. */
const PREPARED_CLIENTS_MAX = 256;

/**
 * When a request is best run: `first` if it is a write, or else after the promise if its data is being loaded. The promise
 * must resolve soon.
 */
export type Timing = 'first' | Promise<void> | undefined;

export interface BatchedClient {
  /** The last round in which the client sent input, or 0 if it never did. */
  round: number;
  prepare(): Timing;
  process(): void;
  send(): void;
}

export class ReplyBatcher {
  /** The number of inputs in this round, of distinct clients that sent them, and of those in the previous round. */
  private inputs = 0;
  private clients = 0;
  private previousRoundClients = 0;
  private round = 1;

  private readonly received: BatchedClient[] = [];
  private readonly readers: BatchedClient[] = [];
  private readonly senders: BatchedClient[] = [];
  private areReadsScheduled = false;

  constructor(private readonly defer: (run: () => void, stage: Stage) => void) {}

  get isBatching(): boolean {
    return this.previousRoundClients >= BATCHING_CLIENTS_MIN;
  }

  countInput(client: BatchedClient): void {
    if (client.round !== this.round) this.clients++;
    client.round = this.round;
    if (++this.inputs < INPUTS_PER_ROUND) return;
    this.previousRoundClients = this.clients;
    this.clients = 0;
    this.inputs = 0;
    this.round++;
  }

  /** Processes the client's input once all sockets have been read. */
  afterReads(client: BatchedClient): void {
    if (this.received.push(client) === 1) this.defer(() => this.runWrites(), STAGE.writes);
  }

  send(client: BatchedClient): void {
    if (!this.isBatching) return client.send();
    this.senders.push(client);
    this.scheduleReads();
  }

  private runWrites(): void {
    const received = this.received.splice(0);
    const timings = received.slice(0, PREPARED_CLIENTS_MAX).map((client) => client.prepare());
    received.forEach((client, at) => {
      const timing = timings[at];
      if (timing === undefined) this.readers.push(client);
      else if (timing === 'first') client.process();
      else void timing.then(() => client.process());
    });
    if (this.readers.length > 0) this.scheduleReads();
  }

  private scheduleReads(): void {
    if (this.areReadsScheduled) return;
    this.areReadsScheduled = true;
    this.defer(() => this.runReads(), STAGE.reads);
  }

  private runReads(): void {
    for (const client of this.readers.splice(0)) client.process();
    this.areReadsScheduled = false;
    for (const client of this.senders.splice(0)) client.send();
  }
}
