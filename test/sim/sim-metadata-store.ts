/**
 * A simulated metadata store for PM: one shared revisioned map, and one connection per PM. A connection can
 * be slow, can be partitioned, or can lose the reply to a committed transaction. Leases use virtual time. It
 * passes the same contract test as the real stores.
 */

import {
  type Campaign,
  type CampaignHandlers,
  LEADER_KEY,
  type MetadataStore,
  type StoreChange,
  type StoreCompare,
  StoreError,
  type StoreRecord,
  type StoreView,
  type StoreWrite,
  type TxnResult,
  type Watch,
  type WatchHandlers,
} from '../../src/pm/store.js';
import { RevisionedMap, WatchList } from '../../src/pm/stores/in-memory.js';
import type { Env, Timer } from '../../src/runtime/env.js';

export interface SimMetadataOptions {
  /** Maximum one-way delay. Each message gets a random delay. */
  readonly delayMaxMs?: number;
  readonly leaseMs?: number;
}

export class SimMetadata {
  readonly map = new RevisionedMap();
  readonly delayMaxMs: number;
  readonly leaseMs: number;
  /** Called with the size of the keys and values of each committed transaction. */
  onWrite: (bytes: number) => void = () => {};
  private readonly connections = new Set<SimMetadataStore>();
  private holder: SimMetadataStore | undefined;
  private expiry: Timer | undefined;

  constructor(
    private readonly env: Env,
    options: SimMetadataOptions = {},
  ) {
    this.delayMaxMs = options.delayMaxMs ?? 2;
    this.leaseMs = options.leaseMs ?? 3000;
  }

  /** Opens a connection for a PM. It uses the PM's own `env`, so no callback runs after that PM has died. */
  connect(env: Env): SimMetadataStore {
    const connection = new SimMetadataStore(this, env);
    this.connections.add(connection);
    return connection;
  }

  run(compares: readonly StoreCompare[], writes: readonly StoreWrite[]): TxnResult {
    if (!this.map.satisfies(compares)) return { kind: 'conflict' };
    const changes = this.map.plan(writes);
    this.map.apply(changes);
    this.onWrite(bytesOf(writes));
    for (const connection of this.connections) connection.notify(changes);
    return { kind: 'committed', revision: this.map.revision };
  }

  /** Acquires the leader key for `connection` if it is free. Returns the key's revision, or undefined. */
  elect(connection: SimMetadataStore, candidate: string): number | undefined {
    const result = this.run(
      [{ key: LEADER_KEY, revision: 0 }],
      [{ kind: 'put', key: LEADER_KEY, value: candidate }],
    );
    if (result.kind === 'conflict') return undefined;
    this.holder = connection;
    this.renew(connection);
    return result.revision;
  }

  renew(connection: SimMetadataStore): void {
    if (this.holder !== connection) return;
    this.expiry?.cancel();
    this.expiry = this.env.after(this.leaseMs, () => this.release(connection));
  }

  release(connection: SimMetadataStore): void {
    if (this.holder !== connection) return;
    this.holder = undefined;
    this.expiry?.cancel();
    this.run([], [{ kind: 'delete', key: LEADER_KEY }]);
  }

  /** Removes the connection of a dead process. Its lease is left to expire. */
  disconnect(connection: SimMetadataStore): void {
    this.connections.delete(connection);
  }
}

function bytesOf(writes: readonly StoreWrite[]): number {
  return writes.reduce(
    (sum, write) => sum + write.key.length + (write.kind === 'put' ? write.value.length : 0),
    0,
  );
}

export class SimMetadataStore implements MetadataStore {
  private readonly watches: WatchList;
  private reachable = true;
  private repliesToLose = 0;
  private activeCampaign: SimCampaign | undefined;

  constructor(
    private readonly server: SimMetadata,
    readonly env: Env,
  ) {
    this.watches = new WatchList(env);
  }

  get unavailableReason(): string | undefined {
    return this.reachable ? undefined : 'the metadata store does not answer';
  }

  setReachable(reachable: boolean): void {
    const isBack = reachable && !this.reachable;
    this.reachable = reachable;
    if (isBack) this.watches.restart((prefix) => this.server.map.list(prefix));
  }

