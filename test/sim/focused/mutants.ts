/** Assigns mutants (`mutation-testing.ts`) to the focused scenarios that detect them. */

/** The names of the mutants, by scenario. Mutants that are not listed here run in random scenarios. */
export const MUTANTS_BY_SCENARIO: Readonly<Record<string, readonly string[]>> = {
  contention: ['read-before-unlock-applied', 'reads-ignore-locks', 'part-locks-nothing'],
  'txn-failover': ['new-leader-ignores-pending-locks'],
  'abandoned-parts': ['recovery-aborts-complete-txn', 'recovery-never-aborts', 'recovery-never-commits'],
  'late-part': [
    'part-logged-without-grant',
    'recovery-ignores-missing-part',
    'reply-before-last-part',
    'resolution-before-last-part',
  ],
  'late-resolution': [
    'commit-forgotten-at-once',
    'commit-forgotten-early',
    'part-applied-twice',
    'read-sees-partial-txn',
  ],
  'lost-resolution': ['early-resolution-not-listed'],
  'expiring-key': ['locked-key-expires', 'part-entry-expires-keys'],
  'restart-with-part': ['locks-not-reloaded'],
  'cold-read': ['held-write-bypasses-lock'],
  'deposed-anchor': ['deposed-anchor-serves-read'],
  'lost-grant': ['fetch-before-last-grant-confirms', 'fetch-before-last-request-confirms'],
  'txn-topology': ['split-drops-locks', 'grant-ignores-stale-topology'],
  'async-txn-failover': ['async-part-acknowledged-early'],
  'watched-scripts': ['watch-ignores-undeclared-keys'],
  'remote-keys': [
    'rehearsal-not-undone',
    'retained-rows-ignore-later-entry',
    'retained-rows-ignore-shared-entry',
  ],
  'logged-scripts': ['undeclared-keys-ignore-locks'],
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
