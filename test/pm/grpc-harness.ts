/**
 * A test harness with a PM on real ports, backed by a simulated or a supplied store. Its nodes are only
 * placement clients: they follow PM's instructions and report as a real node would.
 */
import type { TestContext } from 'node:test';
import { desiredMembers, desiredNodeIds } from '../../src/cluster/group-members.js';
import type {
  GroupInfo,
  GroupMember,
  NodeReport,
  ReplicaReport,
  Topology,
  TransferOrder,
} from '../../src/cluster/topology.js';
import { type PmConfig, pmConfigSchema } from '../../src/pm/config.js';
import { type Pm, startPmServer } from '../../src/pm/server.js';
import type { MetadataStore } from '../../src/pm/store.js';
import { AdminClient } from '../../src/rpc/admin/admin-client.js';
import { GrpcPlacementClient } from '../../src/rpc/placement/placement-client.js';
import { loadSecurity } from '../../src/rpc/security/credentials.js';
import type { Timer } from '../../src/runtime/env.js';
import { realEnv } from '../../testkit/real-env.js';
import { SimMetadata } from '../sim/sim-metadata-store.js';
import { address, registrationKey } from './pm-harness.js';

export interface RunningPm extends Pm {
  readonly address: string;
  readonly admin: AdminClient;
}

export async function startTestPm(
  context: TestContext,
  settings: Partial<PmConfig> = {},
  store: MetadataStore = new SimMetadata(realEnv).connect(realEnv),
): Promise<RunningPm> {
  const config = { ...pmConfigSchema.parse({ port: 0, defaultTableSlots: 16 }), ...settings };
  const security = loadSecurity({ clusterToken: config.clusterToken });
  const pm = await startPmServer(config, { store, env: realEnv, security });
  const at = `127.0.0.1:${pm.port}`;
  const admin = new AdminClient({ addresses: [at], security, env: realEnv });
  let closed = false;
  const close = async (): Promise<void> => {
    if (closed) return;
    closed = true;
    admin.close();
    await pm.close();
  };
  context.after(close);
  return { ...pm, close, address: at, admin };
}

export interface TestNodeOptions {
  readonly name: string;
  readonly pms: readonly string[];
  readonly clusterToken?: string;
  readonly port?: number;
}

export class TestNode {
  readonly events: string[] = [];
  topology: Topology | undefined;
  appliesMembershipChanges = true;
  identity: { readonly clusterId: string; readonly nodeId: number } | undefined;
  private timer: Timer | undefined;
  readonly client: GrpcPlacementClient;
  private readonly leaders = new Map<number, number>();
  private readonly terms = new Map<number, number>();

  constructor(context: TestContext, options: TestNodeOptions, peers: TestNode[] = []) {
    this.client = new GrpcPlacementClient({
      addresses: options.pms,
      security: loadSecurity({ clusterToken: options.clusterToken }),
      env: realEnv,
      registrationKey: registrationKey(options.name),
      address: address(options.name, options.port ?? 7000),
    });
    this.client.start({
      onRegistered: async (identity) => {
        this.identity = identity;
      },
      onTopology: (topology) => this.applyTopology(topology),
      onTransfers: (orders) => this.applyTransfers(orders, peers),
      onUp: () => void this.events.push('up'),
      onDown: () => void this.events.push('down'),
    });
    this.reportLater();
    context.after(() => this.close());
  }

  close(): Promise<void> {
    this.timer?.cancel();
    return this.client.close();
  }

  /** Reports once per second, because PM considers a silent node dead. */
  private reportLater(): void {
    this.timer = realEnv.after(1000, () => {
      this.reportLater();
      this.report();
    });
  }

  /**
   * Adopts a topology. Each group is led by its first initial voter until leadership is transferred or that
   * node is no longer a desired member.
   */
  private applyTopology(topology: Topology): void {
    // Like a real node, ignore a topology that is not newer than the current one.
    if (topology.epoch <= (this.topology?.epoch ?? 0)) return this.report();
    this.topology = topology;
    for (const group of topology.tables.flatMap((table) => table.groups)) {
      const leader = this.leaders.get(group.groupId) ?? group.birthNodeIds[0]!;
      const next = this.mayLead(group, leader) ? leader : desiredNodeIds(group)[0]!;
      if (next !== this.leaders.get(group.groupId)) this.setLeader(group.groupId, next);
    }
    this.report();
  }

  private applyTransfers(orders: readonly TransferOrder[], peers: readonly TestNode[]): void {
    for (const node of new Set([this, ...peers])) {
      for (const order of orders) node.applyTransfer(order);
      node.report();
    }
  }

  /** Applies a leadership transfer, unless its target has meanwhile been removed from the desired members. */
  private applyTransfer({ groupId, toNodeId }: TransferOrder): void {
    const groups = this.topology?.tables.flatMap((table) => table.groups) ?? [];
    const group = groups.find((candidate) => candidate.groupId === groupId);
    if (group === undefined || this.mayLead(group, toNodeId)) this.setLeader(groupId, toNodeId);
  }

  private mayLead(group: GroupInfo, nodeId: number): boolean {
    return !this.appliesMembershipChanges || desiredNodeIds(group).includes(nodeId);
  }

  /**
   * Returns the initial voters until the test allows membership changes, and the desired members after that.
   */
  private votersOf(group: GroupInfo): readonly GroupMember[] {
    const { groupId, birthNodeIds } = group;
    return desiredMembers(this.appliesMembershipChanges ? group : { groupId, birthNodeIds });
  }

  private setLeader(groupId: number, nodeId: number): void {
    this.leaders.set(groupId, nodeId);
    this.terms.set(groupId, (this.terms.get(groupId) ?? 0) + 1);
  }

  private report(): void {
    if (this.topology) this.client.report(this.currentReport(this.topology, this.identity!.nodeId));
  }

  private currentReport(topology: Topology, nodeId: number): NodeReport {
    const groups = topology.tables.flatMap((table) => table.groups);
    const ownGroups = groups.filter((group) => desiredNodeIds(group).includes(nodeId));
    const replicas = ownGroups.map((group): ReplicaReport => {
      const { groupId } = group;
      const leaderNodeId = this.leaders.get(groupId) ?? 0;
      const role = leaderNodeId === nodeId ? 'leader' : 'follower';
      const term = this.terms.get(groupId) ?? 0;
      const configuration = { voters: this.votersOf(group), learners: [], joint: false };
      return {
        ...{ groupId, role, leaderNodeId, term, lastIndex: 7, commitIndex: 6, appliedIndex: 5, keys: 2 },
        ...(role === 'leader' && { configuration }),
      };
    });
    return { nodeId, epoch: topology.epoch, pid: 4000 + nodeId, replicas };
  }
}

export function startTestNodes(
  context: TestContext,
  names: readonly string[],
  options: Omit<TestNodeOptions, 'name'>,
): readonly TestNode[] {
  const nodes: TestNode[] = [];
  for (const name of names) nodes.push(new TestNode(context, { ...options, name }, nodes));
  return nodes;
}
