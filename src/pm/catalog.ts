/**
 * The in-memory metadata cache of the placement manager (PM). Every metadata change goes through `commit`,
 * which uses optimistic concurrency control.
 *
 * Every PM follows the metadata store (an etcd-like key-value store) through a watch, and the leader also
 * writes to it. Every commit rewrites the cluster record, which holds the metadata's version (`epoch`) and a
 * random `commitId`. Each commit is conditional on the revisions of that record and of the leader key. As a
 * result, only one of two PMs that both believe they are the leader can write, and a change is always
 * computed from the latest state. After a conflict or an unknown outcome, the catalog reads the store back.
 * The write succeeded if the cluster record has its `commitId`.
 *
 * Commits run one at a time. The cache only moves to higher revisions, and keeps serving reads while the
 * store is unreachable. When `talus pm move` migrates the metadata to another store, it marks the source and
 * the destination (`cluster.move`), and a marked store can be neither read nor changed. A corrupt store, in
 * which one of a table's records is missing, cannot be changed either, but reads are served from the last
 * complete state if there was one.
 */

import type { Env } from '../runtime/env.js';
import { invariant } from '../util/assert.js';
import { PmError } from './errors.js';
import { migrationError } from './migration/migration-state.js';
import {
  applyChange,
  type Change,
  CLUSTER_KEY,
  type ClusterRecord,
  decodeState,
  emptyState,
  encodeChange,
  encodeState,
  METADATA_PREFIX,
  type State,
} from './model.js';
import {
  type MetadataStore,
  type StoreChange,
  type StoreCompare,
  StoreError,
  type StoreRecord,
  type StoreView,
  type StoreWrite,
  type Watch,
} from './store.js';

export interface CatalogOptions {
  readonly store: MetadataStore;
  readonly env: Env;
  /**
   * Returns the fencing comparison that proves this PM's leadership, or undefined if this PM is not the
   * leader.
   */
  fence(): StoreCompare | undefined;
  /** Builds the initial metadata for an empty store. If absent, the store starts with an empty cluster. */
  readonly initialState?: (() => State) | undefined;
  /** Rejects if the metadata must not be changed (`pm/stale-metadata-guard.ts`). */
  readonly guard?: () => Promise<void>;
  /** Called after every state change, regardless of which PM made it. */
  onState(state: State): void;
}

const COMMIT_ATTEMPTS_MAX = 5;

export class Catalog {
  private readonly records = new Map<string, StoreRecord>();
  private revision = 0;
  private current: State | undefined;
  /** Describes the corruption in the store's records. Undefined if the records form a complete state. */
  private corruption: string | undefined;
  /**
   * The monotonic time at which this PM was last elected or received migrated metadata, and the nodes that
   * were registered at that time.
   */
  leadershipStart: { readonly atMs: number; readonly nodeIds: readonly number[] } | undefined;
  private commitQueue: Promise<unknown> = Promise.resolve();
  private readonly watch: Watch;

  constructor(private readonly options: CatalogOptions) {
    this.watch = options.store.watch(METADATA_PREFIX, {
      onSnapshot: (view) => this.applySnapshot(view),
      onChanges: (changes) => this.applyChanges(changes),
    });
  }

  /**
   * The current metadata. Undefined until the store has been read and some PM has initialized it, and while
   * the store is marked by `talus pm move`.
   */
  get state(): State | undefined {
    return this.current?.cluster.move === undefined ? this.current : undefined;
  }

  /** Like `state`, but also available while the store is marked by `talus pm move`. */
  get storedState(): State | undefined {
    return this.current;
  }

  /** Returns the current metadata. Throws `UNAVAILABLE` with the reason if there is none. */
  requireState(): State {
    this.rejectIfMigrating();
    if (this.current !== undefined) return this.current;
    const { unavailableReason: storeError = 'not connected to the metadata store yet' } = this.options.store;
    throw new PmError('UNAVAILABLE', this.corruption ?? storeError);
  }

  close(): void {
    this.watch.close();
  }

  /**
   * Reads everything that previous leaders wrote, and writes the initial metadata if the store has none.
   * Called when this PM is elected.
   */
  initialize(): Promise<void> {
    return this.enqueue(async () => {
      await this.reload();
      if (this.current === undefined || this.needsInitialState) await this.writeInitialState();
      this.recordLeadershipStart();
    });
  }

