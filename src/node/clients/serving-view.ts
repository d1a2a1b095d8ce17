/** What sessions use of their node: its figures, settings, statistics and list of clients. */
import type { NodeView } from '../../commands/server/session.js';
import type { CommandCosts } from '../measures/command-costs.js';
import type { CommandStats } from '../measures/command-stats.js';
import type { LatencySpikes } from '../measures/latency-spikes.js';
import type { LiveSettings } from '../measures/live-settings.js';
import type { Clients } from './clients.js';

export interface ServingView extends NodeView {
  readonly commandStats: CommandStats;
  readonly costs: CommandCosts;
  readonly clients: Clients;
  readonly settings: LiveSettings;
  readonly spikes: LatencySpikes;
  /** The folder for temporary files: the process may have no other to write to. */
  readonly dataDir: string;
}
