/** The messages of the admin API's Verify call. */

export interface VerifyRequest {
  /** Empty: all tables. */
  readonly table: string;
  /** Set by a PM that relays the call to the leading one. */
  readonly relayed?: boolean;
}

export interface VerifyProblem {
  /** `diverged`: a minority is rebuilt. `no-majority`: replicas differ and nothing is repaired. `unchecked`: a replica was not compared. */
  readonly kind: 'diverged' | 'no-majority' | 'unchecked';
  readonly table: string;
  readonly slot: number;
  readonly nodeIds: readonly number[];
  readonly text: string;
}

export interface VerifyResponse {
  readonly slots: number;
  readonly slotsDone: number;
  /** Slots with a single replica. They count as done, although there was nothing to compare. */
  readonly slotsUnreplicated: number;
  readonly rows: number;
  readonly bytes: number;
  /** The problems that were found since the previous message. */
  readonly problems: readonly VerifyProblem[];
  readonly done: boolean;
}