  /**
   * Commits one change and resolves with the resulting state. `decide` receives the latest state and returns
   * the change, or undefined if there is nothing to do. It may be called again after a conflict. The message
   * of an `UNAVAILABLE` error states whether the change may have been applied.
   */
  async commit(decide: (state: State) => Change | undefined): Promise<State> {
    await this.options.guard?.();
    return this.commitUnguarded(decide);
  }

  /** Like `commit`, but `decide` itself must reject stale metadata. */
  commitUnguarded(decide: (state: State) => Change | undefined): Promise<State> {
    return this.enqueue(async () => {
      for (let attempt = 0; attempt < COMMIT_ATTEMPTS_MAX; attempt++) {
        const committed = await this.tryCommit(decide);
        if (committed) return committed;
      }
      throw new PmError(
        'UNAVAILABLE',
        'nothing was changed: the update repeatedly conflicted with concurrent metadata changes; try again',
      );
    });
  }

  /**
   * True if the store has no cluster record and `initialState` can supply one. In that case, any state that
   * this PM still has in memory is stale.
   */
  private get needsInitialState(): boolean {
    return this.options.initialState !== undefined && !this.records.has(CLUSTER_KEY);
  }

  private recordLeadershipStart(): void {
    const nodeIds = this.state?.nodes.map(({ nodeId }) => nodeId) ?? [];
    this.leadershipStart = { atMs: this.options.env.monotonicMs(), nodeIds };
  }

  private rejectIfMigrating(): void {
    const move = this.current?.cluster.move;
    if (move !== undefined) throw migrationError(move);
  }

  private enqueue<T>(run: () => Promise<T>): Promise<T> {
    const result = this.commitQueue.then(run);
    this.commitQueue = result.catch(() => undefined);
    return result;
  }

  private async tryCommit(decide: (state: State) => Change | undefined): Promise<State | undefined> {
    const { store } = this.options;
    this.rejectIfMigrating();
    const fence = this.options.fence();
    if (fence === undefined)
      throw new PmError(
        'UNAVAILABLE',
        `nothing was changed: ${store.unavailableReason ?? 'this PM is not the leader'}`,
      );
    if (this.corruption !== undefined)
      throw new PmError('UNAVAILABLE', `nothing was changed: ${this.corruption}`);
    const state = this.current;
    // State that is still in memory from a previous metadata slot must not be written into a new slot.
    if (state === undefined || this.needsInitialState)
      throw new PmError(
        'UNAVAILABLE',
        'nothing was changed: PM has not loaded the cluster metadata yet; try again',
      );
    if (!this.records.has(CLUSTER_KEY))
      throw new PmError(
        'UNAVAILABLE',
        `nothing was changed: the record ${CLUSTER_KEY} is missing from the metadata store`,
      );
    const change = decide(state);
    if (change === undefined) return state;
    const cluster: ClusterRecord = {
      ...state.cluster,
      ...change.cluster,
      epoch: state.cluster.epoch + 1,
      commitId: newId(this.options.env),
    };
    const after = applyChange(state, cluster, change);
    checkIds(state.cluster, after.cluster);
    // Skip records that are unchanged. A large table has many records, and few of them change at a time.
    const writes = encodeChange(after, change, this.records).filter(
      (write) => write.kind === 'delete' || this.records.get(write.key)?.value !== write.value,
    );
    return this.write(writes, fence, after);
  }

  /**
   * Runs the store transaction and returns `after` if it commits. After a conflict or an error, reads the
   * store back to learn the outcome. Returns undefined if the write is not there and may be retried, and
   * throws if the store rejected it or the outcome cannot be determined.
   */
  private async write(
    writes: readonly StoreWrite[],
    fence: StoreCompare,
    after: State,
  ): Promise<State | undefined> {
    const compares = [fence, { key: CLUSTER_KEY, revision: this.records.get(CLUSTER_KEY)?.revision ?? 0 }];
    let rejection: string | undefined;
    let isUnknown = false;
    try {
      const result = await this.options.store.txn(compares, writes);
      if (result.kind === 'committed') {
        this.applyOwnWrites(result.revision, writes);
        return after;
      }
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      if (error.isRejection) rejection = error.message;
      else isUnknown = true;
      this.options.env.log.warn(
        'metadata write failed or timed out; reading the store to determine the outcome',
        { why: error.message },
      );
    }
    const committed = await this.readBack(after.cluster.commitId);
    // The store holds only the id of the last commit. Once a later leader has committed, there is no way to
    // tell whether this commit succeeded.
    if (isUnknown && committed === undefined && (this.current?.cluster.epoch ?? 0) > after.cluster.epoch)
      throw new PmError(
        'UNAVAILABLE',
        'outcome unknown: the change may have been applied, but another PM has since modified the metadata',
      );
    if (committed === undefined && rejection !== undefined)
      throw new PmError('FAILED_PRECONDITION', `nothing was changed: ${rejection}`);
    return committed;
  }

