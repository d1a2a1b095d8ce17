/**
 * Assembles the node-level services that client commands use: the node's identity, settings, statistics and
 * client registry.
 */

import { createHash, randomBytes } from 'node:crypto';
import type { NodeAdmin } from '../../commands/server/node-admin.js';
import { isSecretKey, toKebabCase } from '../../runtime/config.js';
import type { Env } from '../../runtime/env.js';
import { ClientRegistry } from '../clients/client-registry.js';
import type { Monitors } from '../clients/monitors.js';
import { clusterNodeName } from '../clients/redis-cluster/cluster-view.js';
import type { NodeServices } from '../clients/session-deps.js';
import { nodeConfigSchema } from '../config/config.js';
import { Saves } from '../disk/saves.js';
import type { Node } from '../node.js';
import { AclLog } from '../stats/acl-log.js';
import { CommandCosts, type OnScriptCall } from '../stats/command-costs.js';
import { type CallWatcher, CommandStats } from '../stats/command-stats.js';
import { HotKeys } from '../stats/hot-keys.js';
import { LatencySpikes } from '../stats/latency-spikes.js';
import { LiveSettings } from '../stats/live-settings.js';
import type { ProcessStats } from '../stats/process-stats.js';
import { SlotCosts } from '../stats/slot-costs.js';
import { SlowLog } from '../stats/slow-log.js';
import { blockThread, type DebugCommandSetting, debugTools } from './debug.js';
import { infoSections } from './info.js';
import { KeyspaceSection } from './keyspace-section.js';
import { StatsSection } from './stats-section.js';

/**
 * Creates the services. They exist before the node has loaded its data, so that commands such as INFO and
 * CONFIG work during startup. After each CONFIG SET, the new values are pushed to the services that depend on
 * them, and `onSettingsChanged` is called.
 */
export function createNodeServices(
  /** Returns the node, or undefined while it is loading its data. */
  node: () => Node | undefined,
  config: Readonly<Record<string, unknown>>,
  processStats: ProcessStats,
  env: Pick<Env, 'after' | 'cachedMonotonicMs' | 'jobs' | 'log' | 'monotonicMs' | 'wallMs'>,
  onSettingsChanged: (settings: LiveSettings) => void = () => {},
): NodeServices {
  const settings: LiveSettings = new LiveSettings(config, () => {
    clients.idleReaper.closeIdle();
    costs.watchersChanged();
    updateCallFilters();
    node()?.pubsub.trackingTable.trim();
    onSettingsChanged(settings);
  });
  const slowCalls = new SlowLog(settings, () => env.wallMs());
  const spikes = new LatencySpikes(settings, () => env.wallMs());
  const deniedAccesses = new AclLog(settings, () => env.wallMs());
  const clients = new ClientRegistry(env, settings, () => updateCallFilters());
  const commandStats = new CommandStats(env, createCallWatcher(clients, slowCalls, spikes));
  const updateCallFilters = (): void => {
    commandStats.slowMicros = settings.slowMicros;
    commandStats.notifiesCallStart = clients.monitors.isOn;
  };
  const slotCosts = new SlotCosts(settings);
  const hotKeys = new HotKeys(env, processStats, () => costs.watchersChanged());
  const costs = new CommandCosts(
    env,
    [slotCosts, hotKeys],
    observeScriptCalls(commandStats, clients.monitors),
  );
  clients.idleReaper.closeIdle();
  costs.watchersChanged();
  updateCallFilters();
  const saves = new Saves(env, node);
  const keyspace = new KeyspaceSection();
  const statsSection = new StatsSection(processStats, commandStats, deniedAccesses);
  const listConfig = (): [string, string][] => configPairs(config, settings);
  return {
    ...{ clients, commandStats, costs, deniedAccesses, hotKeys, settings, slotCosts, slowCalls, spikes },
    ...{ saves, ...HASHES },
    dataDir: (config.dataDir as string | undefined) ?? '.',
    get nodeId() {
      return node()?.nodeId ?? 0;
    },
    get clusterNodeName() {
      return clusterNodeName(node()?.clusterId ?? '', node()?.nodeId ?? 0);
    },
    wallMs: () => env.wallMs(),
    debugCommand: (config.enableDebugCommand as DebugCommandSetting | undefined) ?? 'no',
    block: blockThread,
    debug: debugTools(node, env.log),
    config: listConfig,
    changeSettings: (changes) => settings.change(changes, new Map(listConfig())),
    callTimes: (commands) => (settings.latencyTracking ? commandStats.callTimes(commands) : []),
    resetStats: () => {
      statsSection.reset(node()?.replicas.stats);
      slotCosts.reset();
    },
    info: (client) =>
      infoSections(
        { node: node(), processStats, settings, clients, commandStats, keyspace, statsSection, saves },
        client,
      ),
  };
}

function createCallWatcher(
  { monitors }: ClientRegistry,
  slowCalls: SlowLog,
  spikes: LatencySpikes,
): CallWatcher {
  return {
    onCallStart: (spec, argv, caller) => monitors.onCallStart(spec, argv, caller),
    onExecStart: (caller) => monitors.onExecStart(caller),
    onCallEnd: (spec, micros, argv, caller) => {
      slowCalls.record(spec.name, micros, argv, caller);
      if (spikes.thresholdMs > 0)
        spikes.record(spec.flags.includes('fast') ? 'fast-command' : 'command', micros / 1000);
    },
  };
}

const HASHES: Pick<NodeAdmin, 'randomHex' | 'sha1' | 'sha256'> = {
  sha1: (bytes) => createHash('sha1').update(bytes).digest(),
  sha256: (bytes) => createHash('sha256').update(bytes).digest('hex'),
  randomHex: (digits) =>
    randomBytes(Math.ceil(digits / 2))
      .toString('hex')
      .slice(0, digits),
};

/** Returns the settings that CONFIG GET shows. Secrets are excluded. */
function configPairs(config: Readonly<Record<string, unknown>>, live: LiveSettings): [string, string][] {
  const visible = Object.entries(config).filter(
    ([key, value]) => value !== undefined && !isSecretKey(nodeConfigSchema, key),
  );
  const pairs = visible.map(([key, value]): [string, string] => [toKebabCase(key), formatValue(value)]);
  if (config.host !== undefined) pairs.push(['bind', formatValue(config.host)]);
  // Clients and benchmarks query the fixed settings by their Redis names.
  return [...new Map([...pairs, ...FIXED_REDIS_SETTINGS, ...live.entries()])];
}

const FIXED_REDIS_SETTINGS = [
  ['save', ''],
  ['appendonly', 'yes'],
  ['appendfsync', 'always'],
  ['daemonize', 'no'],
  ['maxmemory-clients', '0'],
  ['maxmemory-samples', '5'],
  ['replicaof', ''],
  ['slaveof', ''],
  ['tcp-keepalive', '300'],
] as const;

function formatValue(value: unknown): string {
  if (typeof value === 'boolean') return value ? 'yes' : 'no';
  return Array.isArray(value) ? value.join(',') : String(value);
}

/** Returns the callback with which `CommandCosts` reports the calls of scripts to INFO and MONITOR. */
function observeScriptCalls(commandStats: CommandStats, monitors: Monitors): OnScriptCall {
  return (spec, argv, databaseId) => {
    const onReply = commandStats.startScriptCall(spec);
    if (!monitors.isOn) return onReply;
    return (reply) => {
      const count = onReply(reply);
      return () => {
        count();
        monitors.calledByScript(spec, argv, databaseId);
      };
    };
  };
}
