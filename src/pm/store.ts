/**
 * The interface of the metadata store, in which the placement manager (PM) keeps its durable state. It is a
 * small key-value store with revisions, modeled on etcd. The implementations are etcd (`pm/stores/etcd.ts`),
 * a local LevelDB (`pm/stores/embedded.ts`), a Raft-replicated slot in the nodes (`pm/stores/slot.ts`), and a
 * shared map in the simulator.
 *
 * PM relies on these guarantees:
 * - The revision increases with every committed transaction, and each record has the revision of its last
 *   change.
 * - A transaction that returns `committed` is atomic and durable. One that returns `conflict` has had no
 *   effect (but see `pm/stores/etcd.ts`).
 * - After a `StoreError`, the outcome of a transaction is unknown. The store does not retry it.
 * - A watch delivers every change in order. If it cannot, because the connection was lost or the history was
 *   compacted, it restarts with a full snapshot (`onSnapshot`).
 * - At most one candidate holds the leader key. The revision of that key is the fencing token for all of the
 *   leader's writes.
 */
export interface StoreRecord {
  readonly key: string;
  readonly value: string;
  /** The revision of the record's last change. */
  readonly revision: number;
}

/**
 * A transaction precondition: the key's record must have this revision. Revision 0 means that the key must
 * not exist.
 */
export interface StoreCompare {
  readonly key: string;
  readonly revision: number;
}

export type StoreWrite =
  | { readonly kind: 'put'; readonly key: string; readonly value: string }
  | { readonly kind: 'delete'; readonly key: string };

export type TxnResult =
  { readonly kind: 'committed'; readonly revision: number } | { readonly kind: 'conflict' };

export interface StoreView {
  /** The revision of the store at the time of the read. */
  readonly revision: number;
  /** Sorted by key. */
  readonly records: readonly StoreRecord[];
}

export type StoreChange =
  | { readonly kind: 'put'; readonly record: StoreRecord }
  | { readonly kind: 'delete'; readonly key: string; readonly revision: number };

export interface WatchHandlers {
  /** Called when the watch starts, and again whenever changes may have been missed. */
  onSnapshot(view: StoreView): void;
  /** Called with the changes of one or more transactions, in order. */
  onChanges(changes: readonly StoreChange[]): void;
}

export interface Watch {
  close(): void;
}

export interface CampaignHandlers {
  /**
   * Called when this PM is elected. It is the leader until `onLost`, and every write must include `fence`.
   */
  onElected(fence: StoreCompare): void;
  /** Called when this PM has lost leadership. The campaign continues automatically. */
  onLost(reason: string): void;
  /**
   * Called when the leader changes. `candidate` is the value with which the leader campaigned, and may be
   * this PM's own. It is undefined if there is no leader.
   */
  onLeader(candidate: string | undefined): void;
}

export interface Campaign {
  /** Resigns leadership immediately and stops campaigning. */
  resign(): Promise<void>;
}

export interface MetadataStore {
  /**
   * The reason why the store is currently unusable, as a message for operators. Undefined if no fault is
   * known.
   */
  readonly unavailableReason: string | undefined;
  get(key: string): Promise<StoreRecord | undefined>;
  list(prefix: string): Promise<StoreView>;
  txn(compares: readonly StoreCompare[], writes: readonly StoreWrite[]): Promise<TxnResult>;
  /** Watches all keys with the given prefix. The handlers are never called before `watch` has returned. */
  watch(prefix: string, handlers: WatchHandlers): Watch;
  /**
   * Campaigns for leadership. `candidate` is the value by which other PMs see this one as the leader. A store
   * runs at most one campaign.
   */
  campaign(candidate: string, handlers: CampaignHandlers): Campaign;
  close(): Promise<void>;
}

/** The key that the leader holds. It is outside every prefix that PM lists. */
export const LEADER_KEY = 'leader';

/** The store did not respond, or returned an error. The request may or may not have been applied. */
export class StoreError extends Error {
  override readonly name = 'StoreError';

  constructor(
    message: string,
    /**
     * True if the store explicitly rejected the write, so retrying will not help. Only an earlier attempt
     * whose response was lost may have been applied.
     */
    readonly isRejection = false,
  ) {
    super(message);
  }
}
