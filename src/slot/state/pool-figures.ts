/**
 * Counters of a node's buffer pools and reads, for metrics and INFO.
 */
export interface PoolFigures {
  /** Page faults that needed a load. */
  faults: number;
  /** The most restarts that a single run has needed. */
  rerunsMost: number;
  recordsLoaded: number;
  pagesLoaded: number;
  recordsEvicted: number;
  pagesEvicted: number;
  /** Reads that were refused, as they would have held more than one read may. */
  readsRefused: number;
  /** Keys that reads found, and keys that they didn't find. */
  keysFound: number;
  keysMissed: number;
  /** Expired keys that were removed, in slots that this node leads. */
  keysExpired: number;
  /** Replicas here that became leaders because the one before them was lost: not a group's first, nor by a hand-over. */
  elections: number;
}

/** How much one search has dropped. */
export interface Evicted {
  readonly records: number;
  readonly pages: number;
  /** More may be dropped in the next turn of the event loop. */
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
    elections: 0,
  };
}
