/** The interface through which checkers report violations and coverage counters. */
export interface Reporter {
  /** Reports a violated invariant, which ends the run. */
  fail(reason: string): void;
  counted(what: string, times?: number): void;
}
