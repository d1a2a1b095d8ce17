/**
 * Counters of a node's buffer pools and reads, for metrics and INFO.
 */
export interface PoolFigures {
  /** Page faults that needed a load. */
  faults: number;
  /** The most times that one command had to run again after a page fault. */
  rerunsMost: number;
  recordsLoaded: number;
  pagesLoaded: number;
  recordsEvicted: number;
  pagesEvicted: number;
  /** Reads that were refused because they exceeded the memory limit of a single read. */
  readsRefused: number;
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
export interface Evicted {
  readonly records: number;
  readonly pages: number;
  /** The pass stopped early; the next turn of the event loop may drop more. */
  readonly isCut: boolean;
}

export function noPoolFigures(): PoolFigures {
  return {
    faults: 0,
    rerunsMost: 0,
    recordsLoaded: 0,
    pagesLoaded: 0,
    recordsEvicted: 0,
    pagesEvicted: 0,
    readsRefused: 0,
    keysFound: 0,
    keysMissed: 0,
    keysExpired: 0,
    fieldsExpired: 0,
    elections: 0,
  };
}
