/** Runs one seed, with the kind of scenario that the options select. */

import { focusedPlan, planFor } from '../everything/plan.js';
import { simulateAutoSplit } from './auto-split-scenario.js';
import { simulateEverything } from './everything-scenario.js';
import { simulateFailover } from './failover-scenario.js';
import { simulateFocused } from './focused/scenarios.js';
import { type RunOptions, type RunResult, simulate } from './simulate.js';

export function runSeed(seed: number, options: RunOptions = {}): Promise<RunResult> {
  const { focus } = options;
  if (options.testsEverything)
    return simulateEverything(focus === undefined ? planFor(seed) : focusedPlan(seed, focus), options);
  if (focus !== undefined) return simulateFocused(seed, focus, options);
  if (options.failsOver) return simulateFailover(seed, options);
  return options.isGrowing ? simulateAutoSplit(seed, options) : simulate(seed, options);
}
