/**
 * A test harness that runs PMs in virtual time on a simulated store. Each PM has the same manager and leader
 * election as in a real process, but no ports.
 */

import { FEATURE_LEVEL } from '../../src/cluster/features.js';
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

export interface HarnessPm {
  readonly manager: Manager;
  readonly leadership: Leadership;
  readonly store: SimMetadataStore;
  /** Stops the PM abruptly. Its lease then expires. */
  crash(): void;
}

export interface NodeOptions {
  /** Defaults to the node's key. */
  readonly name?: string;
  readonly machine?: string;
  readonly zone?: string;
  readonly managerPort?: number;
  /** Defaults to the level of the first release. */
  readonly featureLevel?: number;
}

/** Selects a store other than the harness's default. */
export interface StoreOptions extends Pick<ManagerOptions, 'initialState'> {
  readonly metadata: SimMetadata;
}

export class PmHarness {
  readonly clock = new VirtualClock();
  readonly metadata = new SimMetadata(this.clock.env(1).env);
  /** Applies to PMs that are started afterwards. */
  replaceAfterMs = 0;
  spreadLeaders = true;
  autoSplitLimits: AutoSplitLimits | undefined;
  private seeds = 2;

  /** Starts a PM and advances time so that it can be elected. */
  async pm(...settings: Parameters<PmHarness['start']>): Promise<HarnessPm> {
    const pm = this.start(...settings);
    await this.clock.pass(100);
    return pm;
  }

  start(
    address = 'pm-1:9300',
    bootstrapNodes = 3,
    preferredLeader?: string,
    password?: string,
    { metadata, initialState }: StoreOptions = { metadata: this.metadata },
  ): HarnessPm {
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
      spreadLeaders: this.spreadLeaders,
      replaceAfterMs: this.replaceAfterMs,
      ...(this.autoSplitLimits && { autoSplitLimits: this.autoSplitLimits }),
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
    pm: HarnessPm,
    key: string,
    port = 7000,
    { featureLevel = FEATURE_LEVEL, ...options }: NodeOptions = {},
  ): Promise<{ clusterId: string; nodeId: number }> {
    const nodeAddress = { ...address(key, port), ...options };
    const registration = { registrationKey: registrationKey(key), address: nodeAddress, featureLevel };
    return this.clock.settle(pm.manager.register(registration));
  }

  /** Registers a node and opens its session. */
  async node(pm: HarnessPm, key: string, port = 7000, options: NodeOptions = {}): Promise<HarnessNode> {
    const { clusterId, nodeId } = await this.register(pm, key, port, options);
    const node = new HarnessNode(nodeId);
    pm.manager.openSession(node, clusterId, registrationKey(key));
    return node;
  }
}

export class HarnessNode implements NodeSession {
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

  /**
   * Builds a report with a replica for every group in which this node is a desired member. `leaderOf` gives
   * each group's leader.
   */
  reportOf(
    leaderOf: (groupId: number) => number,
    term = 1,
    votersOf: (group: GroupInfo) => readonly GroupMember[] = desiredMembers,
  ): NodeReport {
    const groups = this.topology.tables.flatMap((table) => table.groups);
    const ownGroups = groups.filter((group) => desiredNodeIds(group).includes(this.nodeId));
    const replicas = ownGroups.map((group): ReplicaReport => {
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
