/**
 * Counters of a node's buffer pools and reads, for metrics and INFO.
 */
export interface PoolStats {
  /** Page faults that needed a load. */
  faults: number;
  /** The most times that one command had to run again after a page fault. */
  maxRetries: number;
  recordsLoaded: number;
  pagesLoaded: number;
  recordsEvicted: number;
  pagesEvicted: number;
  /** Reads that were refused because they exceeded the memory limit of a single read. */
  readsRejected: number;
  /** Keys that reads found, and keys that they didn't find. */
  keysFound: number;
  keysMissed: number;
  /** Expired keys that were removed, in slots that this node leads. */
  keysExpired: number;
  /** The same for fields of hashes. */
  fieldsExpired: number;
  /** Replicas here that became leaders because the one before them was lost: not a group's first, nor by a hand-over. */
  elections: number;
}

/** What one eviction pass has dropped from the pool. */
export interface EvictionResult {
  readonly records: number;
  readonly pages: number;
  /** The pass stopped early; the next turn of the event loop may drop more. */
  readonly hasMore: boolean;
}

export function emptyPoolStats(): PoolStats {
  return {
    faults: 0,
    maxRetries: 0,
    recordsLoaded: 0,
    pagesLoaded: 0,
    recordsEvicted: 0,
    pagesEvicted: 0,
    readsRejected: 0,
    keysFound: 0,
    keysMissed: 0,
    keysExpired: 0,
    fieldsExpired: 0,
    elections: 0,
  };
}
