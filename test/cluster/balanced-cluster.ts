/** A cluster behind a TCP load balancer, with helpers that drain and restart nodes under load. */
import { SEVERAL_SLOTS, TalusCluster } from '../../testkit/talus-cluster.js';
import { eventually } from '../../testkit/wait.js';
import { Load, type LoadProfile } from './load.js';
import { Balancer } from './load-balancer.js';

const EXIT_MS_MAX = 30_000;

export class BalancedCluster {
  static async start(): Promise<BalancedCluster> {
    const cluster = await TalusCluster.start({
      args: SEVERAL_SLOTS,
      environment: { TALUS_DRAIN_NOTICE_MS: '1000' },
    });
    const balanced = new BalancedCluster(cluster, await Balancer.start(cluster));
    await balanced.untilAllReady();
    return balanced;
  }

  private currentLoad: Load | undefined;

  protected constructor(
    readonly cluster: TalusCluster,
    private readonly balancer: Balancer,
  ) {}

  async stop(): Promise<void> {
    await this.currentLoad?.stop();
    this.balancer.close();
    await this.cluster.stop();
  }

  load(prefix: string, habits: LoadProfile): Load {
    // A test that has failed leaves its load running.
    void this.currentLoad?.stop();
    this.currentLoad = new Load(this.balancer.port, prefix, habits);
    return this.currentLoad;
  }

  async untilAllReady(): Promise<void> {
    const { balancer, cluster } = this;
    await eventually(
      () => `all nodes, not ${balancer.readyPorts}`,
      () => balancer.readyPorts.length === cluster.nodes,
      60_000,
    );
  }

  /** Returns the name of the node that leads the most slots, and so has the most leaderships to transfer. */
  async busiest(): Promise<string> {
    const led = await this.cluster.metrics('talus_slots_led');
    return `node-${1 + led.indexOf(Math.max(...led))}`;
  }

  /**
   * Drains and restarts the busiest node, and resolves when it accepts clients again. `step` is the number of
   * commands to wait for between phases.
   */
  async drainOne(load: Load, step: number): Promise<void> {
    const name = await this.busiest();
    await load.progress(step);
    load.mark();
    await this.cluster.kill(name, 'SIGTERM', EXIT_MS_MAX);
    await load.progress(step);
    this.cluster.startAgain(name);
    await this.untilAllReady();
    await load.progress(step);
  }
}
