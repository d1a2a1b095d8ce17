/**
 * `talus pm move` on real stores and sockets (move.ts has its steps). Rejects with one sentence for the operator.
 */
import { resolve } from 'node:path';
import type { NodeInfo } from '../../cluster/topology.js';
import { silentLog } from '../../env.js';
import { openProcessFolder } from '../../process.js';
import type { AdminClientOptions } from '../../rpc/admin-client.js';
import { hostPort } from '../../rpc/credentials.js';
import { callFailure } from '../../rpc/grpc-client.js';
import { isWildcard, managerAddress } from '../../rpc/manager-addresses.js';
import { MoveClient, type Settings } from '../../rpc/move-client.js';
import { beginManagerAt, topologyAt } from '../../rpc/topology-service.js';
import { systemEnv } from '../../system-env.js';
import type { PmConfig } from '../config.js';
import { openStore } from '../open-store.js';
import { StoreError } from '../store.js';
import { moveToNodes, moveToPm, type Nodes, type Outcome } from './move.js';
import { settingsOf } from './service.js';

export interface Report extends Outcome {
  /** Describes the new home to the operator. */
  readonly description: string;
  /** One line for each setting that differs between the old manager's configuration and the new one's. */
  readonly differences: readonly string[];
}

/** Moves the metadata into the nodes. `old` says how to reach the present manager. */
export function moveIntoNodes(old: AdminClientOptions, dryRun: boolean): Promise<Report> {
  const { security, env } = old;
  const managerOf = (node: NodeInfo) => ({ ...old, addresses: [managerAddress(node)!] });
  const peerPortOf = ({ host, peerPort }: NodeInfo): string => hostPort(host, peerPort);
  const settings = new Map<string, Settings>();
  const check = async (node: NodeInfo): Promise<void> => {
    try {
      await topologyAt(peerPortOf(node), security, env);
      settings.set(node.name, await using(managerOf(node), (client) => client.getSettings()));
    } catch (error) {
      const ports = `${peerPortOf(node)} and ${managerAddress(node)}`;
      throw new Error(
        `nothing was changed: the command must reach ${node.name} at ${ports}: ${callFailure(error)}`,
      );
    }
  };
  const nodes: Nodes = {
    check: async (all) => void (await Promise.all(all.map(check))),
    tell: (node, topology) => beginManagerAt(peerPortOf(node), topology, security, env),
    arrive: (node, records) => using(managerOf(node), (client) => client.arrive(records)),
  };
  return using(old, async (client) => {
    const before = await client.getSettings();
    const outcome = await moveToNodes(client, nodes, { env, dryRun });
    return { ...outcome, description: 'the nodes', differences: differences(before, settings) };
  });
}

/** Moves the metadata to the PM process that `config` describes. With embedded metadata this runs on that PM's machine, before it starts. */
export function moveToProcess(old: AdminClientOptions, config: PmConfig, dryRun: boolean): Promise<Report> {
  const { metadata, dataDir, host, port, advertise } = config;
  const address = advertise ?? (isWildcard(host) || port === 0 ? '' : hostPort(host, port));
  const isEmbedded = metadata === 'embedded';
  const description = `a PM process with ${isEmbedded ? `data-dir ${resolve(dataDir)}` : metadata}`;
  return using(old, async (client) => {
    const before = await client.getSettings();
    // With etcd the folder isn't needed, and the old PM may still use it.
    const folder = isEmbedded ? await openProcessFolder({ ...config, process: 'pm' }) : undefined;
    const env = systemEnv(folder?.log ?? silentLog);
    try {
      const store = await openStore(config, env);
      const outcome = await moveToPm(client, { store, description, address }, { env, dryRun })
        .catch((error: unknown) => {
          throw error instanceof StoreError ? new Error(store.trouble ?? error.message) : error;
        })
        .finally(() => store.close());
      const after = new Map([['the new PM', settingsOf(config)]]);
      return { ...outcome, description, differences: differences(before, after) };
    } finally {
      await folder?.close();
    }
  });
}

async function using<T>(options: AdminClientOptions, use: (client: MoveClient) => Promise<T>): Promise<T> {
  const client = new MoveClient(options);
  try {
    return await use(client);
  } finally {
    client.close();
  }
}

/** `after`: the settings of each new manager, by its name. */
export function differences(before: Settings, after: ReadonlyMap<string, Settings>): readonly string[] {
  const shown = (value: string | undefined): string => value || 'not set';
  return Object.entries(before).flatMap(([key, value]) => {
    const others = [...after].filter(([, settings]) => settings[key] !== value);
    const values = [...new Set(others.map(([, settings]) => settings[key]))];
    return values.map((other) => {
      const names = others.filter(([, settings]) => settings[key] === other).map(([name]) => name);
      return `${key}: ${shown(value)} until now, ${shown(other)} on ${names.sort().join(', ')}`;
    });
  });
}
