/** The statistics of background jobs. They are summed by kind, because a node may have a job for each of its slots. */
import type { Registry } from 'prom-client';
import type { JobActivity } from '../../cluster/activity.js';
import { JOB_WEIGHTS, type JobKind } from '../../runtime/jobs/job.js';
import type { JobScheduler } from '../../runtime/jobs/scheduler.js';
import { addLabeledMetric } from '../../runtime/metrics.js';

/** A larger debt has no further effect, and may be infinite. */
const DEBT_MAX = 2;
const NO_JOBS = { count: 0, done: 0, total: 0, debt: 0 };

export function summarizeJobs(jobs: JobScheduler): ReadonlyMap<string, JobActivity> {
  const byKind = new Map<string, JobActivity>();
  for (const { spec, done, total, debt } of jobs.list()) {
    const { kind, subject = '' } = spec;
    const sum = byKind.get(kind) ?? NO_JOBS;
    byKind.set(kind, {
      kind,
      count: sum.count + 1,
      subject: sum.count === 0 ? subject : '',
      done: sum.done + Math.min(done, total),
      total: sum.total + total,
      debt: Math.min(DEBT_MAX, Math.max(sum.debt, debt)),
    });
  }
  return byKind;
}

export function addJobMetrics(registry: Registry, jobs: () => JobScheduler): void {
  const kinds = Object.keys(JOB_WEIGHTS) as JobKind[];
  const gauge = (name: string, help: string, read: (sum: typeof NO_JOBS) => number): void =>
    addLabeledMetric(registry, name, help, ['kind'], () => {
      const sums = summarizeJobs(jobs());
      return kinds.map((kind) => [{ kind }, read(sums.get(kind) ?? NO_JOBS)]);
    });
  gauge('talus_jobs', 'Number of background jobs that are running or waiting', ({ count }) => count);
  gauge(
    'talus_job_progress_ratio',
    'Completed fraction of the jobs of known size',
    ({ done, total }) => total && done / total,
  );
  gauge(
    'talus_job_debt',
    'How far the jobs are behind; above 1, writes are slowed down unless disk space is low',
    ({ debt }) => debt,
  );
  addLabeledMetric(
    registry,
    'talus_job_seconds_total',
    'Time spent in the steps of background jobs',
    ['kind'],
    () => kinds.map((kind) => [{ kind }, (jobs().queues.get(kind)?.stats.busyMs ?? 0) / 1000]),
  );
}
