/**
 * The parts of a node that clients' commands use: its name, settings and counters, and the settings that operators may change.
 */

import { createHash, randomBytes } from 'node:crypto';
import type { NodeInside } from '../../commands/server/node-admin.js';
import { kebab } from '../../runtime/config.js';
import type { Env } from '../../runtime/env.js';
import { Clients } from '../clients/client-registry.js';
import { clusterNodeName } from '../clients/redis-cluster/cluster-view.js';
import type { ServingView } from '../clients/session-deps.js';
import type { Node } from '../node.js';
import { AccessLog } from '../stats/acl-log.js';
import { CommandCosts } from '../stats/command-costs.js';
import { type CallWatcher, CommandStats } from '../stats/command-stats.js';
import { HotKeys } from '../stats/hot-keys.js';
import { LatencySpikes } from '../stats/latency-spikes.js';
import { LiveSettings } from '../stats/live-settings.js';
import type { ProcessFigures } from '../stats/process-stats.js';
import { SlotCosts } from '../stats/slot-costs.js';
import { SlowLog } from '../stats/slow-log.js';
import { blockThread, type DebugCommand, debugTools } from './debug.js';
import { infoSections } from './info.js';
import { Keyspace } from './keyspace-section.js';
import { StatsSection } from './stats-section.js';

export function nodeView(
  /** The node; undefined while its data is being opened. */
  node: () => Node | undefined,
  config: Readonly<Record<string, unknown>>,
  figures: ProcessFigures,
  env: Pick<Env, 'after' | 'latelyMs' | 'log' | 'monotonicMs' | 'wallMs'>,
  settingsChanged: (settings: LiveSettings) => void = () => {},
): ServingView {
  const settings: LiveSettings = new LiveSettings(config, () => {
    clients.idle.closeIdle();
    costs.watchersChanged();
    hearCalls();
    node()?.channels.copies.trim();
    settingsChanged(settings);
  });
  const slowCalls = new SlowLog(settings, () => env.wallMs());
  const spikes = new LatencySpikes(settings, () => env.wallMs());
  const deniedAccesses = new AccessLog(settings, () => env.wallMs());
  const clients = new Clients(env, settings, () => hearCalls());
  const commandStats = new CommandStats(env, callWatcher(clients, slowCalls, spikes));
  const hearCalls = (): void => {
    commandStats.slowMicros = settings.slowMicros;
    commandStats.hearsBegin = clients.monitors.isOn;
  };
  const slotCosts = new SlotCosts(settings);
  const hotKeys = new HotKeys(env, figures, () => costs.watchersChanged());
  const costs = new CommandCosts(
    () => env.monotonicMs(),
    [slotCosts, hotKeys],
    (row, argv, databaseId) => {
      if (clients.monitors.isOn) clients.monitors.calledByScript(row, argv, databaseId);
      return commandStats.calledByScript(row);
    },
  );
  clients.idle.closeIdle();
  costs.watchersChanged();
  hearCalls();
  const keyspace = new Keyspace();
  const stats = new StatsSection(figures, commandStats, deniedAccesses);
  const shownConfig = (): [string, string][] => configPairs(config, settings);
  return {
    ...{ clients, commandStats, costs, deniedAccesses, hotKeys, settings, slotCosts, slowCalls, spikes },
    ...HASHES,
    dataDir: (config.dataDir as string | undefined) ?? '.',
    get nodeId() {
      return node()?.nodeId ?? 0;
    },
    get clusterNodeName() {
      const own = node();
      return clusterNodeName(own?.clusterId ?? '', own?.nodeId ?? 0);
    },
    wallMs: () => env.wallMs(),
    debugCommand: (config.enableDebugCommand as DebugCommand | undefined) ?? 'no',
    block: blockThread,
    debug: debugTools(node, env.log),
    config: shownConfig,
    changeSettings: (changes) => settings.change(changes, new Map(shownConfig())),
    callTimes: (commands) => (settings.latencyTracking ? commandStats.callTimes(commands) : []),
    resetStats: () => {
      stats.reset(node()?.replicas.figures);
      slotCosts.reset();
    },
    info: (client) =>
      infoSections({ node: node(), figures, settings, clients, commandStats, keyspace, stats }, client),
  };
}

function callWatcher({ monitors }: Clients, slowCalls: SlowLog, spikes: LatencySpikes): CallWatcher {
  return {
    began: (row, argv, caller) => monitors.began(row, argv, caller),
    beganTogether: (caller) => monitors.beganTogether(caller),
    ended: (row, micros, argv, caller) => {
      slowCalls.record(row.name, micros, argv, caller);
      if (spikes.thresholdMs > 0)
        spikes.record(row.flags.includes('fast') ? 'fast-command' : 'command', micros / 1000);
    },
  };
}

const HASHES: Pick<NodeInside, 'randomHex' | 'sha1' | 'sha256'> = {
  sha1: (bytes) => createHash('sha1').update(bytes).digest(),
  sha256: (bytes) => createHash('sha256').update(bytes).digest('hex'),
  randomHex: (digits) =>
    randomBytes(Math.ceil(digits / 2))
      .toString('hex')
      .slice(0, digits),
};

/** The settings that are shown. Secrets are not among them. */
function configPairs(config: Readonly<Record<string, unknown>>, live: LiveSettings): [string, string][] {
  const shown = Object.entries(config).filter(
    ([key, value]) => value !== undefined && key !== 'clusterToken',
  );
  const own = shown.map(([key, value]): [string, string] => [kebab(key), textOf(value)]);
  if (config.host !== undefined) own.push(['bind', textOf(config.host)]);
  // Clients and benchmarks ask for these by Redis' names.
  return [...new Map([...own, ...FIXED, ...live.shown()])];
}

const FIXED = [
  ['save', ''],
  ['appendonly', 'yes'],
  ['appendfsync', 'always'],
  ['daemonize', 'no'],
  ['maxmemory', '0'],
  ['maxmemory-clients', '0'],
  ['maxmemory-policy', 'noeviction'],
  ['maxmemory-samples', '5'],
  ['replicaof', ''],
  ['slaveof', ''],
  ['tcp-keepalive', '300'],
] as const;

function textOf(value: unknown): string {
  if (typeof value === 'boolean') return value ? 'yes' : 'no';
  return Array.isArray(value) ? value.join(',') : String(value);
}
