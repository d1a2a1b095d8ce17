/** The types of the replica consistency check (node/consistency/) that nodes and PM share. */

/** Replicas of a slot whose digests differed. */
export interface Mismatch {
  readonly groupId: number;
  /** Whether a majority of the voters had equal digests. Only then is anything repaired. */
  readonly hasMajority: boolean;
  /** With a majority, the nodes whose replicas are rebuilt. Without one, all nodes that were compared. */
  readonly nodeIds: readonly number[];
}

/** A position in a slot's rows. It means the same on every replica. */
export interface RowCursor {
  /** An engine key without its state id. */
  readonly row: Buffer;
  /** If the row is the record of a large value: the first of its pages that is still to be read. */
  readonly page: number;
}

/** The progress of one pass over a slot. Any leader of the slot can continue it. */
export interface Pass extends RowCursor {
  /** The log index of the pass' first step; 0 before that step. */
  readonly startIndex: number;
  /** How many times in a row the current step had to be repeated. */
  readonly retries: number;
  readonly rows: number;
  readonly bytes: number;
  /** The nodes whose replicas took part in every step so far. */
  readonly checkedNodeIds: readonly number[];
  /** The worst mismatch so far. */
  readonly mismatch: Mismatch | null;
  readonly isDone: boolean;
}

export const NEW_PASS: Pass = {
  ...{ row: Buffer.alloc(2), page: 0, startIndex: 0, retries: 0, rows: 0, bytes: 0 },
  ...{ checkedNodeIds: [], mismatch: null, isDone: false },
};

/** Asks a slot's leader to continue a pass. */
export interface PassRequest {
  readonly groupId: number;
  /** The keys that the slot is expected to have, written like `ReplicaReport.keysOf`. A split or a merge ends the pass. */
  readonly keysOf: string;
  readonly pass: Pass;
}
