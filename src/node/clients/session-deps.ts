/** What a client's session needs of its node. The node implements it, and so does EarlyHost while the data is being opened. */

import type { NodeView } from '../../commands/server/session.js';
import type { Port } from '../config/port.js';
import type { Channels } from '../pubsub/pubsub.js';
import type { Leaders } from '../routing/leader-cache.js';
import type { Router } from '../routing/router.js';
import type { CommandCosts } from '../stats/command-costs.js';
import type { CommandStats } from '../stats/command-stats.js';
import type { LatencySpikes } from '../stats/latency-spikes.js';
import type { LiveSettings } from '../stats/live-settings.js';
import type { TopologyView } from '../topology/topology-view.js';
import type { Access } from './auth/password-verifier.js';
import type { Users } from './auth/users.js';
import type { Clients } from './client-registry.js';
import type { NewDatabases } from './database-creator.js';
import type { SharedScripts } from './script-manager.js';

export type { Port };

export interface SessionHost {
  readonly router: Router;
  readonly leaders: Leaders;
  readonly access: Access;
  readonly scripts: SharedScripts;
  readonly databases: Pick<NewDatabases, 'count' | 'open'>;
  readonly channels: Channels;
  readonly users: Users;
  readonly view: ServingView;
  readonly nodeId: number;
  /** Makes session names unique across restarts. */
  readonly incarnation: string;
  /** True while the node's data is being opened: only commands that need none run. */
  readonly isLoading?: boolean;
  topology(): TopologyView;
  members(groupId: number): readonly number[];
  isReachable(nodeId: number): boolean;
  wallMs(): number;
  monotonicMs(): number;
}

// What sessions use of their node: its figures, settings, statistics and list of clients.

export interface ServingView extends NodeView {
  readonly commandStats: CommandStats;
  readonly costs: CommandCosts;
  readonly clients: Clients;
  readonly settings: LiveSettings;
  readonly spikes: LatencySpikes;
  /** The folder for temporary files: the process may have no other to write to. */
  readonly dataDir: string;
}
