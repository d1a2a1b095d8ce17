/** The focused scenarios by name (docs/internals/simulator.md#focused-scenarios). */
import { seededRandom } from '../../../src/runtime/random.js';
import type { CoverageMinimums } from '../scenario.js';
import { type RunOptions, type RunResult, runSimulation } from '../simulate.js';
import { CLOCK_AFTER_SPLIT, CLOCK_DURING_REPLAY } from './clock-scenarios.js';
import { FocusedRun, type FocusedScenario } from './focused-run.js';
import { LOST_REPLIES } from './forwarding-scenarios.js';
import {
  LATE_APPENDS,
  MINORITY,
  MISSED_SPLIT,
  QUICK_RESTART,
  QUIESCENCE,
  REPLICA_MOVE,
  SLOW_DISK,
  STALE_LEADER,
} from './raft-scenarios.js';
import { LOGGED_SCRIPTS, REMOTE_KEYS, WATCHED_SCRIPTS } from './script-scenarios.js';
import { BINLOG_PURGE, VALUE_LOG } from './storage-scenarios.js';
import {
  ABANDONED_PARTS,
  ASYNC_TXN_FAILOVER,
  COLD_READ,
  CONTENTION,
  DEPOSED_ANCHOR,
  EXPIRING_KEY,
  LATE_PART,
  LATE_RESOLUTION,
  LOST_GRANT,
  LOST_RESOLUTION,
  RESTART_WITH_PART,
  TXN_FAILOVER,
  TXN_TOPOLOGY,
} from './txn-scenarios.js';

export const FOCUSED_SCENARIOS: ReadonlyMap<string, FocusedScenario> = new Map([
  ['contention', CONTENTION],
  ['txn-failover', TXN_FAILOVER],
  ['abandoned-parts', ABANDONED_PARTS],
  ['late-part', LATE_PART],
  ['late-resolution', LATE_RESOLUTION],
  ['lost-resolution', LOST_RESOLUTION],
  ['expiring-key', EXPIRING_KEY],
  ['restart-with-part', RESTART_WITH_PART],
  ['cold-read', COLD_READ],
  ['deposed-anchor', DEPOSED_ANCHOR],
  ['lost-grant', LOST_GRANT],
  ['txn-topology', TXN_TOPOLOGY],
  ['async-txn-failover', ASYNC_TXN_FAILOVER],
  ['watched-scripts', WATCHED_SCRIPTS],
  ['remote-keys', REMOTE_KEYS],
  ['logged-scripts', LOGGED_SCRIPTS],
  ['stale-leader', STALE_LEADER],
  ['lost-replies', LOST_REPLIES],
  ['late-appends', LATE_APPENDS],
  ['quick-restart', QUICK_RESTART],
  ['slow-disk', SLOW_DISK],
  ['minority', MINORITY],
  ['quiescence', QUIESCENCE],
  ['replica-move', REPLICA_MOVE],
  ['missed-split', MISSED_SPLIT],
  ['clock-after-split', CLOCK_AFTER_SPLIT],
  ['clock-during-replay', CLOCK_DURING_REPLAY],
  ['value-log', VALUE_LOG],
  ['binlog-purge', BINLOG_PURGE],
]);

export const FOCUSED_MINIMUMS: CoverageMinimums = { replies: 5, faults: 0, dataLossFraction: 0 };

export function simulateFocused(
  seed: number,
  name: string,
  { logLine }: RunOptions = {},
): Promise<RunResult> {
  const focused = FOCUSED_SCENARIOS.get(name);
  if (focused === undefined)
    throw new Error(`unknown scenario ${name}; expected one of ${[...FOCUSED_SCENARIOS.keys()].join(', ')}`);
  const scenario = focused.settings(seededRandom(seed, 0xf0c5));
  return runSimulation({ seed, scenario, ...(logLine && { logLine }) }, (sim) =>
    new FocusedRun(sim).run(focused),
  );
}
