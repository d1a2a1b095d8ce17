/**
 * Where PM keeps what must not be lost: a small revisioned map, after etcd's model. It is implemented by etcd (stores/etcd.ts), a local
 * LevelDB (stores/embedded.ts), a slot in the nodes (stores/slot.ts), and a shared map in the simulator.
 *
 * Guarantees that PM relies on:
 *   - The revision grows with every committed transaction; a record bears the revision of its last change.
 *   - A transaction is atomic and durable when it answers `committed`, and has done nothing when it answers `conflict` (but see stores/etcd.ts).
 *   - A StoreError leaves the outcome of a transaction unknown; nothing here retries one.
 *   - A watch reports every change in order. When it cannot (a lost connection, compacted history) it restarts with a full snapshot: `onSnapshot`.
 *   - At most one candidate holds the leader's key; its record's revision fences every write of the one elected.
 */
export interface StoreRecord {
  readonly key: string;
  readonly value: string;
  /** Revision of the record's last change. */
  readonly revision: number;
}

/** The key's record must bear this revision; 0: the key must be absent. */
export interface StoreCompare {
  readonly key: string;
  readonly revision: number;
}

export type StoreWrite =
  | { readonly kind: 'put'; readonly key: string; readonly value: string }
  | { readonly kind: 'delete'; readonly key: string };

export type TxnResult =
  | { readonly kind: 'committed'; readonly revision: number }
  | { readonly kind: 'conflict' };

export interface StoreView {
  /** Revision of the store when it was read. */
  readonly revision: number;
  /** In key order. */
  readonly records: readonly StoreRecord[];
}

export type StoreChange =
  | { readonly kind: 'put'; readonly record: StoreRecord }
  | { readonly kind: 'delete'; readonly key: string; readonly revision: number };

export interface WatchHandlers {
  /** Called first, and again whenever changes may have been missed. */
  onSnapshot(view: StoreView): void;
  /** The changes of one or more transactions, in order. */
  onChanges(changes: readonly StoreChange[]): void;
}

export interface Watch {
  close(): void;
}

export interface CampaignHandlers {
  /** This PM leads until `onLost`; every write must carry `fence`. */
  onElected(fence: StoreCompare): void;
  /** This PM may lead no more. The campaign goes on by itself. */
  onLost(reason: string): void;
  /** Called when the leader changes. `candidate` is the value that it campaigned with, and may be this PM's. Undefined: no PM leads. */
  onLeader(candidate: string | undefined): void;
}

export interface Campaign {
  /** Gives leadership up at once, and campaigns no more. */
  resign(): Promise<void>;
}

export interface MetadataStore {
  /** Why the store can't be used now, as a text for operators. Undefined if no fault is known. */
  readonly unavailableReason: string | undefined;
  get(key: string): Promise<StoreRecord | undefined>;
  list(prefix: string): Promise<StoreView>;
  txn(compares: readonly StoreCompare[], writes: readonly StoreWrite[]): Promise<TxnResult>;
  /** Handlers are never called before `watch` has returned. */
  watch(prefix: string, handlers: WatchHandlers): Watch;
  /** `candidate` is what the others see as the leader. At most one campaign a store. */
  campaign(candidate: string, handlers: CampaignHandlers): Campaign;
  close(): Promise<void>;
}

/** The one key that a leader holds; outside every prefix that PM lists. */
export const LEADER_KEY = 'leader';

/** The store did not answer, or answered with an error of its own: what was asked may have happened. */
export class StoreError extends Error {
  override readonly name = 'StoreError';

  constructor(
    message: string,
    /** True if the store refused the write with a reason. Retrying won't help; only an earlier attempt whose answer was lost may have happened. */
    readonly isRejection = false,
  ) {
    super(message);
  }
}
