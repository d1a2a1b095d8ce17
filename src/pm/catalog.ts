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
import { markError } from './migration/migration-state.js';
import {
  applyChange,
  type Change,
  CLUSTER_KEY,
  type ClusterRecord,
  decodeState,
  emptyState,
  METADATA_PREFIX,
  type State,
  stateWrites,
  writesOf,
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
  readonly founding?: (() => State) | undefined;
  /** Called after every change of the state, whichever PM made it. */
  onState(state: State): void;
}

const COMMIT_ATTEMPTS_MAX = 5;

export class Catalog {
  private readonly records = new Map<string, StoreRecord>();
  private revision = 0;
  private current: State | undefined;
  /** What is wrong with the store's records; undefined if they make a whole state. */
  private damage: string | undefined;
  /** When this PM was last elected or received moved metadata, on the monotonic clock, and the nodes that were registered then. */
  began: { readonly atMs: number; readonly nodeIds: readonly number[] } | undefined;
  private tail: Promise<unknown> = Promise.resolve();
  private readonly watch: Watch;

  constructor(private readonly options: CatalogOptions) {
    this.watch = options.store.watch(METADATA_PREFIX, {
      onSnapshot: (view) => this.takeView(view),
      onChanges: (changes) => this.takeChanges(changes),
    });
  }

  /** Undefined until the store was reached and some PM has led once, and while the store is marked by `talus pm move`. */
  get state(): State | undefined {
    return this.current?.cluster.move === undefined ? this.current : undefined;
  }

  /** Like `state`, but also while the store is marked by `talus pm move`. */
  get stored(): State | undefined {
    return this.current;
  }

  /** The state, or UNAVAILABLE with the reason why there is none. */
  reached(): State {
    this.refuseMarked();
    if (this.current !== undefined) return this.current;
    const { trouble = 'the metadata store has not been reached yet' } = this.options.store;
    throw new PmError('UNAVAILABLE', this.damage ?? trouble);
  }

  close(): void {
    this.watch.close();
  }

  /** Called on election: reads all that earlier leaders wrote, and writes the initial metadata if the store has none. */
  begin(): Promise<void> {
    return this.enqueue(async () => {
      await this.reload();
      if (this.current === undefined || this.isToBeFounded) await this.found();
      this.noteBeginning();
    });
  }

  /**
   * Commits one change. `decide` gets the newest state and returns the change, or undefined when there is nothing to do; it may run again after a
   * conflict. Resolves with the resulting state. The message of an UNAVAILABLE says whether the change may have happened.
   */
  commit(decide: (state: State) => Change | undefined): Promise<State> {
    return this.enqueue(async () => {
      for (let attempt = 0; attempt < COMMIT_ATTEMPTS_MAX; attempt++) {
        const done = await this.tryCommit(decide);
        if (done) return done;
      }
      throw new PmError(
        'UNAVAILABLE',
        'nothing was changed: other changes of the metadata came first each time; try again',
      );
    });
  }

  /** Whether the store lacks the cluster record that `founding` would supply. A state that this PM still has in memory doesn't count then. */
  private get isToBeFounded(): boolean {
    return this.options.founding !== undefined && !this.records.has(CLUSTER_KEY);
  }

  private noteBeginning(): void {
    const nodeIds = this.state?.nodes.map(({ nodeId }) => nodeId) ?? [];
    this.began = { atMs: this.options.env.monotonicMs(), nodeIds };
  }

  private refuseMarked(): void {
    const move = this.current?.cluster.move;
    if (move !== undefined) throw markError(move);
  }

  private enqueue<T>(run: () => Promise<T>): Promise<T> {
    const result = this.tail.then(run);
    this.tail = result.catch(() => undefined);
    return result;
  }

