/** Three simulated nodes that carry the placement manager, a firewall between them, and their health signals. */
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
import { metadataGroup } from './calm-world.js';
import { QUIET_WORLD } from './crash-script.js';
import type { Scenario } from './swarm.js';
import { encodeCommand } from './workload.js';
import { World } from './world.js';

const METRICS = /^talus_(pm_|ready|peers_|manager_ports_|replication_|placement_up|slots_)/;
/** Keys in each of the table's slots. */
const KEYS = ['a', 'b', 'c'];

export class FirewalledCluster {
  readonly world: World;
  /** Whether a message is silently lost, although its connection stays open. */
  isLost: (to: number, lane: StreamKind) => boolean = () => false;
  private blocks: readonly Block[] = [];
  private readonly registries = new Map<object, Registry>();

  private constructor(scenario: Partial<Scenario>) {
    const network = { ...QUIET_WORLD.network, reconnectUsMax: 1_000_000, keepaliveUsMax: 6_000_000 };
    const node = toNodeSettings(nodeConfigSchema.parse({ quiesceAfterMs: 1000 }));
    const shape = { slots: KEYS.length, balanceLeaders: true, isCarried: true, node, network };
    this.world = new World({ seed: 1, scenario: { ...QUIET_WORLD, ...shape, ...scenario } });
  }

  static async start(scenario: Partial<Scenario> = {}): Promise<FirewalledCluster> {
    const cluster = new FirewalledCluster(scenario);
    const { world } = cluster;
    await world.start();
    const isHealthy = (): boolean =>
      world.replicasOf(metadataGroup(world)).length === 3 &&
      world.allEqual() &&
      world.placement.pm?.manager.risks().length === 0;
    await world.wait('all replicas', 60_000, isHealthy);
    cluster.installFirewall();
    return cluster;
  }

  get manager(): Manager {
    return this.world.placement.pm!.manager;
  }

  node(nodeId: number): Node {
    return this.world.machines.find((machine) => machine.nodeId === nodeId)!.node!;
  }

  stop(): void {
    for (const { life } of this.world.machines) life?.kill();
  }

  /** Replaces the firewall's rules. */
  block(blocks: readonly Block[]): void {
    const { network } = this.world;
    this.blocks = blocks;
    network.healAll();
    for (const { port, from, to } of blocks) {
      if (port === 'peer') network.reset(from, to);
      if (port === 'packets') network.cut(from, to);
    }
  }

  pass(ms: number): Promise<unknown> {
    return this.world.scheduler.runUntil(this.world.scheduler.nowUs + ms * 1000);
  }

  /** Writes to every slot through a node. Resolves with whether all writes were acknowledged. */
  async write(nodeId: number, value = 'v'): Promise<boolean> {
    const { number } = this.world.machines.find((machine) => machine.nodeId === nodeId)!;
    const replies: Reply[] = [];
    const client = this.world.connect(number, {
      reply: (reply) => void replies.push(reply),
      closed: () => {},
    })!;
    client.send(Buffer.concat(KEYS.map((key) => encodeCommand(['APPEND', key, value]))));
    await this.world.wait('replies', 30_000, () => replies.length === KEYS.length);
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
    const pm = this.world.carried!.pm;
    if (pm === undefined) return { nodes, manager: undefined };
    const { manager, leadership, life, machine } = pm;
    const now = { monotonicMs: life.monotonicMs(), wallMs: life.wallMs() };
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
    for (const { name } of registry.getMetricsAsArray())
      if (METRICS.test(name))
        values.set(name, (await registry.getSingleMetric(name)!.get()).values[0]!.value);
    return values;
  }

  /** The simulated network has no ports, so the rules are applied where connections are opened. */
  private installFirewall(): void {
    const { network, placement, machines } = this.world;
    const nodeIdOf = (host: string): number =>
      machines.find(({ number }) => host === `node-${number}`)!.nodeId;
    const dial = network.dial.bind(network);
    network.dial = (dialer, to, attempt) =>
      canConnect(this.blocks, 'peer', dialer.nodeId, to)
        ? dial(dialer, to, attempt)
        : dialer.dialAgain(to, attempt);
    placement.isCut = (nodeId, { address }) =>
      !canConnect(this.blocks, 'manager', nodeId, nodeIdOf(address.split(':')[0]!));
    const managers = this.world.carried!.living();
    for (const { life, leadership, manager, machine } of managers) {
      const queryLeader = async (address: string) => {
        const asked = managers.find((one) => one.address === address)!;
        if (!canConnect(this.blocks, 'manager', machine.nodeId, asked.machine.nodeId))
          throw new Error('blocked');
        return {
          clusterId: asked.manager.state().cluster.clusterId,
          leaderAddress: asked.leadership.leadingAddress ?? '',
        };
      };
      new LeaderSearch({ env: life, leadership, catalog: manager.catalog, queryLeader });
    }
    for (const { node, nodeId } of machines) {
      node!['runtime'].canConnect = async (host) =>
        canConnect(this.blocks, 'manager', nodeId, nodeIdOf(host));
      const transport = node!['transport']!;
      const send = transport.send.bind(transport);
      transport.send = (to, lane, message) => this.isLost(to, lane) || send(to, lane, message);
    }
  }
}
