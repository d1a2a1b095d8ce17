/**
 * The cluster as clients of the Sentinel port see it. The port may have no password, so it reveals only the
 * configured master names. A name stands for the table of that name or, if there is none, for the default table.
 */
import { createHash, timingSafeEqual } from 'node:crypto';
import type {
  MasterView,
  QuorumStatus,
  SentinelNodeView,
  SentinelView,
} from '../../../commands/server/session.js';
import type { Env } from '../../../runtime/env.js';
import type { NodeConfig } from '../../config/config.js';
import { Subscriptions } from '../../pubsub/subscriptions.js';
import type { TopologyView } from '../../topology/topology-view.js';
import { clusterNodeName } from '../redis-cluster/cluster-view.js';
import type { Audience } from './failover-announcer.js';
import type { MasterLocator } from './master-locator.js';

export interface SentinelPortNode {
  readonly nodeId: number;
  readonly sentinel: MasterLocator;
  topology(): TopologyView;
}

export class SentinelPort implements SentinelView, Audience {
  /** Separate from the subscriptions on the data ports, so that only failover events are delivered here. */
  readonly subscriptions: Subscriptions;

  constructor(
    env: Pick<Env, 'monotonicMs'>,
    private readonly settings: Pick<NodeConfig, 'sentinelMasterNames' | 'sentinelPassword'>,
    /** Returns undefined while the node is loading its data. */
    private readonly node: () => SentinelPortNode | undefined,
  ) {
    this.subscriptions = new Subscriptions(env);
  }

  get isLoading(): boolean {
    return this.node() === undefined;
  }

  get runId(): string {
    const node = this.node();
    return clusterNodeName(node?.topology().topology.clusterId ?? '', node?.nodeId ?? 0);
  }

  get hasPassword(): boolean {
    return this.settings.sentinelPassword !== undefined;
  }

  /** Without a configured password, any is accepted: some clients send their data password to sentinels too. */
  acceptsPassword(password: Buffer): boolean {
    const { sentinelPassword } = this.settings;
    return sentinelPassword === undefined || timingSafeEqual(sha256(password), sha256(sentinelPassword));
  }

  masterNames(): readonly string[] {
    return this.settings.sentinelMasterNames;
  }

  namesOf(table: string): readonly string[] {
    return this.masterNames().filter((name) => this.tableOf(name) === table);
  }

  async findMaster(name: string): Promise<MasterView | undefined> {
    return this.node()?.sentinel.findMaster(this.tableOf(name));
  }

  checkQuorum(name: string): QuorumStatus | undefined {
    return this.node()?.sentinel.checkQuorum(this.tableOf(name));
  }

  otherNodes(): readonly SentinelNodeView[] {
    const { runId } = this;
    return this.listeners('sentinelPort').filter((node) => node.runId !== runId);
  }

  /** The master's own node is listed only as a last resort, because some clients fail without a replica. */
  replicasOf(master: SentinelNodeView): readonly SentinelNodeView[] {
    const available = this.listeners('replicaPort').filter(({ isAvailable }) => isAvailable);
    const others = available.filter(({ runId }) => runId !== master.runId);
    return others.length > 0 ? others : available;
  }

  private tableOf(name: string): string {
    return this.node()?.sentinel.masterNames().includes(name) ? name : 'default';
  }

  /** Returns the nodes that have a port of this kind, with that port. */
  private listeners(kind: 'sentinelPort' | 'replicaPort'): readonly SentinelNodeView[] {
    const node = this.node();
    if (node === undefined) return [];
    return node.topology().topology.nodes.flatMap((info) => {
      const port = info[kind];
      return port === undefined ? [] : [{ ...node.sentinel.describe(info), port }];
    });
  }
}

function sha256(data: string | Buffer): Buffer {
  return createHash('sha256').update(data).digest();
}