  private async tryCommit(decide: (state: State) => Change | undefined): Promise<State | undefined> {
    const { store } = this.options;
    this.refuseMarked();
    const fence = this.options.fence();
    if (fence === undefined)
      throw new PmError('UNAVAILABLE', `nothing was changed: ${store.trouble ?? 'this PM does not lead'}`);
    if (this.damage !== undefined) throw new PmError('UNAVAILABLE', `nothing was changed: ${this.damage}`);
    const state = this.current;
    // State that is left in memory from an earlier manager's slot must not be written into a new one.
    if (state === undefined || this.isToBeFounded)
      throw new PmError('UNAVAILABLE', 'nothing was changed: metadata not read yet');
    if (!this.records.has(CLUSTER_KEY))
      throw new PmError('UNAVAILABLE', `nothing was changed: the store has lost its record ${CLUSTER_KEY}`);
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
    const writes = writesOf(after, change, this.records).filter(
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
    let refusal: string | undefined;
    let isUnknown = false;
    try {
      const result = await this.options.store.txn(compares, writes);
      if (result.kind === 'committed') {
        this.takeOwnWrites(result.revision, writes);
        return after;
      }
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      if (error.isRefusal) refusal = error.message;
      else isUnknown = true;
      this.options.env.log.warn('outcome of a metadata write unknown, reading back', { why: error.message });
    }
    const done = await this.readBack(after.cluster.commitId);
    // Only the last commit leaves its id. Once a later leader has committed, the store no longer shows whether this one came before.
    if (isUnknown && done === undefined && (this.current?.cluster.epoch ?? 0) > after.cluster.epoch)
      throw new PmError(
        'UNAVAILABLE',
        'outcome unknown, the change may have happened: another PM has written since',
      );
    if (done === undefined && refusal !== undefined)
      throw new PmError('FAILED_PRECONDITION', `nothing was changed: ${refusal}`);
    return done;
  }

  /** Reloads the store. Returns the state if the last commit in it is the one with this id, else undefined. */
  private async readBack(commitId: string): Promise<State | undefined> {
    try {
      await this.reload();
    } catch (error) {
      const why = error instanceof Error ? error.message : String(error);
      throw new PmError('UNAVAILABLE', `outcome unknown, the change may have happened or may yet: ${why}`);
    }
    return this.current?.cluster.commitId === commitId ? this.current : undefined;
  }

  private takeOwnWrites(revision: number, writes: readonly StoreWrite[]): void {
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

  private async found(): Promise<void> {
    const fence = this.options.fence();
    if (fence === undefined) return;
    const { env, founding = () => emptyState(newId(env)) } = this.options;
    await this.options.store.txn([fence, { key: CLUSTER_KEY, revision: 0 }], stateWrites(founding()));
    await this.reload();
  }

  private async reload(): Promise<void> {
    this.takeView(await this.options.store.list(METADATA_PREFIX));
  }

  private takeView(view: StoreView): void {
    if (view.revision < this.revision) return;
    this.records.clear();
    for (const record of view.records) this.records.set(record.key, record);
    this.revision = view.revision;
    this.rebuild();
  }

  private takeChanges(changes: readonly StoreChange[]): void {
    // Skips revisions that were applied already. The changes of a transaction arrive together, so they are all new or all old.
    const known = this.revision;
    for (const change of changes) {
      const revision = change.kind === 'put' ? change.record.revision : change.revision;
      if (revision <= known) continue;
      if (change.kind === 'put') this.records.set(change.record.key, change.record);
      else this.records.delete(change.key);
      this.revision = Math.max(this.revision, revision);
    }
    if (this.revision > known) this.rebuild();
  }

  private rebuild(): void {
    const state = this.decoded();
    if (state) this.publish(state);
  }

  /** Damage is recorded, not thrown: where nodes carry the manager, an exception here would stop every one of them. */
  private decoded(): State | undefined {
    try {
      const state = decodeState([...this.records.values()]);
      this.damage = undefined;
      return state;
    } catch (error) {
      if (!(error instanceof PmError)) throw error;
      if (error.message !== this.damage)
        this.options.env.log.error('the metadata is not read', { why: error.message });
      this.damage = error.message;
      return undefined;
    }
  }

  private publish(state: State): void {
    const unchanged = this.current?.cluster.commitId === state.cluster.commitId && this.current !== undefined;
    if (unchanged && this.current?.cluster.epoch === state.cluster.epoch) return;
    const hasArrived = this.current?.cluster.move !== undefined && state.cluster.move === undefined;
    this.current = state;
    // As after an election, no node has reported to this PM yet.
    if (hasArrived) this.noteBeginning();
    this.options.onState(state);
  }
}

/** 128 bits, so that no two clusters and no two commits share one. */
export function newId(env: Env): string {
  const word = (): string => env.random.u32().toString(16).padStart(8, '0');
  return word() + word() + word() + word();
}

/** An id that is given out twice would mix the data of two nodes or two slots. */
function checkIds(before: ClusterRecord, after: ClusterRecord): void {
  for (const name of ['nextNodeId', 'nextTableId', 'nextGroupId'] as const)
    invariant(after[name] >= before[name], 'a counter of ids went back', {
      name,
      before: before[name],
      after: after[name],
    });
}
