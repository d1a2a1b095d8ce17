/**
 * KEYS on one slot: SCAN after SCAN, each a read of its own, so that no slot has to look at all its keys in one go.
 *
 * A key that exists throughout is found exactly once, since its position in the scan order is fixed. A key that is added or deleted
 * meanwhile may be found or not.
 */

import { words } from '../../bytes.js';
import type { Args } from '../../commands/command.js';
import { fromName } from '../../commands/names.js';
import { ListInTheMaking } from '../../resp/packer.js';
import type { Reply } from '../../resp/reply.js';
import type { RouteOutcome } from './route.js';

/** Keys looked at by one read: a millisecond or two of its slot's time. */
const SLICE_KEYS = 1000;

export type Ask = (argv: Args, done: (outcome: RouteOutcome) => void) => void;

/** Calls `done` with an array of all matching keys, or with the outcome of the first SCAN that failed. */
export function walkKeys(
  pattern: Buffer,
  isByRange: boolean,
  ask: Ask,
  done: (outcome: RouteOutcome) => void,
): void {
  const found = new ListInTheMaking('array');
  const next = (cursor: Buffer): void => {
    ask(words('SCAN', cursor, 'MATCH', pattern, 'COUNT', String(SLICE_KEYS)), (outcome) => {
      const reply = outcome.kind === 'done' ? outcome.replies[0] : undefined;
      const [after, keys] = reply?.kind === 'array' ? reply.items : [];
      if (after?.kind !== 'bulk' || keys?.kind !== 'array') return done(outcome);
      for (const key of keys.items) found.add(key);
      if (after.bytes.toString('latin1') === '0') done({ kind: 'done', replies: [found.finish()] });
      else next(after.bytes);
    });
  };
  next(isByRange ? fromName('') : Buffer.from('0'));
}

// A node runs one KEYS walk at a time, because each reads the whole table and keeps all that it finds in memory.
//
// Clients that wait for the same walk share its reply. It begins after all of them have asked, so it meets every key that
// was there when each of them did.

type OnReply = (reply: Reply) => void;
type Walk = (answer: OnReply) => void;

export class SharedWalks {
  /** Walks that have not begun, by name, oldest first. */
  private readonly waiting = new Map<string, { readonly walk: Walk; readonly answers: OnReply[] }>();
  private isWalking = false;

  /** Queues a walk. `what` is its name: walks of the same name must give the same reply. */
  take(what: string, walk: Walk, answer: OnReply): void {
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
