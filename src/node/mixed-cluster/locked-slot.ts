/**
 * A participant of two-phase commit. The transaction locks each key through the slot's log before it reads it. No lock
 * protects the set of keys, so a read of the whole slot gets a *read version*, which is validated before the commit.
 */
import { error, type Reply } from '../../resp/reply.js';
import { type Env, pause } from '../../runtime/env.js';
import type { InternalCommand } from '../../slot/model/internal-commands.js';
import { rowName, toKeyName } from '../../slot/model/key-encoding.js';
import { internalBatch, type RequestBody, type WatchedKeys } from '../../slot/model/request-body.js';
import type { PageNeed, ScanRange } from '../../slot/model/txn.js';
import { firstWatchedExpiryMs } from '../../slot/requests/watch-check.js';
import type { ScanEntry } from '../../slot/state/scan/scan-index-block.js';
import type { RouteOutcome } from '../routing/route.js';
import { type FetchBudget, FetchedRows, rowOfPage } from '../txn/fetched-rows.js';
import { AttemptLost, Blocked, type Participant, Refused } from '../txn/participant.js';
import { ignoreRejection, ROWS_PER_FETCH_MAX } from '../txn/remote-participant.js';

const NAMES_PER_FETCH_MIN = 10_000;
/** A slot cannot be counted while another transaction has locks in it. That one may be waiting for this one in turn. */
const COUNT_ATTEMPTS_MAX = 8;
const COUNT_RETRY_MS = 5;
const NEEDS_UPGRADE = error(
  'ERR a reverse scan cannot run in a cross-slot transaction until all nodes are upgraded',
);

export interface LockedSlotDeps {
  readonly env: Env;
  readonly txnId: string;
  readonly isByRange: boolean;
  readonly budget: FetchBudget;
  /** For how long the slot delays other writes once it is read as a whole. */
  readonly holdWritesMs: number;
  send(kind: 'read' | 'write', body: RequestBody): Promise<RouteOutcome>;
}

export class LockedSlot extends FetchedRows implements Participant {
  /** The slot leaves out the keys that have expired on its own clock. */
  readonly stampMs = 0;
  keyCount: number | undefined;
  /** `unavailable` means that the first lock has timed out. The slot may still log that one. */
  state: 'unlocked' | 'locked' | 'unavailable' = 'unlocked';
  readonly lockedKeys = new Map<string, Buffer>();
  /** The keys of a request that has met the locks of another transaction. */
  contestedKeys: readonly Buffer[] = [];
  private readonly expiringWatches: WatchedKeys[] = [];
  private readVersion: string | undefined;

  constructor(private readonly deps: LockedSlotDeps) {
    super(deps.isByRange, deps.budget);
  }

  /** All locks are exclusive, so none is ever upgraded. Without keys, it only makes the slot a participant. */
  async lock(keys: readonly Buffer[], waits: boolean, watched?: readonly WatchedKeys[]): Promise<void> {
    if (this.state === 'unavailable') throw new Blocked();
    const added = new Map(keys.map((key) => [toKeyName(key), key]));
    const exclusive = added
      .entries()
      .flatMap(([name, key]) => (this.lockedKeys.has(name) ? [] : [key]))
      .toArray();
    if (exclusive.length === 0 && this.state === 'locked' && watched === undefined) return;
    const omitsRecords = exclusive.length > ROWS_PER_FETCH_MAX;
    const { txnId } = this.deps;
    const body = internalBatch({
      kind: 'lock',
      txnId,
      exclusive,
      shared: [],
      waits,
      ...(omitsRecords && { omitsRecords }),
    });
    const outcome = await this.deps.send('write', watched === undefined ? body : { ...body, watched });
    const reply = outcome.kind === 'done' ? outcome.replies[0] : undefined;
    if (reply?.kind !== 'array') throw this.onLockFailed(outcome, exclusive, watched !== undefined);
    this.state = 'locked';
    for (const [name, key] of added) this.lockedKeys.set(name, key);
    // A record that exceeds the budget fails only the transaction that needs it.
    try {
      for (const [at, row] of reply.items.entries()) this.addRecord(exclusive[at]!, row, false);
    } catch (failure) {
      ignoreRejection(failure);
    }
  }

  private onLockFailed(outcome: RouteOutcome, keys: readonly Buffer[], hasWatches: boolean): Error {
    const reason = outcome.kind === 'rejected' ? outcome.reason : 'timeout';
    if (reason === 'busy') this.contestedKeys = keys;
    // A token is valid only in the slot that issued it.
    if (reason === 'moved' && hasWatches) return new Refused('watchConflict');
    if (reason === 'busy' || reason === 'moved' || reason === 'notLeader') return new AttemptLost();
    if (reason !== 'timeout' && reason !== 'noLeader') return new Refused(reason);
    // If the lock were logged after `finish`, a repeated `finish` would apply the changes twice.
    if (this.state === 'locked') return outcome.kind === 'unknown' ? new AttemptLost() : new Blocked();
    this.state = 'unavailable';
    return new Blocked();
  }

