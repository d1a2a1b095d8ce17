/**
 * Checks that a run did enough work to be meaningful. A cluster that never replies would pass every safety
 * check.
 *
 * The run needs a minimum number of acknowledged operations in total, and also before, between and after the
 * faults. All planned faults must have been injected.
 */
import type { History } from '../history.js';
import { type CheckResult, invalid, pass } from '../report.js';

export interface ValidityRules {
  readonly acknowledgedMin: number;
  readonly betweenFaultsMin: number;
  /** Number of faults that the nemesis planned to inject. */
  readonly faultsPlanned: number;
}

export const OPERATIONS_MIN = 50_000;
/**
 * Minimum for workloads of cross-slot transactions. It is lower because each transaction has several
 * operations and is checked against all others.
 */
export const TRANSACTIONS_MIN = 5000;
export const BETWEEN_FAULTS_MIN = 100;

/**
 * Event that marks the end of the load. Later operations do not count, because the final reads say nothing
 * about availability during faults.
 */
export const LOAD_ENDED = 'driven';

/** Event that marks the injection of a fault. These events divide the run into intervals. */
export const FAULT_INJECTED = 'strike';

export function checkValidity(history: History, rules: ValidityRules): CheckResult {
  const faultSeqs = history.faults.filter((fault) => fault.f === FAULT_INJECTED).map((fault) => fault.seq);
  const end = history.faults.find((fault) => fault.f === LOAD_ENDED)?.seq ?? Infinity;
  const acknowledged = history.acknowledged.filter((seq) => seq < end);
  const total = acknowledged.length;
  const fewest = Math.min(...acknowledgedBetween(acknowledged, faultSeqs));
  const summary = `${total} acknowledged, ${faultSeqs.length} faults, at least ${fewest} between them`;
  if (faultSeqs.length < rules.faultsPlanned)
    return invalid('valid-run', `${rules.faultsPlanned} faults planned; ${summary}`);
  if (total < rules.acknowledgedMin)
    return invalid('valid-run', `fewer than ${rules.acknowledgedMin} operations: ${summary}`);
  if (fewest < rules.betweenFaultsMin) {
    return invalid(
      'valid-run',
      `fewer than ${rules.betweenFaultsMin} operations between two faults: ${summary}`,
    );
  }
  return pass('valid-run', summary);
}

/**
 * Counts the acknowledged operations in each interval, including those before the first fault and after the
 * last.
 */
function acknowledgedBetween(acknowledged: readonly number[], faultSeqs: readonly number[]): number[] {
  const counts = [0];
  let faultIndex = 0;
  for (const seq of acknowledged) {
    while (faultIndex < faultSeqs.length && seq > faultSeqs[faultIndex]!) {
      counts.push(0);
      faultIndex++;
    }
    counts[counts.length - 1]!++;
  }
  while (counts.length <= faultSeqs.length) counts.push(0);
  return counts;
}
