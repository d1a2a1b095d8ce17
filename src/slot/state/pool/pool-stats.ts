/** Node-wide counters for the buffer pool and for requests, reported in metrics and INFO. */
export interface PoolStats {
  /** Number of page faults that required a load. */
  faults: number;
  /** The highest number of times that one command was retried after page faults. */
  maxRetries: number;
  recordsLoaded: number;
  /** Those of `recordsLoaded` that were read on the event loop, without a page fault. */
  recordsLoadedInline: number;
  pagesLoaded: number;
  recordsEvicted: number;
  pagesEvicted: number;
  /** Number of times that a leader held back its writes under backpressure, and for how long in total. */
  writeDelays: number;
  writeDelayMs: number;
  /** Number of leaders that are holding back writes now. */
  slotsDelayed: number;
  /** Number of reads that were rejected for exceeding the memory limit of a single read. */
  readsRejected: number;
  /** Keyspace hits and misses of reads. */
  keysFound: number;
  keysMissed: number;
  /** Number of keys that a read had to load before it could run. */
  keysFaulted: number;
  /** Number of expired keys removed in slots that this node leads. */
  keysExpired: number;
  /** Number of expired hash fields removed in slots that this node leads. */
  fieldsExpired: number;
  /** Number of keys deleted because of a size limit in slots that this node leads. */
  keysEvicted: number;
  /**
   * Number of times that a replica on this node became leader because the previous leader was lost. A group's
   * first election and leadership transfers are not counted.
   */
  elections: number;
  /** Number of requests that this node has run in a batch across slots. */
  crossSlotTxns: number;
  /** Number of times that such a transaction, or a batch of them, had to run its commands again. */
  crossSlotRetries: number;
  /** Number of requests and cross-slot transactions that had to wait for the locks of a transaction. */
  lockWaits: number;
}

/** The result of one eviction pass. */
export interface EvictionResult {
  readonly records: number;
  readonly pages: number;
  /** True if the pass stopped early, so the next event loop iteration may evict more. */
  readonly hasMore: boolean;
}

export function emptyPoolStats(): PoolStats {
  return {
    faults: 0,
    maxRetries: 0,
    recordsLoaded: 0,
    recordsLoadedInline: 0,
    pagesLoaded: 0,
    recordsEvicted: 0,
    pagesEvicted: 0,
    writeDelays: 0,
    writeDelayMs: 0,
    slotsDelayed: 0,
    readsRejected: 0,
    keysFound: 0,
    keysMissed: 0,
    keysFaulted: 0,
    keysExpired: 0,
    fieldsExpired: 0,
    keysEvicted: 0,
    elections: 0,
    crossSlotTxns: 0,
    crossSlotRetries: 0,
    lockWaits: 0,
  };
}

/** Adds the keys and fields that one log entry has removed. */
export function countRemovals(
  stats: PoolStats,
  removed: Readonly<Record<'expiredKeys' | 'expiredFields' | 'evictedKeys', number>>,
): void {
  stats.keysExpired += removed.expiredKeys;
  stats.fieldsExpired += removed.expiredFields;
  stats.keysEvicted += removed.evictedKeys;
}
