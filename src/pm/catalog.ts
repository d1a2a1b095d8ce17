/**
 * PM's in-memory copy of its metadata. All changes go through `commit`.
 *
 * Every PM follows the store by a watch; the leading one also writes. A commit compares the cluster record's revision and the
 * leader's key: of two PMs that both believe they lead only one can write, and a change is always made from the newest state.
 * After a conflict or an unknown outcome the store is read back: the write has happened if the cluster record has its `commitId`.
 *
 * Commits run one after another. The copy only moves forward, by revision, and keeps answering reads while the store is unreachable. A store that
 * `talus pm move` has marked (pm/migration/migration-state.ts) has no state to read or to change. A damaged store, which lacks one of a table's records, is not
 * changed either; reads are then answered from the last complete state, if there was one.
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
  /** The compare that proves this PM's leadership; undefined while it doesn't lead. */
  fence(): StoreCompare | undefined;
  /** Makes the initial metadata for an empty store. Absent: the store starts with an empty cluster. */
  readonly initialState?: (() => State) | undefined;
  /** Called after every change of the state, whichever PM made it. */
  onState(state: State): void;
}

const COMMIT_ATTEMPTS_MAX = 5;

export class Catalog {
  private readonly records = new Map<string, StoreRecord>();
  private revision = 0;
  private current: State | undefined;
  /** What is wrong with the store's records; undefined if they make a whole state. */
  private corruption: string | undefined;
  /** When this PM was last elected or received moved metadata, on the monotonic clock, and the nodes that were registered then. */
  leadershipStart: { readonly atMs: number; readonly nodeIds: readonly number[] } | undefined;
  private commitQueue: Promise<unknown> = Promise.resolve();
  private readonly watch: Watch;

  constructor(private readonly options: CatalogOptions) {
    this.watch = options.store.watch(METADATA_PREFIX, {
      onSnapshot: (view) => this.applySnapshot(view),
      onChanges: (changes) => this.applyChanges(changes),
    });
  }

  /** Undefined until the store was reached and some PM has led once, and while the store is marked by `talus pm move`. */
  get state(): State | undefined {
    return this.current?.cluster.move === undefined ? this.current : undefined;
  }

  /** Like `state`, but also while the store is marked by `talus pm move`. */
  get storedState(): State | undefined {
    return this.current;
  }

  /** The state, or UNAVAILABLE with the reason why there is none. */
  requireState(): State {
    this.rejectIfMigrating();
    if (this.current !== undefined) return this.current;
    const { unavailableReason: storeError = 'not connected to the metadata store yet' } = this.options.store;
    throw new PmError('UNAVAILABLE', this.corruption ?? storeError);
  }

  close(): void {
    this.watch.close();
  }

  /** Called on election: reads all that earlier leaders wrote, and writes the initial metadata if the store has none. */
  initialize(): Promise<void> {
    return this.enqueue(async () => {
      await this.reload();
      if (this.current === undefined || this.needsInitialState) await this.writeInitialState();
      this.recordLeadershipStart();
    });
  }

  /**
   * Commits one change. `decide` gets the newest state and returns the change, or undefined when there is nothing to do; it may run again after a
   * conflict. Resolves with the resulting state. The message of an UNAVAILABLE says whether the change may have happened.
   */
  commit(decide: (state: State) => Change | undefined): Promise<State> {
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

  /** Whether the store lacks the cluster record that `initialState` would supply. A state that this PM still has in memory doesn't count then. */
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
    // State that is left in memory from an earlier manager's slot must not be written into a new one.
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
    // Records that stay the same are not written: a large table has many, and few of them change.
    const writes = encodeChange(after, change, this.records).filter(
      (write) => write.kind === 'delete' || this.records.get(write.key)?.value !== write.value,
    );
    return this.write(writes, fence, after);
  }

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
    // Only the last commit leaves its id. Once a later leader has committed, the store no longer shows whether this one came before.
    if (isUnknown && committed === undefined && (this.current?.cluster.epoch ?? 0) > after.cluster.epoch)
      throw new PmError(
        'UNAVAILABLE',
        'outcome unknown: the change may have been applied, but another PM has modified the metadata since',
      );
    if (committed === undefined && rejection !== undefined)
      throw new PmError('FAILED_PRECONDITION', `nothing was changed: ${rejection}`);
    return committed;
  }

  /** Reloads the store. Returns the state if the last commit in it is the one with this id, else undefined. */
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
    // The watch may have delivered this revision already, or a newer one.
    if (revision <= this.revision) return;
    for (const write of writes) {
      if (write.kind === 'put') this.records.set(write.key, { key: write.key, value: write.value, revision });
      else this.records.delete(write.key);
    }
    this.revision = revision;
    // Decode the records as every other PM does: a table's next change is stored as a difference from the decoded objects (table-records.ts).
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
    // Skips revisions that were applied already. The changes of a transaction arrive together, so they are all new or all old.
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

  /** Damage is recorded, not thrown: where nodes carry the manager, an exception here would stop every one of them. */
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

/** 128 bits, so that no two clusters and no two commits share one. */
export function newId(env: Env): string {
  const randomHex = (): string => env.random.u32().toString(16).padStart(8, '0');
  return randomHex() + randomHex() + randomHex() + randomHex();
}

/** An id that is given out twice would mix the data of two nodes or two slots. */
function checkIds(before: ClusterRecord, after: ClusterRecord): void {
  for (const name of ['nextNodeId', 'nextTableId', 'nextGroupId'] as const)
    invariant(after[name] >= before[name], 'id counter decreased', {
      name,
      before: before[name],
      after: after[name],
    });
}
