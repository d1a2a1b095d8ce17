/**
 * PMs in a world of virtual time and one simulated store: manager and leadership as in a process, without ports.
 */

import { FIRST_LEVEL } from '../../src/cluster/features.js';
import { desiredMembers, desiredNodeIds } from '../../src/cluster/group-members.js';
import type {
  GroupInfo,
  GroupMember,
  NodeReport,
  ReplicaReport,
  Topology,
  TransferOrder,
} from '../../src/cluster/topology.js';
import { Leadership } from '../../src/pm/leadership.js';
import { Manager, type ManagerOptions } from '../../src/pm/manager.js';
import type { NodeSession } from '../../src/pm/nodes/registry.js';
import type { AutoSplitLimits } from '../../src/pm/slots/auto-split.js';
import { SimMetadata, type SimMetadataStore } from '../sim/sim-metadata-store.js';
import { VirtualClock } from './virtual-env.js';

export interface WorldPm {
  readonly manager: Manager;
  readonly leadership: Leadership;
  readonly store: SimMetadataStore;
  /** Nothing of it runs any more; its lease runs out. */
  crash(): void;
}

interface MoreOfNode {
  /** Its key, by default. */
  readonly name?: string;
  readonly machine?: string;
  readonly managerPort?: number;
  /** Of the first release, by default. */
  readonly featureLevel?: number;
}

/** Another store than the world's. */
export interface OtherHome extends Pick<ManagerOptions, 'initialState'> {
  readonly metadata: SimMetadata;
}

export class World {
  readonly clock = new VirtualClock();
  readonly metadata = new SimMetadata(this.clock.env(1).env);
  /** Of the PMs that are started from here on. */
  replaceAfterMs = 0;
  growth: AutoSplitLimits | undefined;
  private seeds = 2;

  /** Starts a PM, and lets it be elected. */
  async pm(...settings: Parameters<World['start']>): Promise<WorldPm> {
    const pm = this.start(...settings);
    await this.clock.pass(100);
    return pm;
  }

  start(
    address = 'pm-1:9300',
    bootstrapNodes = 3,
    preferredLeader?: string,
    password?: string,
    { metadata, initialState }: OtherHome = { metadata: this.metadata },
  ): WorldPm {
    const { env, crash } = this.clock.env(this.seeds++);
    const store = metadata.connect(env);
    const joined: { leadership?: Leadership } = {};
    const manager = new Manager({
      store,
      env,
      fence: () => joined.leadership?.fence(),
      hashPassword: async (password) => `hashed:${password}`,
      verifyPassword: async (password, hash) => hash === `hashed:${password}`,
      bootstrapNodes,
      defaultTable: { slots: 16, replicas: 3, ...(password && { password }) },
      balanceLeaders: true,
      replaceAfterMs: this.replaceAfterMs,
      ...(this.growth && { autoSplitLimits: this.growth }),
      preferredLeader,
      initialState,
    });
    const initialize = (): Promise<void> => manager.initialize();
    const leadership = new Leadership({ store, env, address, initialize, onChange: () => {} });
    joined.leadership = leadership;
    const stop = (): void => {
      crash();
      metadata.disconnect(store);
    };
    return { manager, leadership, store, crash: stop };
  }

  register(
    pm: WorldPm,
    key: string,
    port = 7000,
    { featureLevel = FIRST_LEVEL, ...more }: MoreOfNode = {},
  ): Promise<{ clusterId: string; nodeId: number }> {
    const place = { ...address(key, port), ...more };
    const registration = { registrationKey: registrationKey(key), address: place, featureLevel };
    return this.clock.settle(pm.manager.register(registration));
  }

  /** Registered, with a session open. */
  async node(pm: WorldPm, key: string, port = 7000, more: MoreOfNode = {}): Promise<WorldNode> {
    const { clusterId, nodeId } = await this.register(pm, key, port, more);
    const node = new WorldNode(nodeId);
    pm.manager.openSession(node, clusterId, registrationKey(key));
    return node;
  }
}

export class WorldNode implements NodeSession {
  readonly topologies: Topology[] = [];
  readonly orders: TransferOrder[] = [];
  ended: string | undefined;
  notice = '';

  constructor(readonly nodeId: number) {}

  sendTopology(topology: Topology): void {
    this.topologies.push(topology);
  }

  sendTransfers(orders: readonly TransferOrder[]): void {
    this.orders.push(...orders);
  }

  sendNotice(text: string): void {
    this.notice = text;
  }

  end(reason: string): void {
    this.ended = reason;
  }

  get topology(): Topology {
    return this.topologies.at(-1)!;
  }

  /** A report in which this node is in every group that it is wished in, and leads as `leaderOf` says. */
  reportOf(
    leaderOf: (groupId: number) => number,
    term = 1,
    votersOf: (group: GroupInfo) => readonly GroupMember[] = desiredMembers,
  ): NodeReport {
    const groups = this.topology.tables.flatMap((table) => table.groups);
    const mine = groups.filter((group) => desiredNodeIds(group).includes(this.nodeId));
    const replicas = mine.map((group): ReplicaReport => {
      const { groupId } = group;
      const leaderNodeId = leaderOf(groupId);
      const role = leaderNodeId === this.nodeId ? 'leader' : 'follower';
      const indexes = { lastIndex: 5, commitIndex: 5, appliedIndex: 5 };
      const configuration = { voters: votersOf(group), learners: [], joint: false };
      return {
        ...{ groupId, role, leaderNodeId, term, ...indexes, keys: 0 },
        ...(role === 'leader' && { configuration }),
      };
    });
    return { nodeId: this.nodeId, epoch: this.topology.epoch, pid: 1000 + this.nodeId, replicas };
  }
}

export function registrationKey(key: string): string {
  return key.padEnd(16, '-');
}

export function address(name: string, port: number) {
  const ports = { peerPort: port, respPort: port + 1, clusterPort: port + 2, httpPort: port + 3 };
  return { name, host: '127.0.0.1', ...ports, zone: '' };
}
