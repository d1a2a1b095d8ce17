/** The messages of the admin API's Verify call, which runs a consistency check on the replicas of a table. */

export interface VerifyRequest {
  /** The table to check, or empty for all tables. */
  readonly table: string;
  /** Set by a placement manager that forwards the call to the leader. */
  readonly relayed?: boolean;
}

export interface VerifyProblem {
  /**
   * `diverged` means that a minority of the replicas differs and is being rebuilt. `no-majority` means that
   * the replicas differ and nothing is repaired. `unchecked` means that a replica could not be compared.
   */
  readonly kind: 'diverged' | 'no-majority' | 'unchecked';
  readonly table: string;
  readonly slot: number;
  readonly nodeIds: readonly number[];
  readonly text: string;
}

export interface VerifyResponse {
  readonly slots: number;
  readonly slotsDone: number;
  /** Number of slots with a single replica. They count as done, although there was nothing to compare. */
  readonly slotsUnreplicated: number;
  readonly rows: number;
  readonly bytes: number;
  /** The problems found since the previous message. */
  readonly problems: readonly VerifyProblem[];
  readonly done: boolean;
}
