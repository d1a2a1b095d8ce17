/**
 * Decides when answers that were ready at once are sent: together, when many clients are active.
 *
 * A write to a client that sleeps wakes it, which costs the writer more than the write itself. If the answers of many connections are sent behind the
 * last request of a turn of the event loop, as in Redis, a process that waits for several of them wakes once. The answers of a few clients are sent
 * one by one, so that these work while the node does.
 */

/** The number of active clients is counted anew after this many answers. */
const REPLIES_PER_ROUND = 64;
/** With fewer clients answers are sent one by one. */
const BATCHING_CLIENTS_MIN = 8;

export interface BatchedClient {
  /** The last round in which the client was answered; 0: none. */
  round: number;
  send(): void;
}

export class ReplyBatcher {
  private waiting: BatchedClient[] = [];
  /** Answers of this round, the clients that they went to, and those of the round before. */
  private replies = 0;
  private clients = 0;
  private previousRoundClients = 0;
  private round = 1;

  /** `defer` runs a callback after the requests that have arrived. */
  constructor(private readonly defer: (run: () => void) => void) {}

  send(client: BatchedClient): void {
    this.count(client);
    if (this.previousRoundClients < BATCHING_CLIENTS_MIN) return client.send();
    this.waiting.push(client);
    if (this.waiting.length === 1) this.defer(() => this.sendAll());
  }

  private sendAll(): void {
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
