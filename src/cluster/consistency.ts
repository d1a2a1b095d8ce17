/**
 * Types for the replica consistency check, shared by the nodes that run the check and the placement manager
 * (PM) that reports its results.
 *
 * The check detects replicas of a slot (shard) whose data has diverged. A pass scans the slot's rows, the
 * key-value pairs in its storage engine, in a series of steps. In each step the replicas compute a digest of
 * the same rows, and the leader compares the digests.
 */

/** Describes a slot whose replicas computed different digests. */
export interface Mismatch {
  readonly groupId: number;
  /** True if a majority of the voters computed the same digest. Replicas are repaired only in that case. */
  readonly hasMajority: boolean;
  /** If a majority agrees, the nodes whose replicas are rebuilt. Otherwise, all nodes that were compared. */
  readonly nodeIds: readonly number[];
}

/** The point in a slot's rows at which the next step starts. It identifies the same data on every replica. */
export interface RowCursor {
  /**
   * A storage engine key without its state id, the prefix that identifies one replica's data in the node's
   * engine and differs between replicas.
   */
  readonly row: Buffer;
  /**
   * A large value is stored as a record and separate pages. If the row is such a record, this is the first of
   * its pages that has not been read yet.
   */
  readonly page: number;
}

/** The progress of one pass of the check over a slot. Any leader of the slot can resume the pass. */
export interface Pass extends RowCursor {
  /** The log index of the first step of the pass, or 0 before that step. */
  readonly startIndex: number;
  /** Number of consecutive retries of the current step. */
  readonly retries: number;
  readonly rows: number;
  readonly bytes: number;
  /** The nodes whose replicas took part in every step so far. */
  readonly checkedNodeIds: readonly number[];
  /** The most severe mismatch found so far. */
  readonly mismatch: Mismatch | null;
  readonly isDone: boolean;
}

export const NEW_PASS: Pass = {
  ...{ row: Buffer.alloc(2), page: 0, startIndex: 0, retries: 0, rows: 0, bytes: 0 },
  ...{ checkedNodeIds: [], mismatch: null, isDone: false },
};

/** A request for a slot's leader to continue a pass. */
export interface PassRequest {
  readonly groupId: number;
  /**
   * The key range that the slot is expected to have, in the format of `ReplicaReport.keysOf`. A split or
   * merge ends the pass.
   */
  readonly keysOf: string;
  readonly pass: Pass;
}