  get isReachable(): boolean {
    return this.reachable;
  }

  /** Drops the reply to the next transaction, whether it commits or conflicts. */
  loseNextReply(): void {
    this.repliesToLose += 1;
  }

  notify(changes: readonly StoreChange[]): void {
    if (this.reachable) this.watches.publish(changes);
  }

  get(key: string): Promise<StoreRecord | undefined> {
    return this.request(() => this.server.map.get(key));
  }

  list(prefix: string): Promise<StoreView> {
    return this.request(() => this.server.map.list(prefix));
  }

  txn(compares: readonly StoreCompare[], writes: readonly StoreWrite[]): Promise<TxnResult> {
    const isLost = this.repliesToLose > 0;
    if (isLost) this.repliesToLose -= 1;
    return this.request(() => {
      const result = this.server.run(compares, writes);
      if (isLost) throw new StoreError('the answer was lost');
      return result;
    });
  }

  watch(prefix: string, handlers: WatchHandlers): Watch {
    return this.watches.add(prefix, this.server.map.list(prefix), handlers);
  }

  campaign(candidate: string, handlers: CampaignHandlers): Campaign {
    this.activeCampaign = new SimCampaign(this.server, this, candidate, handlers);
    return this.activeCampaign;
  }

  async close(): Promise<void> {
    this.watches.clear();
    this.activeCampaign?.stop();
    this.server.disconnect(this);
  }

  /**
   * Simulates a round trip with a random delay in each direction. Fails if the store is unreachable in
   * either.
   */
  private async request<T>(run: () => T): Promise<T> {
    await this.delay();
    if (!this.reachable) throw new StoreError('the store is out of reach');
    const reply = run();
    await this.delay();
    if (!this.reachable) throw new StoreError('the store went out of reach');
    return reply;
  }

  private delay(): Promise<void> {
    const delayMs = this.env.random.float() * this.server.delayMaxMs;
    return new Promise((resolve) => this.env.after(delayMs, resolve));
  }
}

class SimCampaign implements Campaign {
  private readonly watch: Watch;
  private timer: Timer | undefined;
  private electedRevision: number | undefined;
  private renewedMs = 0;
  private stopped = false;

  constructor(
    private readonly server: SimMetadata,
    private readonly store: SimMetadataStore,
    private readonly candidate: string,
    private readonly handlers: CampaignHandlers,
  ) {
    this.watch = store.watch(LEADER_KEY, {
      onSnapshot: (view) => handlers.onLeader(view.records[0]?.value),
      onChanges: (changes) => {
        const last = changes.at(-1)!;
        handlers.onLeader(last.kind === 'put' ? last.record.value : undefined);
      },
    });
    this.arm(0);
  }

  async resign(): Promise<void> {
    this.stop();
    if (this.electedRevision !== undefined && this.store.isReachable) this.server.release(this.store);
    this.electedRevision = undefined;
  }

  stop(): void {
    this.stopped = true;
    this.watch.close();
    this.timer?.cancel();
  }

  private arm(delayMs: number): void {
    this.timer = this.store.env.after(delayMs, () => {
      if (this.stopped) return;
      this.arm(this.server.leaseMs / 6);
      if (this.electedRevision === undefined) this.attempt();
      else this.renewLease(this.electedRevision);
    });
  }

  private attempt(): void {
    if (!this.store.isReachable) return;
    const revision = this.server.elect(this.store, this.candidate);
    if (revision === undefined) return;
    this.electedRevision = revision;
    this.renewedMs = this.store.env.monotonicMs();
    this.handlers.onElected({ key: LEADER_KEY, revision });
  }

  private renewLease(revision: number): void {
    const { env } = this.store;
    const isOurs = this.server.map.get(LEADER_KEY)?.revision === revision;
    if (this.store.isReachable && isOurs) {
      this.server.renew(this.store);
      this.renewedMs = env.monotonicMs();
    } else if (this.store.isReachable || env.monotonicMs() - this.renewedMs > this.server.leaseMs) {
      this.electedRevision = undefined;
      this.handlers.onLost('the lease ran out');
    }
  }
}
