/**
 * KEYS on one slot: SCAN after SCAN, each a read of its own, so that no slot has to look at all its keys in one go.
 *
 * A key that exists throughout is found exactly once, since its position in the scan order is fixed. A key that is added or deleted
 * meanwhile may be found or not.
 */

import type { Args } from '../../commands/core/command-spec.js';
import { fromName } from '../../commands/keys/key-intervals.js';
import { ListInTheMaking } from '../../resp/packer.js';
import { NULL, type Reply } from '../../resp/reply.js';
import type { Random } from '../../runtime/random.js';
import { words } from '../../util/bytes.js';
import type { RouteOutcome } from './route.js';

/** Keys looked at by one read: a millisecond or two of its slot's time. */
const SLICE_KEYS = 1000;
const ANY_NAME = Buffer.from('*');

export type Ask = (argv: Args, done: (outcome: RouteOutcome) => void) => void;

/** Calls `done` with an array of all matching keys, or with the outcome of the first SCAN that failed. `isFirstEnough`: stop at the first page with keys. */
export function walkKeys(
  pattern: Buffer,
  isByRange: boolean,
  ask: Ask,
  done: (outcome: RouteOutcome) => void,
  isFirstEnough = false,
): void {
  const found = new ListInTheMaking('array');
  const next = (cursor: Buffer): void => {
    ask(words('SCAN', cursor, 'MATCH', pattern, 'COUNT', String(SLICE_KEYS)), (outcome) => {
      const reply = outcome.kind === 'done' ? outcome.replies[0] : undefined;
      const [after, keys] = reply?.kind === 'array' ? reply.items : [];
      if (after?.kind !== 'bulk' || keys?.kind !== 'array') return done(outcome);
      for (const key of keys.items) found.add(key);
      const isOver = after.bytes.toString('latin1') === '0' || (isFirstEnough && keys.items.length > 0);
      if (isOver) done({ kind: 'done', replies: [found.finish()] });
      else next(after.bytes);
    });
  };
  next(isByRange ? fromName('') : Buffer.from('0'));
}

/** The slots that a command covers, by their position in its plan. */
export interface WalkedSlots {
  readonly count: number;
  isByRange(at: number): boolean;
  ask(at: number, argv: Args, done: (outcome: RouteOutcome) => void): void;
}

/**
 * Finishes a RANDOMKEY for which no slot found a key. A slot gives up among many expired keys (commands/keys/scan.ts), so the slots are walked one
 * after the other until a live key turns up. Calls `done` with that key, with null, or with the outcome of the first SCAN that failed.
 */
export function findAnyKey(slots: WalkedSlots, random: Random, done: (outcome: RouteOutcome) => void): void {
  const walk = async (): Promise<RouteOutcome> => {
    for (let at = 0; at < slots.count; at++) {
      const ask: Ask = (argv, ended) => slots.ask(at, argv, ended);
      const outcome = await new Promise<RouteOutcome>((ended) =>
        walkKeys(ANY_NAME, slots.isByRange(at), ask, ended, true),
      );
      const keys = outcome.kind === 'done' ? outcome.replies[0] : undefined;
      if (keys?.kind !== 'array') return outcome;
      const { items } = keys;
      if (items.length > 0) return { kind: 'done', replies: [items[random.below(items.length)]!] };
    }
    return { kind: 'done', replies: [NULL] };
  };
  void walk().then(done);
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
