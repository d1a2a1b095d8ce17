/**
 * Walks through all keys (KEYS), one at a time for all clients of a node: each reads the whole table, and holds all that it finds.
 *
 * Clients that wait for the same walk share its reply. It begins after all of them have asked, so it meets every key that
 * was there when each of them did.
 */
import type { Reply } from '../../resp/reply.js';

type Answer = (reply: Reply) => void;
type Walk = (answer: Answer) => void;

export class SharedWalks {
  /** Walks that have not begun, by name, oldest first. */
  private readonly waiting = new Map<string, { readonly walk: Walk; readonly answers: Answer[] }>();
  private isWalking = false;

  /** Queues a walk. `what` is its name: walks of the same name must give the same reply. */
  take(what: string, walk: Walk, answer: Answer): void {
    const sameWalk = this.waiting.get(what);
    if (sameWalk !== undefined) sameWalk.answers.push(answer);
    else this.waiting.set(what, { walk, answers: [answer] });
    if (!this.isWalking) this.next();
  }

  private next(): void {
    const [what, one] = this.waiting.entries().next().value ?? [];
    this.isWalking = one !== undefined;
    if (one === undefined) return;
    this.waiting.delete(what!);
    one.walk((reply) => {
      for (const answer of one.answers) answer(reply);
      this.next();
    });
  }
}
