/** A participant that another node leads. The transaction fetches its rows under the grant. */
import type { Reply } from '../../resp/reply.js';
import type { InternalCommand } from '../../slot/model/internal-commands.js';
import { toKeyName } from '../../slot/model/key-encoding.js';
import type { WatchedKeys } from '../../slot/model/request-body.js';
import type { PageNeed, ScanRange } from '../../slot/model/txn.js';
import { hashKey } from '../../slot/state/pool/name-hash.js';
import type { PageId } from '../../slot/state/pool/page-pool.js';
import type { ScanEntry } from '../../slot/state/scan/scan-index-block.js';
import type { RouteOutcome } from '../routing/route.js';
import { type FetchBudget, FetchedRows, rowOfPage } from './fetched-rows.js';
import { AttemptLost, Blocked, type DeclaredKeys, type Participant, Refused } from './participant.js';
import { RowCache } from './row-cache.js';

/** A record has up to about 64 KiB, so this bounds a reply. */
export const ROWS_PER_FETCH_MAX = 256;
const NAMES_PER_FETCH_MIN = 10_000;
const FETCH_HEADER_ITEMS = 5;

export class RemoteParticipant extends FetchedRows implements Participant {
  stampMs = 0;
  keyCount: number | undefined;
  private readonly locked = new Set<string>();
  private internals: Map<string, { readonly value: Buffer | undefined }> | undefined;
  /** The reply of a slot that serves no data, because it is being restored. */
  private rejection: Reply | undefined;
  private grantId: string | undefined;
  /** True if commands have waited for rows, now or under the previous grant. Declared keys come with the grant anyway. */
  private isWorthRetaining = false;

  constructor(
    private readonly txnId: string,
    private readonly send: (kind: 'read' | 'write', command: InternalCommand) => Promise<RouteOutcome>,
    isByRange: boolean,
    budget: FetchBudget,
    private readonly requested: RequestedKeys,
    private readonly inherit: (previousGrantId: string | undefined) => RowCache | undefined,
  ) {
    super(isByRange, budget);
  }

  /** Takes the reply to `grant` or `fetch`. */
  onFetched(reply: Reply, { heads, keys }: DeclaredKeys, pages: readonly PageId[] = []): void {
    if (reply.kind === 'error' && reply.text.startsWith('LOADING')) this.rejection = reply;
    if (this.rejection !== undefined) return;
    if (reply.kind !== 'array') throw new AttemptLost();
    const [stampMs, keyCount, hasLocks] = reply.items.slice(0, 3).map(numberIn);
    this.stampMs = stampMs!;
    this.keyCount = hasLocks ? undefined : keyCount;
    if (this.grantId === undefined) this.onGrant(reply.items[3]!, reply.items[4]!);
    let at = FETCH_HEADER_ITEMS;
    for (const key of heads.concat(keys)) {
      const row = reply.items[at++]!;
      if (row.kind === 'integer') this.locked.add(toKeyName(key));
      else this.addRecord(key, row, at <= FETCH_HEADER_ITEMS + heads.length);
    }
    for (const page of pages) this.addPage(page, bytesIn(reply.items[at++]!));
  }

  private onGrant(id: Reply, previousId: Reply): void {
    this.grantId = bytesIn(id).toString();
    const inherited = this.inherit(previousId.kind === 'null' ? undefined : bytesIn(previousId).toString());
    this.isWorthRetaining = inherited !== undefined;
    this.cache = inherited ?? this.cache;
  }

  /** Gives up the rows, so that a late reply cannot change them. */
  takeRows(): { readonly grantId: string; readonly cache: RowCache } | undefined {
    const { grantId, cache } = this;
    if (grantId === undefined || !this.isWorthRetaining) return undefined;
    [this.cache, this.isWorthRetaining] = [new RowCache(), false];
    return { grantId, cache };
  }

  preload(declared: DeclaredKeys): Promise<void> | undefined {
    const { keys, heads } = this.requested.add(declared);
    const needs = [
      ...keys.map((key): PageNeed => ({ kind: 'record', key, headOnly: false })),
      ...heads.map((key): PageNeed => ({ kind: 'record', key, headOnly: true })),
    ];
    // A key that cannot be read fails only the transaction that needs it.
    return needs.length === 0 ? undefined : this.fetchAll(needs).catch(ignoreRejection);
  }

  async load(needs: readonly PageNeed[]): Promise<void> {
    const [first] = needs;
    if (first?.kind === 'range') return this.loadNames(first.scanRange);
    this.isWorthRetaining = true;
    await this.fetchAll(needs.filter((need) => this.isMissing(need)));
    if (this.rejection !== undefined) throw new Refused(this.rejection);
    if (first?.kind === 'record' && this.locked.has(toKeyName(first.key))) throw new Blocked();
  }

  internal(name: string): { readonly value: Buffer | undefined } | undefined {
    return this.internals?.get(name);
  }

