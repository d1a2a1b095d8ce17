/** Where the binlog's segment files hold the entries of a replica. */

/** The location of a frame in the binlog. */
export interface FrameLocation {
  readonly segment: number;
  readonly offset: number;
  readonly endOffset: number;
}

/**
 * Consecutive entries of one term, within one byte range of one segment. The last region is extended in place
 * as frames are appended, so code that holds a region across an `await` must copy it.
 */
export interface Region {
  readonly segment: number;
  readonly offset: number;
  endOffset: number;
  readonly first: number;
  last: number;
  readonly term: number;
  /** Total size of this replica's frames in the byte range. */
  replicaBytes: number;
  /** If true, the region cannot be extended, for example because it was truncated or copied forward. */
  readonly sealed: boolean;
}

/**
 * The extent of a replica's log at the end of a segment, and the regions of that segment that hold its
 * entries.
 */
export interface LogExtent {
  readonly compactedIndex: number;
  readonly compactedTerm: number;
  readonly lastIndex: number;
  readonly regions: readonly Region[];
}
