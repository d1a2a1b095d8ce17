/**
 * KEYS on one slot: SCAN after SCAN, each a read of its own, so that no slot has to look at all its keys in one go.
 *
 * A key that exists throughout is found exactly once, since its position in the scan order is fixed. A key that is added or deleted
 * meanwhile may be found or not.
 */

import type { Args } from '../../commands/core/command-spec.js';
import { inclusiveBound } from '../../commands/keys/key-intervals.js';
import { ListBuilder } from '../../resp/packer.js';
import { NULL, type Reply } from '../../resp/reply.js';
import type { Random } from '../../runtime/random.js';
import { toArgs } from '../../util/bytes.js';
import type { RouteOutcome } from './route.js';

/** Keys looked at by one read: a millisecond or two of its slot's time. */
const SCAN_COUNT = 1000;
const MATCH_ALL = Buffer.from('*');

export type SendCommand = (argv: Args, done: (outcome: RouteOutcome) => void) => void;

/** Calls `done` with an array of all matching keys, or with the outcome of the first SCAN that failed. `stopAtFirstMatch`: stop at the first page with keys. */
export function scanAllKeys(
  pattern: Buffer,
  isByRange: boolean,
  send: SendCommand,
  done: (outcome: RouteOutcome) => void,
  stopAtFirstMatch = false,
): void {
  const found = new ListBuilder('array');
  const scanFromCursor = (cursor: Buffer): void => {
    send(toArgs('SCAN', cursor, 'MATCH', pattern, 'COUNT', String(SCAN_COUNT)), (outcome) => {
      const reply = outcome.kind === 'done' ? outcome.replies[0] : undefined;
      const [nextCursor, keys] = reply?.kind === 'array' ? reply.items : [];
      if (nextCursor?.kind !== 'bulk' || keys?.kind !== 'array') return done(outcome);
      for (const key of keys.items) found.add(key);
      const isDone =
        nextCursor.bytes.toString('latin1') === '0' || (stopAtFirstMatch && keys.items.length > 0);
      if (isDone) done({ kind: 'done', replies: [found.finish()] });
      else scanFromCursor(nextCursor.bytes);
    });
  };
  scanFromCursor(isByRange ? inclusiveBound('') : Buffer.from('0'));
}

/** The slots that a command covers, by their position in its plan. */
export interface ScannedSlots {
  readonly count: number;
  isByRange(at: number): boolean;
  send(at: number, argv: Args, done: (outcome: RouteOutcome) => void): void;
}

/**
 * Finishes a RANDOMKEY for which no slot found a key. A slot gives up among many expired keys (commands/keys/scan.ts), so the slots are walked one
 * after the other until a live key turns up. Calls `done` with that key, with null, or with the outcome of the first SCAN that failed.
 */
export function findAnyKey(slots: ScannedSlots, random: Random, done: (outcome: RouteOutcome) => void): void {
  const scan = async (): Promise<RouteOutcome> => {
    for (let at = 0; at < slots.count; at++) {
      const send: SendCommand = (argv, onDone) => slots.send(at, argv, onDone);
      const outcome = await new Promise<RouteOutcome>((onDone) =>
        scanAllKeys(MATCH_ALL, slots.isByRange(at), send, onDone, true),
      );
      const keys = outcome.kind === 'done' ? outcome.replies[0] : undefined;
      if (keys?.kind !== 'array') return outcome;
      const { items } = keys;
      if (items.length > 0) return { kind: 'done', replies: [items[random.below(items.length)]!] };
    }
    return { kind: 'done', replies: [NULL] };
  };
  void scan().then(done);
}

// A node runs one KEYS walk at a time, because each reads the whole table and keeps all that it finds in memory.
//
// Clients that wait for the same walk share its reply. It begins after all of them have asked, so it meets every key that
// was there when each of them did.

type OnReply = (reply: Reply) => void;
type KeysScan = (onReply: OnReply) => void;

export class KeysScanQueue {
  /** Walks that have not begun, by name, oldest first. */
  private readonly waiting = new Map<string, { readonly scan: KeysScan; readonly callbacks: OnReply[] }>();
  private isScanning = false;

  /** Queues a walk. `what` is its name: walks of the same name must give the same reply. */
  enqueue(name: string, scan: KeysScan, onReply: OnReply): void {
    const existing = this.waiting.get(name);
    if (existing !== undefined) existing.callbacks.push(onReply);
    else this.waiting.set(name, { scan, callbacks: [onReply] });
    if (!this.isScanning) this.startNext();
  }

  private startNext(): void {
    const [name, entry] = this.waiting.entries().next().value ?? [];
    this.isScanning = entry !== undefined;
    if (entry === undefined) return;
    this.waiting.delete(name!);
    entry.scan((reply) => {
      for (const onReply of entry.callbacks) onReply(reply);
      this.startNext();
    });
  }
}
