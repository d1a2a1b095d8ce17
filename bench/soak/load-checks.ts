/** Reports what the clients saw under load. Each check also fails if it had nothing to examine. */
import type { Report } from '../report.js';
import { jobId } from './job-ledger.js';
import { Tally } from './tally.js';
import type { Workload } from './workload.js';

/** A cluster that completes less than this share of the scheduled operations has not carried the load. */
const COMPLETED_SHARE_MIN = 0.9;

export function checkLoad(report: Report, load: Workload): void {
  const { completed, scheduled, errors, jobs } = load;
  const none = (what: string, examined: number, problems: Tally): void =>
    report.check(`${what}: ${problems}`, examined > 0 && problems.count === 0);
  const datasets = Object.values(load.datasets);
  const reads = datasets.reduce((sum, dataset) => sum + dataset.reads, 0);
  const uncertain = datasets.reduce((sum, { ledger }) => sum + ledger.uncertainWrites, 0);
  const lost = new Tally();
  for (const job of jobs.unfinished()) lost.add(jobId(job));
  report.check(
    `${completed} of ${scheduled} scheduled operations were completed`,
    completed > COMPLETED_SHARE_MIN * scheduled,
  );
  none(
    `${reads} reads, with ${uncertain} writes of unknown outcome; lost or wrong values`,
    reads,
    load.wrongReads,
  );
  none(`${load.searches} searches; wrong results`, load.searches, load.wrongSearches);
  none(`${jobs.completed} jobs were completed; lost jobs`, jobs.completed, lost);
  none(
    `${jobs.retried} jobs were retried after an outage; jobs that failed or were repeated`,
    jobs.completed,
    jobs.wrong,
  );
  none(
    `clients of stopped machines saw ${errors.expected} errors; clients of surviving machines`,
    errors.expected,
    errors.unexpected,
  );
}
