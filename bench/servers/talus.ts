/**
 * A cluster started with `talus start`. The system `talus` uses its default table, and `talus-async` uses a
 * second table in async mode.
 */
import { hashRangeOfSlot } from '../../src/slot/model/hash-slot.js';
import { TALUS } from '../../testkit/admin.js';
import { run } from '../../testkit/child.js';
import { leadersBySlot, settledLeaders } from '../../testkit/leaders.js';
import { waitUntil } from '../../testkit/processes.js';
import { type ClusterOptions, HOME_NODES, TalusCluster } from '../../testkit/talus-cluster.js';
import type { Target } from '../load/plan.js';
import { type Servers, type System, Unavailable, type Via } from './system.js';

export interface TalusOptions extends ClusterOptions {
  readonly slots: number;
  /**
   * With `one`, node 1 leads all of its slots. With `home`, PM chooses the node that leads them all. With
   * `spread`, leaders are balanced across the nodes.
   */
  readonly leaders: 'one' | 'home' | 'spread';
}

const ASYNC_TABLE = 'bench-async';
const LEADERS_MS_MAX = 120_000;

export class TalusServers implements Servers {
  private started: TalusCluster | undefined;

  constructor(private readonly options: TalusOptions) {}

  get cluster(): TalusCluster {
    if (this.started === undefined) throw new Error('talus is not started');
    return this.started;
  }

  async system(name: string): Promise<System | undefined> {
    if (name !== 'talus' && name !== 'talus-async') return undefined;
    if (this.started === undefined) await this.start();
    const setupCommands = name === 'talus-async' ? await this.asyncTable() : undefined;
    const guarantee =
      name === 'talus'
        ? 'on disk on a majority; linearizable'
        : 'applied by the leader; on its disk within a second, then on a majority';
    return {
      name,
      guarantee,
      protocol: 'resp',
      wait: false,
      ...(setupCommands === undefined ? {} : { setupCommands }),
      targets: (via) => this.targets(via),
      pids: () => this.cluster.names.map((process) => this.cluster.pidOf(process)),
    };
  }

  async stop(): Promise<void> {
    await this.started?.stop();
  }

  private async start(): Promise<void> {
    const { slots, leaders, args = [], ...rest } = this.options;
    const words = ['--slots', `${slots}`, ...(leaders === 'one' ? ['--leader', 'node-1'] : []), ...args];
    const environment = { ...(leaders === 'home' && HOME_NODES), ...rest.environment };
    this.started = await TalusCluster.prepare({ ...rest, args: words, environment });
    await this.launch(this.started);
    await this.waitForLeaders();
  }

  protected launch(cluster: TalusCluster): Promise<void> {
    return cluster.launch();
  }

  /** Waits until leadership is stable, so that transfers do not affect the measurement. */
  private async waitForLeaders(): Promise<void> {
    const { leaders, slots } = this.options;
    if (leaders === 'spread') {
      await settledLeaders(this.cluster.addresses[0]!, slots);
      return;
    }
    const hasLeaders = async (): Promise<boolean> =>
      leaders === 'one'
        ? (await this.cluster.metric(1, 'talus_slots_led')) === slots
        : (await this.cluster.metrics('talus_slots_led')).includes(slots);
    if (!(await waitUntil(hasLeaders, LEADERS_MS_MAX, 200)))
      throw new Error(`the leaders of the ${slots} slots are still apart after ${LEADERS_MS_MAX} ms`);
  }

  private async targets(via: Via): Promise<readonly Target[]> {
    const { addresses, clusterAddresses } = this.cluster;
    if (via === 'one') return addresses.slice(0, 1);
    if (via === 'other') return addresses.slice(1, 2);
    if (via === 'all') return addresses;
    if (via === 'leader') {
      const led = await this.cluster.metrics('talus_slots_led');
      return [addresses[led.indexOf(Math.max(...led))]!];
    }
    const leaders = await leadersBySlot(addresses[0]!, this.options.slots);
    return addresses
      .map(({ host, port }, at) => ({
        host,
        port: port + 100,
        hashes: leaders.flatMap((leader, slot) => {
          const { first, last } = hashRangeOfSlot(slot, this.options.slots);
          return leader === clusterAddresses[at] ? [[first, last] as const] : [];
        }),
      }))
      .filter(({ hashes }) => hashes.length > 0);
  }

  private async asyncTable(): Promise<readonly (readonly string[])[]> {
    const words = ['table', 'create', ASYNC_TABLE, '--mode', 'async', '--slots', `${this.options.slots}`];
    const outcome = await run(process.execPath, [TALUS, ...words, '--pm', this.cluster.pmAddress]);
    if (outcome.code !== 0) throw new Unavailable(outcome.stderr.trim().replace(/^talus: /, ''));
    return [['SELECT', ASYNC_TABLE]];
  }
}
