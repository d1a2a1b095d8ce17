/**
 * Test fixture: three simulated nodes with the built-in PM, a firewall between them, and access to their
 * health signals.
 */
import type { Registry } from 'prom-client';
import { nodeMetrics } from '../../src/node/admin/metrics.js';
import { nodeConfigSchema, toNodeSettings } from '../../src/node/config/config.js';
import type { Node } from '../../src/node/node.js';
import { ActivityHistory } from '../../src/pm/dashboard/history.js';
import { buildOverview } from '../../src/pm/dashboard/overview.js';
import { LeaderSearch } from '../../src/pm/health/leader-search.js';
import type { Manager } from '../../src/pm/manager.js';
import { createHealth } from '../../src/pm/services/health.js';
import { clusterView } from '../../src/pm/services/views.js';
import type { Reply } from '../../src/resp/reply.js';
import type { StreamKind } from '../../src/rpc/transport/transport.js';
import { type Block, canConnect, type Metrics, NODE_IDS, type Signals } from '../cluster/network-faults.js';
import { metadataGroup } from './built-in-pm-cluster.js';
import { FAULT_FREE_SCENARIO } from './crash-script.js';
import type { Scenario } from './scenario.js';
import { SimCluster } from './sim-cluster.js';
import { encodeCommand } from './workload.js';

const METRICS = /^talus_(pm_|ready|peers_|manager_ports_|replication_|placement_up|slots_)/;
/** Keys in each of the table's slots. */
const KEYS = ['a', 'b', 'c'];

export class FirewalledCluster {
  readonly sim: SimCluster;
  /** Whether a message is silently lost, although its connection stays open. */
  isLost: (to: number, stream: StreamKind) => boolean = () => false;
  private blocks: readonly Block[] = [];
  private readonly registries = new Map<object, Registry>();

  private constructor(scenario: Partial<Scenario>) {
    const network = { ...FAULT_FREE_SCENARIO.network, reconnectUsMax: 1_000_000, keepaliveUsMax: 6_000_000 };
    const node = toNodeSettings(nodeConfigSchema.parse({ quiesceAfterMs: 1000 }));
    const shape = { slots: KEYS.length, balanceLeaders: true, isCarried: true, node, network };
    this.sim = new SimCluster({ seed: 1, scenario: { ...FAULT_FREE_SCENARIO, ...shape, ...scenario } });
  }

  static async start(scenario: Partial<Scenario> = {}): Promise<FirewalledCluster> {
    const cluster = new FirewalledCluster(scenario);
    const { sim } = cluster;
    await sim.start();
    const isHealthy = (): boolean =>
      sim.replicasOf(metadataGroup(sim)).length === 3 &&
      sim.hasConverged() &&
      sim.placement.pm?.manager.risks().length === 0;
    await sim.wait('all replicas', 60_000, isHealthy);
    cluster.installFirewall();
    return cluster;
  }

  get manager(): Manager {
    return this.sim.placement.pm!.manager;
  }

  node(nodeId: number): Node {
    return this.sim.machines.find((machine) => machine.nodeId === nodeId)!.node!;
  }

  stop(): void {
    for (const { proc } of this.sim.machines) proc?.kill();
  }

  /** Replaces the firewall's rules. */
  block(blocks: readonly Block[]): void {
    const { network } = this.sim;
    this.blocks = blocks;
    network.healAll();
    for (const { port, from, to } of blocks) {
      if (port === 'peer') network.reset(from, to);
      if (port === 'packets') network.partition(from, to);
    }
  }

  pass(ms: number): Promise<unknown> {
    return this.sim.scheduler.runUntil(this.sim.scheduler.nowUs + ms * 1000);
  }

  /** Writes to every slot through a node. Resolves with whether all writes were acknowledged. */
  async write(nodeId: number, value = 'v'): Promise<boolean> {
    const { number } = this.sim.machines.find((machine) => machine.nodeId === nodeId)!;
    const replies: Reply[] = [];
    const client = this.sim.connect(number, {
      reply: (reply) => void replies.push(reply),
      closed: () => {},
    })!;
    for (const [at, key] of KEYS.entries()) {
      client.send(encodeCommand(['APPEND', key, value]));
      await this.sim.wait('the reply', 30_000, () => replies.length > at);
    }
    client.abort();
    return replies.every((reply) => reply.kind === 'integer');
  }

  async signals(): Promise<Signals> {
    const nodes = new Map<number, { isReady: boolean; metrics: Metrics }>();
    for (const nodeId of NODE_IDS) {
      const node = this.node(nodeId);
      const metrics = await this.scrape(node, () => nodeMetrics(node, {} as never));
      nodes.set(nodeId, { isReady: node.readiness.reasons().length === 0, metrics });
    }
    const pm = this.sim.builtInPm!.pm;
    if (pm === undefined) return { nodes, manager: undefined };
    const { manager, leadership, proc, machine } = pm;
    const now = { monotonicMs: proc.monotonicMs(), wallMs: proc.wallMs() };
    return {
      nodes,
      manager: {
        nodeId: machine.nodeId,
        status: {
          ...clusterView(manager.state(), manager.nodeRegistry, manager.risks(), KEYS.length),
          pmVersion: '',
          settling: false,
          leaderAddress: '',
        },
        dashboard: buildOverview(manager, new ActivityHistory(), now, Number.POSITIVE_INFINITY),
        metrics: await this.scrape(manager, () => createHealth(manager, leadership).metrics),
      },
    };
  }

  private async scrape(owner: object, create: () => Registry): Promise<Metrics> {
    const registry = this.registries.get(owner) ?? create();
    this.registries.set(owner, registry);
    const values = new Map<string, number>();
    for (const { name } of registry.getMetricsAsArray()) {
      // A metric with labels may have no samples.
      const [sample] = METRICS.test(name) ? (await registry.getSingleMetric(name)!.get()).values : [];
      if (sample !== undefined) values.set(name, sample.value);
    }
    return values;
  }

  /** The simulated network has no ports, so the rules are applied where connections are opened. */
  private installFirewall(): void {
    const { network, placement, machines } = this.sim;
    const nodeIdOf = (host: string): number =>
      machines.find(({ number }) => host === `node-${number}`)!.nodeId;
    const dial = network.dial.bind(network);
    network.dial = (dialer, to, attempt) =>
      canConnect(this.blocks, 'peer', dialer.nodeId, to)
        ? dial(dialer, to, attempt)
        : dialer.dialAgain(to, attempt);
    placement.isPartitioned = (nodeId, { address }) =>
      !canConnect(this.blocks, 'manager', nodeId, nodeIdOf(address.split(':')[0]!));
    const managers = this.sim.builtInPm!.liveManagers();
    for (const { proc, leadership, manager, machine } of managers) {
      const queryLeader = async (address: string) => {
        const target = managers.find((one) => one.address === address)!;
        if (!canConnect(this.blocks, 'manager', machine.nodeId, target.machine.nodeId))
          throw new Error('blocked');
        return {
          clusterId: target.manager.state().cluster.clusterId,
          leaderAddress: target.leadership.leadingAddress ?? '',
        };
      };
      new LeaderSearch({ env: proc, leadership, catalog: manager.catalog, queryLeader });
    }
    for (const { node, nodeId } of machines) {
      node!.runtime.canConnect = async (host) => canConnect(this.blocks, 'manager', nodeId, nodeIdOf(host));
      const transport = node!['peers']['transport']!;
      const send = transport.send.bind(transport);
      transport.send = (to, stream, message) => this.isLost(to, stream) || send(to, stream, message);
    }
  }
}
