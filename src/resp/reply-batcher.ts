/**
 * Serves many active clients in stages: an event loop iteration first reads all sockets, then parses and
 * announces all requests, then runs them, and then writes all replies.
 *
 * Each stage finds its code in the CPU's caches, which the kernel's network code would evict between two requests. And
 * a client process that waits on several connections wakes only once. With few clients, each request is served
 * immediately, so that the clients can work in parallel with the node.
 */

/**
 * A *round* is this many replies. The number of distinct clients in one round decides whether the replies of
 * the next round are batched.
 */
const REPLIES_PER_ROUND = 64;
/** With fewer active clients than this, replies are sent immediately. */
const BATCHING_CLIENTS_MIN = 8;
/** The requests of further clients would not run in this iteration. */
const PREPARED_CLIENTS_MAX = 256;

export interface BatchedClient {
  /** The last round in which the client got a reply, or 0 if it never did. */
  round: number;
  /** Returns a promise if the request should wait for its data. */
  prepare(): Promise<void> | undefined;
  process(): void;
  send(): void;
}

export class ReplyBatcher {
  private waiting: BatchedClient[] = [];
  /**
   * The number of replies in this round, of distinct clients that got them, and of distinct clients in the
   * previous round.
   */
  private replies = 0;
  private clients = 0;
  private previousRoundClients = 0;
  private round = 1;
  private readonly received: BatchedClient[] = [];
  private isScheduled = false;

  /** `defer` runs a callback after the requests that have already arrived. */
  constructor(private readonly defer: (run: () => void) => void) {}

  get isBatching(): boolean {
    return this.previousRoundClients >= BATCHING_CLIENTS_MIN;
  }

  /** Processes the client's input once all sockets have been read. */
  afterReads(client: BatchedClient): void {
    this.received.push(client);
    this.schedule();
  }

  send(client: BatchedClient): void {
    this.count(client);
    if (!this.isBatching) return client.send();
    this.waiting.push(client);
    this.schedule();
  }

  private schedule(): void {
    if (this.isScheduled) return;
    this.isScheduled = true;
    this.defer(() => this.runStages());
  }

  private runStages(): void {
    const received = this.received.splice(0);
    const loads = received.slice(0, PREPARED_CLIENTS_MAX).map((client) => client.prepare());
    received.forEach((client, at) => {
      if (loads[at] === undefined) client.process();
      else void loads[at].then(() => client.process());
    });
    this.isScheduled = false;
    const { waiting } = this;
    this.waiting = [];
    for (const client of waiting) client.send();
  }

  private count(client: BatchedClient): void {
    if (client.round !== this.round) this.clients++;
    client.round = this.round;
    if (++this.replies < REPLIES_PER_ROUND) return;
    this.previousRoundClients = this.clients;
    this.clients = 0;
    this.replies = 0;
    this.round++;
  }
}
