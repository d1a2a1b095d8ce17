/** Starts operations at a fixed rate through all machines. The key space is fixed, so nothing should grow. */
import { seededRandom } from '../../src/runtime/random.js';
import { waitUntil } from '../../testkit/processes.js';
import { eventually } from '../../testkit/wait.js';
import { ClientErrors } from './client-errors.js';
import { Clients } from './clients.js';
import type { Cluster } from './cluster.js';
import { DATA_TABLES, type DataTable } from './dataset.js';
import { JobEvents } from './job-events.js';
import { JobLedger } from './job-ledger.js';
import type { Machine } from './machine.js';
import { createDatasets, type Datasets } from './schemas.js';
import { checkDocument, createIndex } from './search.js';
import { Tally } from './tally.js';

const SEED = 4711;
const TICK_MS = 50;
const EVENT_POLL_MS = 1000;
/** A machine gets no further operations while it has this many in flight. */
const IN_FLIGHT_MAX = 200;
/** BullMQ takes up to 90 seconds to retry a job whose worker lost its machine. */
const DRAIN_MS_MAX = 180_000;
/** The shares of the operations. The remainder adds jobs. */
export const SHARES: Readonly<Record<DataTable, number>> = { default: 0.6, cache: 0.3, products: 0.06 };

export class Workload {
  readonly clients = new Map<string, Clients>();
  readonly datasets: Datasets;
  readonly errors: ClientErrors;
  readonly jobs: JobLedger;
  readonly wrongReads: Tally;
  readonly wrongSearches: Tally;
  searches = 0;
  scheduled = 0;
  completed = 0;
  private readonly events: JobEvents;
  private readonly random = seededRandom(SEED);
  private timers: readonly NodeJS.Timeout[] = [];

  constructor(
    private readonly cluster: Cluster,
    log: (text: string) => void,
  ) {
    const tally = (): Tally => new Tally((text) => log(`PROBLEM ${text}`));
    this.datasets = createDatasets(cluster.options);
    this.errors = new ClientErrors(tally());
    this.jobs = new JobLedger(tally());
    this.events = new JobEvents(this.jobs);
    this.wrongReads = tally();
    this.wrongSearches = tally();
  }

  async connect(machine: Machine): Promise<void> {
    const clients = new Clients(this.cluster, machine, this.jobs, this.errors);
    await eventually(`clients connect to ${machine.name}`, () => clients.isConnected);
    this.clients.set(machine.name, clients);
  }

  async disconnect({ name }: Machine): Promise<void> {
    const clients = this.clients.get(name)!;
    this.clients.delete(name);
    await clients.close();
  }

  /** Writes every key once. */
  async fill(): Promise<void> {
    const { redis } = this.pickClients()!;
    await createIndex(redis.products);
    for (const table of DATA_TABLES)
      await this.datasets[table].forEachKey((key) => this.datasets[table].write(redis[table], key));
  }

  start(): void {
    const startMs = performance.now();
    const tick = (): void => {
      const due = ((performance.now() - startMs) / 1000) * this.cluster.options.rate;
      for (; this.scheduled < due; this.scheduled++) this.startOperation();
    };
    const poll = (): void => {
      const clients = this.pickClients();
      clients?.track('event reader', this.events.poll(clients.redis.jobs));
    };
    this.timers = [setInterval(tick, TICK_MS), setInterval(poll, EVENT_POLL_MS)];
  }

  /** Stops the load, lets the workers empty the queue, and closes all clients. */
  async finish(): Promise<void> {
    for (const timer of this.timers) clearInterval(timer);
    for (const clients of this.clients.values()) await clients.waitForReplies();
    const { redis, queue } = this.pickClients()!;
    const isDrained = async (): Promise<boolean> => {
      const remaining = await queue.getJobCountByTypes('waiting', 'active');
      await this.events.poll(redis.jobs);
      return remaining === 0;
    };
    await waitUntil(isDrained, DRAIN_MS_MAX, EVENT_POLL_MS);
    for (const { machine } of [...this.clients.values()]) await this.disconnect(machine);
  }

  private pickClients(): Clients | undefined {
    const usable = [...this.clients.values()].filter(
      (one) => one.isConnected && one.inFlight.size < IN_FLIGHT_MAX,
    );
    return usable[Math.floor(this.random.float() * usable.length)];
  }

  private startOperation(): void {
    const clients = this.pickClients();
    if (clients === undefined) return;
    let draw = this.random.float();
    const table = DATA_TABLES.find((name) => {
      draw -= SHARES[name];
      return draw < 0;
    });
    const operation = table === undefined ? clients.addJob() : this.update(clients, table);
    clients.track(
      `${table ?? 'jobs'} operation`,
      operation.then(() => this.completed++),
    );
  }

  /** Reads a key before it writes the key, so that a new write never hides the loss of an earlier one. */
  private update({ redis }: Clients, table: DataTable): Promise<void> {
    const [dataset, client] = [this.datasets[table], redis[table]];
    return dataset.withKey(this.random.below(dataset.ledger.keys), async (key) => {
      const search = async (value: string | null): Promise<void> => {
        if (table !== 'products') return;
        await checkDocument(client, key, value, this.wrongSearches);
        this.searches++;
      };
      await search(await dataset.read(client, key, this.wrongReads));
      await search(await dataset.write(client, key));
    });
  }
}