  /** Reloads the store. Returns the state if its last commit has the given id, and undefined otherwise. */
  private async readBack(commitId: string): Promise<State | undefined> {
    try {
      await this.reload();
    } catch (error) {
      const reason = error instanceof Error ? error.message : String(error);
      throw new PmError(
        'UNAVAILABLE',
        `outcome unknown: the change may have been applied, or may still be applied later: ${reason}`,
      );
    }
    return this.current?.cluster.commitId === commitId ? this.current : undefined;
  }

  private applyOwnWrites(revision: number, writes: readonly StoreWrite[]): void {
    // The watch may already have delivered this revision or a newer one.
    if (revision <= this.revision) return;
    for (const write of writes) {
      if (write.kind === 'put') this.records.set(write.key, { key: write.key, value: write.value, revision });
      else this.records.delete(write.key);
    }
    this.revision = revision;
    // Decode the records the same way as every other PM, because a table's next delta is computed against the
    // decoded objects (`pm/table-records.ts`).
    this.rebuild();
  }

  private async writeInitialState(): Promise<void> {
    const fence = this.options.fence();
    if (fence === undefined) return;
    const { env, initialState = () => emptyState(newId(env)) } = this.options;
    await this.options.store.txn([fence, { key: CLUSTER_KEY, revision: 0 }], encodeState(initialState()));
    await this.reload();
  }

  private async reload(): Promise<void> {
    this.applySnapshot(await this.options.store.list(METADATA_PREFIX));
  }

  private applySnapshot(view: StoreView): void {
    if (view.revision < this.revision) return;
    this.records.clear();
    for (const record of view.records) this.records.set(record.key, record);
    this.revision = view.revision;
    this.rebuild();
  }

  private applyChanges(changes: readonly StoreChange[]): void {
    // Skip revisions that were already applied. The changes of one transaction arrive together, so they are
    // either all new or all old.
    const appliedRevision = this.revision;
    for (const change of changes) {
      const revision = change.kind === 'put' ? change.record.revision : change.revision;
      if (revision <= appliedRevision) continue;
      if (change.kind === 'put') this.records.set(change.record.key, change.record);
      else this.records.delete(change.key);
      this.revision = Math.max(this.revision, revision);
    }
    if (this.revision > appliedRevision) this.rebuild();
  }

  private rebuild(): void {
    const state = this.tryDecode();
    if (state) this.publish(state);
  }

  /**
   * Decodes the records. Corruption is recorded instead of thrown, because with the built-in PM an exception
   * here would crash every node.
   */
  private tryDecode(): State | undefined {
    try {
      const state = decodeState([...this.records.values()]);
      this.corruption = undefined;
      return state;
    } catch (error) {
      if (!(error instanceof PmError)) throw error;
      if (error.message !== this.corruption)
        this.options.env.log.error('failed to decode the cluster metadata', { why: error.message });
      this.corruption = error.message;
      return undefined;
    }
  }

  private publish(state: State): void {
    const unchanged = this.current?.cluster.commitId === state.cluster.commitId && this.current !== undefined;
    if (unchanged && this.current?.cluster.epoch === state.cluster.epoch) return;
    const migrationCompleted = this.current?.cluster.move !== undefined && state.cluster.move === undefined;
    this.current = state;
    // As after an election, no node has reported to this PM yet.
    if (migrationCompleted) this.recordLeadershipStart();
    this.options.onState(state);
  }
}

/** Returns a random id of 128 bits, which is enough to be unique among clusters and among commits. */
export function newId(env: Env): string {
  const randomHex = (): string => env.random.u32().toString(16).padStart(8, '0');
  return randomHex() + randomHex() + randomHex() + randomHex();
}

/**
 * Asserts that no id counter decreased. Assigning an id twice would mix the data of two nodes or two slots.
 */
function checkIds(before: ClusterRecord, after: ClusterRecord): void {
  for (const name of ['nextNodeId', 'nextTableId', 'nextGroupId'] as const)
    invariant(after[name] >= before[name], 'id counter decreased', {
      name,
      before: before[name],
      after: after[name],
    });
}
