/** Assigns mutants (`mutation-testing.ts`) to the focused scenarios that detect them. */

/** The names of the mutants, by scenario. Mutants that are not listed here run in random scenarios. */
export const MUTANTS_BY_SCENARIO: Readonly<Record<string, readonly string[]>> = {
  contention: ['read-before-unlock-applied', 'reads-ignore-locks', 'part-locks-nothing'],
  'txn-failover': [
    'new-leader-ignores-pending-locks',
    'txn-record-deleted-early',
    'commit-forgotten-at-once',
    'write-set-applied-twice',
  ],
  'late-part': [
    'part-logged-without-grant',
    'recovery-ignores-missing-part',
    'reply-before-last-part',
    'resolution-before-last-part',
  ],
  'late-write-set': ['locked-key-expires', 'read-sees-partial-txn'],
  'cold-read': ['held-write-bypasses-lock'],
  'deposed-coordinator': ['deposed-coordinator-serves-read'],
  'txn-topology': ['split-drops-locks', 'txn-locks-with-stale-topology'],
  'async-txn-failover': ['async-coordinator-acknowledges-early'],
  'watched-scripts': ['watch-ignores-undeclared-keys'],
  'stale-leader': ['lease-kept-during-transfer', 'read-joins-earlier-round'],
  'lost-replies': ['overtaken-request-retried'],
  'late-appends': ['stale-reply-triggers-snapshot'],
  'quick-restart': ['recovery-not-synced', 'restarted-voter-votes'],
  'slow-disk': ['overwritten-entry-counted-durable'],
  minority: ['duplicate-vote-counted'],
  quiescence: ['quiesce-with-lagging-follower', 'quiesced-group-not-woken'],
  'replica-move': ['learner-promoted-early', 'removal-without-proof'],
  'missed-split': ['reads-kept-across-snapshot'],
  'clock-after-split': ['split-resets-slot-time'],
  'clock-during-replay': ['timestamp-before-catch-up'],
  'value-log': [
    'collector-skips-second-check',
    'value-directory-not-synced',
    'value-file-deleted-before-row',
  ],
  'binlog-purge': ['binlog-bounds-race'],
};

export function focusedScenarioFor(mutant: string): string | undefined {
  return Object.entries(MUTANTS_BY_SCENARIO).find(([, mutants]) => mutants.includes(mutant))?.[0];
}
