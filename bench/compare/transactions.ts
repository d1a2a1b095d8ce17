/** The `transactions` suite: transactions and scripts compared with plain commands, and BullMQ on both servers. */
import { HOME_NODES, TalusCluster } from '../../testkit/talus-cluster.js';
import { startRedis } from '../servers/standalone-redis.js';
import { JOB_CONCURRENCY, runJobs } from './bullmq.js';
import type { Case, Suite } from './suite.js';
import { measureThroughput, THROUGHPUT_COLUMNS, type ThroughputCase } from './throughput.js';
import { transactionCases } from './transaction-cases.js';

/** BullMQ's default prefix, and the same as a hash tag, which puts the entire queue into one slot. */
const PREFIXES = ['bull', '{bull}'] as const;
const BULLMQ: Case = { name: 'BullMQ' };

export const transactions: Suite<
  Case | ThroughputCase,
  Record<'seconds' | 'rounds' | 'jobs' | 'slots', number>
> = {
  // The first few hundred jobs run at less than half speed, until the JIT compiler has caught up.
  defaults: { seconds: 3, rounds: 3, jobs: 3000, slots: 16 },
  columns: THROUGHPUT_COLUMNS,
  notes: ({ slots, rounds, seconds, jobs }) => [
    `Three nodes, ${slots} slots, 20 clients spread over all nodes, median of ${rounds} rounds of ${seconds} s.`,
    `BullMQ runs ${jobs} jobs with a concurrency of ${JOB_CONCURRENCY}. Redis uses \`appendfsync always\`.`,
  ],
  cases: ({ slots }) => [...transactionCases(Math.max(2, slots)), BULLMQ],
  async *measure(cases, { options, report, manage }) {
    const cluster = manage(
      await TalusCluster.start({ args: ['--slots', `${options.slots}`], environment: HOME_NODES }),
    );
    const ports = cluster.addresses.map(({ port }) => port);
    yield* measureThroughput(
      report,
      cases.filter((one) => 'operation' in one),
      ports,
      options,
    );
    if (!cases.includes(BULLMQ)) return;
    const redis = await runJobs([manage(await startRedis()).port], options.jobs, PREFIXES[0]);
    for (const prefix of PREFIXES) {
      const talus = await runJobs([cluster.port], options.jobs, prefix);
      report.check(
        `BullMQ with prefix ${prefix}: no errors`,
        talus.errors.length + redis.errors.length === 0,
      );
      for (const phase of ['added', 'processed'] as const) {
        const [{ perSecond, p50Ms, p99Ms }, baseline] = [talus[phase], redis[phase].perSecond];
        const ratio = `${(perSecond / baseline).toFixed(2)}x Redis (${baseline.toFixed(0)})`;
        const name = `BullMQ with prefix ${prefix}, jobs ${phase}`;
        yield [
          name,
          perSecond.toFixed(0),
          ratio,
          p50Ms.toFixed(1),
          p99Ms.toFixed(1),
          talus.errors.length || 'none',
        ];
      }
    }
  },
};
