/** Decides whether a resource has leveled off in the steady phase, which follows the last restart. */
import type { Verdict } from '../report.js';
import { GROWTH_MAX, relativeGrowth, type Sample, withoutGarbage } from './growth.js';
import { MIB, type SoakOptions } from './options.js';
import { VALUE_BYTES } from './schemas.js';
import { SHARES } from './workload.js';

const STEADY_SECONDS_MIN = 20 * 60;
const VALUE_LOG_FILE_BYTES = 64 * MIB;
/** The share of the scheduled samples that must have been taken. */
const COVERAGE_MIN = 0.8;

/**
 * Returns the length of the shortest steady phase that can be judged. Disk usage rightly grows until the binlog
 * is full and the value log has enough garbage to collect, and both must happen in the first half.
 */
export function steadySecondsNeeded({ binlogBytes, dataBytes, rate }: SoakOptions): number {
  const warmUpBytes = Math.max(binlogBytes, dataBytes / 4 + VALUE_LOG_FILE_BYTES);
  return Math.max(STEADY_SECONDS_MIN, (2 * warmUpBytes) / (rate * SHARES.default * VALUE_BYTES));
}

export interface SteadyPhase {
  readonly seconds: number;
  readonly neededSeconds: number;
  readonly sampleSeconds: number;
}

/** The times of the samples count from the start of the phase. */
export function judgeLeveling(
  samples: readonly Sample[],
  phase: SteadyPhase,
  includesGarbage = false,
): { verdict: Verdict; text: string } {
  const valid = samples.filter(({ value }) => value > 0);
  if (valid.length === 0) return { verdict: 'fail', text: 'not measured' };
  if (phase.seconds < phase.neededSeconds) return { verdict: 'skipped', text: 'too short' };
  if (valid.length < (COVERAGE_MIN * phase.seconds) / phase.sampleSeconds)
    return { verdict: 'fail', text: 'too few samples' };
  const growth = relativeGrowth(includesGarbage ? withoutGarbage(valid) : valid);
  return { verdict: growth <= GROWTH_MAX ? 'pass' : 'fail', text: `${(100 * growth).toFixed(1)} %` };
}
