/** Compares all data of an idle cluster, live or restored, with what clients were told. */
import { Queue } from 'bullmq';
import { Redis } from 'ioredis';
import { waitUntil } from '../../testkit/processes.js';
import type { Report } from '../report.js';
import { QUEUE } from './clients.js';
import type { Cluster } from './cluster.js';
import { DATA_TABLES, type Dataset } from './dataset.js';
import { jobNumber } from './job-ledger.js';
import type { Machine } from './machine.js';
import { MIB } from './options.js';
import { checkIndex, fieldOf, INDEX } from './search.js';
import { Tally } from './tally.js';
import type { Workload } from './workload.js';

/** The cache's size as a share of its limit. The limit is not exact, and some keys expire. */
const CACHE_SHARE = { min: 0.6, max: 1.1 };
const INDEX_MS_MAX = 60_000;

export class Comparison {
  constructor(
    private readonly label: string,
    private readonly cluster: Cluster,
    private readonly machine: Machine,
    private readonly report: Report,
  ) {}

  /** Returns the completed jobs that the queue retains. If `expectedJobs` is given, they must be the same. */
  async run(load: Workload, expectedJobs?: readonly string[]): Promise<readonly string[]> {
    for (const table of DATA_TABLES) {
      const client = new Redis(this.cluster.connection(this.machine, table));
      await this.compareTable(client, load.datasets[table]).finally(() => client.disconnect());
    }
    const queue = new Queue(QUEUE, { connection: this.cluster.connection(this.machine, 'jobs') });
    const jobs = await queue.getCompleted();
    const others = await queue.getJobCountByTypes('waiting', 'active', 'delayed', 'failed');
    await queue.close();
    const ids = jobs
      .filter((job) => job?.data.job === jobNumber(job?.id ?? '') && load.jobs.has(job.data.job, 'event'))
      .map(({ id }) => id!);
    this.check(
      `the queue retains ${jobs.length} completed jobs, ${ids.length} of them as expected, and ${others} other jobs`,
      ids.length > 0 && ids.length === jobs.length && others === 0 && `${ids}` === `${expectedJobs ?? ids}`,
    );
    return ids;
  }

  private async compareTable(client: Redis, dataset: Dataset): Promise<void> {
    const { table, mayEvict } = dataset.schema;
    const wrong = new Tally();
    const documents = new Map<number, string>();
    let [keys, bytes] = [0, 0];
    await dataset.forEachKey(async (key) => {
      const value = await dataset.read(client, key, wrong);
      if (value === null) return;
      keys++;
      bytes += value.length;
      if (table === 'products') documents.set(key, value);
    });
    const size = await client.dbsize();
    if (!mayEvict && size !== keys) wrong.add(`DBSIZE is ${size}`);
    this.check(`table ${table} has ${keys} keys; differences: ${wrong}`, keys > 0 && wrong.count === 0);
    const { poolBytes, dataBytes, cacheBytes } = this.cluster.options;
    if (table === 'default')
      this.check(
        `its ${(bytes / MIB).toFixed(0)} MiB are ${(bytes / poolBytes).toFixed(1)} times the pool`,
        bytes >= dataBytes,
      );
    const share = bytes / cacheBytes;
    if (table === 'cache')
      this.check(
        `the cache is at ${(100 * share).toFixed(0)} % of its limit`,
        share >= CACHE_SHARE.min && share <= CACHE_SHARE.max,
      );
    if (table === 'products') await this.compareIndex(client, documents);
  }

  private async compareIndex(client: Redis, documents: ReadonlyMap<number, string>): Promise<void> {
    const wrong = new Tally();
    const isCurrent = async (): Promise<boolean> => {
      const info = await client.call('FT.INFO', INDEX);
      return ['indexing', 'legacy_slots'].every((name) => Number(fieldOf(info, name)) === 0);
    };
    if (!(await waitUntil(isCurrent, INDEX_MS_MAX))) wrong.add('the index is still being rebuilt');
    const matches = await checkIndex(client, documents, wrong);
    this.check(
      `${matches} search results were compared; wrong queries: ${wrong}`,
      matches > 0 && wrong.count === 0,
    );
  }

  private check(what: string, hasPassed: boolean): void {
    this.report.check(`${this.label}: ${what}`, hasPassed);
  }
}
