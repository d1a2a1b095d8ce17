/**
 * Batches the writes of synchronous replies across connections when many clients are active.
 *
 * Writing to an idle client wakes its process, which costs more than the write itself. If the replies of many
 * connections are sent after the last request of an event loop iteration, as in Redis, a process that waits
 * on several of them wakes only once. With few clients, each reply is sent immediately, so that the clients
 * can work in parallel with the node.
 */

/**
 * A *round* is this many replies. The number of distinct clients in one round decides whether the replies of
 * the next round are batched.
 */
const REPLIES_PER_ROUND = 64;
/** With fewer active clients than this, replies are sent immediately. */
const BATCHING_CLIENTS_MIN = 8;

export interface BatchedClient {
  /** The last round in which the client got a reply, or 0 if it never did. */
  round: number;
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

  /** `defer` runs a callback after the requests that have already arrived. */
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
