/**
 * The dependencies of a client session on its node. The node implements them, and so does
 * `StartupSessionDeps` while the node is loading its data.
 */

import type { NodeView, SentinelView } from '../../commands/server/session.js';
import type { SearchService } from '../../search/service.js';
import type { Port } from '../config/port.js';
import type { SizeLimits } from '../limits/size-limits.js';
import type { PubSub } from '../pubsub/pubsub.js';
import type { LeaderCache } from '../routing/leader-cache.js';
import type { Router } from '../routing/router.js';
import type { CommandCosts } from '../stats/command-costs.js';
import type { CommandStats } from '../stats/command-stats.js';
import type { LatencySpikes } from '../stats/latency-spikes.js';
import type { LiveSettings } from '../stats/live-settings.js';
import type { TopologyView } from '../topology/topology-view.js';
import type { LongScripts } from '../txn/long-scripts.js';
import type { Transactions } from '../txn/transactions.js';
import type { PasswordVerifier } from './auth/password-verifier.js';
import type { Users } from './auth/users.js';
import type { ClientRegistry } from './client-registry.js';
import type { DatabaseCreator } from './database-creator.js';
import type { ScriptManager } from './script-manager.js';

export type { Port };

export interface SessionDeps {
  readonly router: Router;
  readonly leaders: LeaderCache;
  readonly passwordVerifier: PasswordVerifier;
  readonly scripts: ScriptManager;
  readonly databases: Pick<DatabaseCreator, 'count' | 'open'>;
  readonly pubsub: PubSub;
  readonly sentinel: SentinelView;
  readonly users: Users;
  /** Absent while the node is loading its data. */
  readonly sizeLimits?: Pick<SizeLimits, 'change' | 'usedBytes'> | undefined;
  /** Absent while the node is loading its data. */
  readonly search?: SearchService | undefined;
  /** Absent while the node is loading its data. */
  readonly longScripts?: Pick<LongScripts, 'kill'> | undefined;
  /** Absent while the node is loading its data. */
  readonly distTxns?: Pick<Transactions, 'listKeys'> | undefined;
  readonly view: NodeServices;
  readonly nodeId: number;
  /**
   * Identifies this run of the node's process. It is part of every session name, which makes those names
   * unique across restarts.
   */
  readonly incarnation: string;
  /** True while the node is loading its data. Only commands that need no data run during that time. */
  readonly isLoading?: boolean;
  /** Resolves when the node has loaded its data. Undefined once it has. */
  readonly loading?: Promise<void> | undefined;
  /**
   * Returns this node's current view of the cluster metadata: nodes, tables, their slots (shards), and users.
   */
  topology(): TopologyView;
  /** Returns the ids of the nodes that have a replica of the Raft group. */
  members(groupId: number): readonly number[];
  isReachable(nodeId: number): boolean;
  wallMs(): number;
  monotonicMs(): number;
}

// The node's statistics, settings and client registry, as sessions use them.

export interface NodeServices extends NodeView {
  readonly commandStats: CommandStats;
  readonly costs: CommandCosts;
  readonly clients: ClientRegistry;
  readonly settings: LiveSettings;
  readonly spikes: LatencySpikes;
  /** The directory for temporary files. It may be the only directory that the process can write to. */
  readonly dataDir: string;
}