  /** The locks have returned the records. */
  preload(): undefined {}

  async load(needs: readonly PageNeed[]): Promise<void> {
    const [first] = needs;
    if (first?.kind === 'range') return this.loadNames(first.scanRange);
    const records = needs.filter((need) => need.kind === 'record');
    // The transaction has other locks, so waiting could deadlock.
    await this.lock(
      records.map(({ key }) => key),
      false,
    );
    const missing = [
      ...records.filter(({ key }) => !this.hasRecord(toKeyName(key), false)),
      ...needs.filter((need) => need.kind === 'page'),
    ];
    for (let at = 0; at < missing.length; at += ROWS_PER_FETCH_MAX) {
      const batch = missing.slice(at, at + ROWS_PER_FETCH_MAX);
      const rows = batch.map((need) =>
        need.kind === 'page' ? rowOfPage(need) : rowName(need.key, this.isByRange),
      );
      const items = itemsOf(await this.read({ kind: 'readRows', txnId: this.deps.txnId, rows }));
      for (const [index, need] of batch.entries())
        if (need.kind === 'page') this.addPage(need, bytesOf(items[index]));
        else this.addRecord(need.key, items[index]!, false);
    }
  }

  /** Rejects with `Refused` instead of returning false. */
  async isUntouched({ token, keys }: WatchedKeys): Promise<boolean> {
    const watched = [{ token, keys }];
    await this.lock(keys, false, watched);
    if (Number.isFinite(firstWatchedExpiryMs(watched))) this.expiringWatches.push({ token, keys });
    return true;
  }

  /** The client's node invalidates the keys instead (`node/clients/tracking.ts`). */
  track(): void {}

  /** A watched key can expire while it is locked, which must not precede any read of the transaction. */
  async recheckWatches(nowMs: number): Promise<void> {
    if (this.expiringWatches.length === 0) return;
    if (nowMs >= firstWatchedExpiryMs(this.expiringWatches)) throw new AttemptLost();
    await this.lock([], false, this.expiringWatches);
  }

  /** Rejects if the slot was read as a whole, and has changed since. */
  async compare(): Promise<void> {
    const { readVersion } = this;
    if (readVersion === undefined) return;
    const reply = await this.read({ kind: 'compareSlot', txnId: this.deps.txnId, readVersion });
    if (reply.kind === 'error') throw new AttemptLost();
  }

  private async loadNames(range: ScanRange): Promise<void> {
    if (range.isBackwards) throw new Refused(NEEDS_UPGRADE);
    const { env, txnId, holdWritesMs } = this.deps;
    const count = range.count === 0 ? 0 : Math.max(range.count, NAMES_PER_FETCH_MIN);
    const command = { kind: 'listKeys', txnId, from: range.from, count, holdWritesMs } as const;
    let reply = await this.read(command);
    for (let left = env.random.below(COUNT_ATTEMPTS_MAX); reply.kind === 'error' && left > 0; left--) {
      await pause(env, COUNT_RETRY_MS);
      reply = await this.read(command);
    }
    const [readVersion, keyCount, next, ...found] = itemsOf(reply);
    this.readVersion ??= bytesOf(readVersion).toString('latin1');
    this.keyCount ??= keyCount?.kind === 'integer' ? Number(keyCount.value) : undefined;
    if (count === 0) return;
    const keys = Array.from({ length: found.length / 2 }, (_, at) => ({
      key: bytesOf(found[2 * at]),
      kind: bytesOf(found[2 * at + 1]).toString() as ScanEntry['kind'],
      expireAtMs: undefined,
    }));
    this.addNames({ ...range, to: undefined }, keys, next!);
  }

  private async read(command: InternalCommand): Promise<Reply> {
    const outcome = await this.deps.send('read', internalBatch(command));
    if (outcome.kind === 'done') return outcome.replies[0]!;
    const reason = outcome.kind === 'rejected' ? outcome.reason : undefined;
    throw reason === 'corrupt' || reason === 'replyTooLarge' ? new Refused(reason) : new AttemptLost();
  }
}

function itemsOf(reply: Reply): readonly Reply[] {
  if (reply.kind !== 'array') throw new AttemptLost();
  return reply.items;
}

function bytesOf(reply: Reply | undefined): Buffer {
  if (reply?.kind !== 'bulk') throw new AttemptLost();
  return reply.bytes;
}
