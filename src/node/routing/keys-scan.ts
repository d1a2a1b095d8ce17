/**
 * Lists the keys of a slot page by page, for KEYS and RANDOMKEY. Each page is a separate read, so the slot never has to
 * examine all its keys at once.
 */

import type { Args } from '../../commands/core/command-spec.js';
import { inclusiveBound } from '../../commands/keys/key-intervals.js';
import { ListBuilder } from '../../resp/packer.js';
import { NULL, type Reply } from '../../resp/reply.js';
import type { Random } from '../../runtime/random.js';
import { toArgs } from '../../util/bytes.js';
import type { RouteOutcome } from './route.js';
import { createStepLoop, type StepScheduler } from './step-loop.js';

/** Number of keys that one read examines. This takes one or two milliseconds of the slot's time. */
const SCAN_COUNT = 1000;
const MATCH_ALL = Buffer.from('*');

export type SendCommand = (argv: Args, done: (outcome: RouteOutcome) => void) => void;

/**
 * Collects the pages of a SCAN, so a key that is added or deleted meanwhile may or may not be returned. KEYS uses this only in
 * a mixed cluster, which has no snapshots. In a table that is sharded by key name (`isByRange`), the cursors are key names.
 */
export function scanAllKeys(
  pattern: Buffer,
  isByRange: boolean,
  scheduler: StepScheduler,
  send: SendCommand,
  done: (outcome: RouteOutcome) => void,
  stopAtFirstMatch = false,
): void {
  collectPages(
    isByRange ? inclusiveBound('') : Buffer.from('0'),
    scheduler,
    (cursor, onPage) => send(toArgs('SCAN', cursor, 'MATCH', pattern, 'COUNT', String(SCAN_COUNT)), onPage),
    done,
    stopAtFirstMatch,
  );
}

/**
 * Calls `done` with an array of the keys of all pages, or with the outcome of the first read that failed. If
 * `stopAtFirstMatch` is set, stops after the first page that contains keys.
 */
export function collectPages(
  firstCursor: Buffer,
  scheduler: StepScheduler,
  readPage: (cursor: Buffer, done: (outcome: RouteOutcome) => void) => void,
  done: (outcome: RouteOutcome) => void,
  stopAtFirstMatch = false,
): void {
  const found = new ListBuilder('array');
  let cursor = firstCursor;
  const scanPage = createStepLoop(() => {
    readPage(cursor, (outcome) => {
      const reply = outcome.kind === 'done' ? outcome.replies[0] : undefined;
      const [nextCursor, keys] = reply?.kind === 'array' ? reply.items : [];
      if (nextCursor?.kind !== 'bulk' || keys?.kind !== 'array') return done(outcome);
      for (const key of keys.items) found.add(key);
      const isDone =
        nextCursor.bytes.toString('latin1') === '0' || (stopAtFirstMatch && keys.items.length > 0);
      if (isDone) return done({ kind: 'done', replies: [found.finish()] });
      cursor = nextCursor.bytes;
      scanInTurn();
    });
  }, scheduler);
  // The scans of all slots start together, and a page may arrive in a microtask, so any page may have to wait.
  const scanInTurn = (): void => (scheduler.isTimeUp() ? scheduler.defer(scanPage) : scanPage());
  scanInTurn();
}

/** The slots that a command covers, addressed by their index in the command's plan. */
export interface ScannedSlots {
  readonly count: number;
  readonly scheduler: StepScheduler;
  isByRange(at: number): boolean;
  send(at: number, argv: Args, done: (outcome: RouteOutcome) => void): void;
}

/**
 * The fallback for a RANDOMKEY for which no slot found a key. A slot gives up after sampling many expired
 * keys (`commands/keys/scan.ts`), so this scans the slots one by one until it finds a live key. Calls `done`
 * with that key, with null, or with the outcome of the first SCAN that failed.
 */
export function findAnyKey(slots: ScannedSlots, random: Random, done: (outcome: RouteOutcome) => void): void {
  const scan = async (): Promise<RouteOutcome> => {
    for (let at = 0; at < slots.count; at++) {
      const send: SendCommand = (argv, onDone) => slots.send(at, argv, onDone);
      const outcome = await new Promise<RouteOutcome>((onDone) =>
        scanAllKeys(MATCH_ALL, slots.isByRange(at), slots.scheduler, send, onDone, true),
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

// A node runs one KEYS scan at a time, because each scan reads the whole table and keeps all matches in
// memory.
//
// Clients that are waiting for the same scan share its reply. The scan starts after all of them have sent
// their command, so it sees every key that existed when each command was sent.

type OnReply = (reply: Reply) => void;
type KeysScan = (onReply: OnReply) => void;

export class KeysScanQueue {
  /** The scans that have not started, by name, oldest first. */
  private readonly waiting = new Map<string, { readonly scan: KeysScan; readonly callbacks: OnReply[] }>();
  private isScanning = false;
  private readonly startNext: () => void;

  constructor(scheduler: StepScheduler) {
    this.startNext = createStepLoop(() => this.startOldest(), scheduler);
  }

  /** Queues a scan. Scans with the same `name` must produce the same reply. */
  enqueue(name: string, scan: KeysScan, onReply: OnReply): void {
    const existing = this.waiting.get(name);
    if (existing !== undefined) existing.callbacks.push(onReply);
    else this.waiting.set(name, { scan, callbacks: [onReply] });
    if (!this.isScanning) this.startNext();
  }

  private startOldest(): void {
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