  async loadInternal(name: string): Promise<void> {
    if (this.rejection !== undefined) throw new Refused(this.rejection);
    const reply = await this.read({ kind: 'fetchInternal', txnId: this.txnId, name });
    if (reply.kind === 'integer') throw new Blocked();
    this.internals ??= new Map();
    this.internals.set(name, { value: reply.kind === 'null' ? undefined : bytesIn(reply) });
  }

  async isUntouched({ token, keys }: WatchedKeys): Promise<boolean> {
    const reply = await this.read({ kind: 'checkWatch', txnId: this.txnId, token, keys });
    if (reply.kind === 'null') throw new Blocked();
    if (reply.kind !== 'integer') throw this.rejection ? new Refused(this.rejection) : new AttemptLost();
    return numberIn(reply) === 1;
  }

  track(nodeId: number, keys: readonly Buffer[]): void {
    // If this fails, so does the request that ends the attempt.
    void this.send('write', { kind: 'track', nodeId, keys });
  }

  /** Confirms the grant, which also keeps it from expiring. */
  confirm(): Promise<void> {
    return this.fetch([]).catch(loseAttempt);
  }

  async confirmAndRelease(): Promise<void> {
    const reply = await this.read({ kind: 'release', txnId: this.txnId }).catch(loseAttempt);
    this.onFetched(reply, { heads: [], keys: [] });
  }

  private isMissing(need: PageNeed): boolean {
    if (need.kind !== 'record') return need.kind === 'page';
    const name = toKeyName(need.key);
    return !this.hasRecord(name, need.headOnly === true) && !this.locked.has(name);
  }

  private async fetchAll(needs: readonly PageNeed[]): Promise<void> {
    for (let at = 0; at < needs.length && this.rejection === undefined; at += ROWS_PER_FETCH_MAX)
      await this.fetch(needs.slice(at, at + ROWS_PER_FETCH_MAX));
  }

  private async fetch(needs: readonly PageNeed[]): Promise<void> {
    const wanted: DeclaredKeys = { heads: [], keys: [] };
    for (const need of needs)
      if (need.kind === 'record') (need.headOnly ? wanted.heads : wanted.keys).push(need.key);
    const pages = needs.filter((need) => need.kind === 'page');
    const reply = await this.read({
      kind: 'fetch',
      txnId: this.txnId,
      ...wanted,
      pages: pages.map(rowOfPage),
    });
    this.onFetched(reply, wanted, pages);
  }

  private async loadNames({ from, to, count, isBackwards = false }: ScanRange): Promise<void> {
    if (this.rejection !== undefined) throw new Refused(this.rejection);
    if (this.keyCount === undefined) throw new Blocked();
    if (count === 0) return;
    const range = { from, to, count: Math.max(count, NAMES_PER_FETCH_MIN), isBackwards };
    const reply = await this.read({ kind: 'fetchNames', txnId: this.txnId, range });
    if (reply.kind !== 'array') throw new AttemptLost();
    const { items } = reply;
    const keys: Omit<ScanEntry, 'position'>[] = [];
    for (let at = 1; at < items.length; at += 3) {
      const kind = bytesIn(items[at + 1]!).toString() as ScanEntry['kind'];
      keys.push({ key: bytesIn(items[at]!), kind, expireAtMs: numberIn(items[at + 2]!) });
    }
    this.addNames(range, keys, items[0]!);
  }

  private async read(command: InternalCommand): Promise<Reply> {
    const outcome = await this.send('read', command);
    if (outcome.kind === 'done') return outcome.replies[0]!;
    const reason = outcome.kind === 'rejected' ? outcome.reason : undefined;
    throw reason === 'corrupt' || reason === 'replyTooLarge' ? new Refused(reason) : new AttemptLost();
  }
}

/**
 * The declared keys that a slot has been asked for. The commands of a batch often share keys, whose rows are fetched only
 * once. Only hashes are kept, because a key that is left out by mistake is fetched when a command needs it.
 */
export class RequestedKeys {
  private readonly hashes = new Set<number>();

  /** Adds the keys, and returns those that are new. */
  add({ keys, heads }: DeclaredKeys): DeclaredKeys {
    const { hashes } = this;
    const isNew = (hash: number): boolean => hashes.size < hashes.add(hash).size;
    return {
      keys: keys.filter((key) => isNew(hashKey(key))),
      heads: heads.filter((key) => !hashes.has(hashKey(key)) && isNew(~hashKey(key))),
    };
  }
}

function loseAttempt(): never {
  throw new AttemptLost();
}

function numberIn(reply: Reply): number | undefined {
  return reply.kind === 'integer' ? Number(reply.value) : undefined;
}

function bytesIn(reply: Reply): Buffer {
  if (reply.kind !== 'bulk') throw new AttemptLost();
  return reply.bytes;
}

export function ignoreRejection(error: unknown): void {
  if (!(error instanceof Refused)) throw error;
}
