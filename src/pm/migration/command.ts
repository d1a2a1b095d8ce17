/**
 * Runs a metadata migration (`talus pm move`) against real stores and network connections. The migration
 * steps are in `pm/migration/steps.ts`. Failures reject with a one-sentence message for the operator.
 */
import { accessSync, constants, existsSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import type { NodeInfo } from '../../cluster/topology.js';
import type { AdminClientOptions } from '../../rpc/admin/admin-client.js';
import { MoveClient, type Settings } from '../../rpc/admin/move-client.js';
import { grpcErrorMessage } from '../../rpc/grpc/grpc-client.js';
import { isWildcard, managerAddress } from '../../rpc/placement/manager-addresses.js';
import { hostPort } from '../../rpc/security/credentials.js';
import { bootstrapManagerAt, fetchTopology } from '../../rpc/services/topology-service.js';
import { rejectIfDirectoryLocked } from '../../runtime/directory-lock.js';
import { type Env, silentLog } from '../../runtime/env.js';
import { openProcessDirectory } from '../../runtime/process.js';
import { systemEnv } from '../../runtime/system-env.js';
import type { PmConfig } from '../config.js';
import { type MetadataStore, StoreError } from '../store.js';
import { embeddedDirectory, openStore } from '../stores/open.js';
import { comparableSettings } from './service.js';
import {
  type DestinationNodes,
  type DestinationPm,
  type MigrationOutcome,
  type MoveOptions,
  moveToNodes,
  moveToPm,
} from './steps.js';

export interface MigrationReport extends MigrationOutcome {
  /** A description of the destination, for the operator. */
  readonly description: string;
  /**
   * One line for each setting that differs between the configurations of the old and the new placement
   * manager (PM).
   */
  readonly differences: readonly string[];
}

/** Substitutes in a dry run for a store that does not exist yet. */
const EMPTY_STORE: DestinationPm['store'] = {
  list: async () => ({ revision: 0, records: [] }),
  txn: () => Promise.reject(new StoreError('cannot write to the store during a dry run', true)),
};

/**
 * Moves the metadata into the nodes, which then run the built-in PM. `source` specifies how to reach the
 * current PM.
 */
export function moveIntoNodes(source: AdminClientOptions, dryRun: boolean): Promise<MigrationReport> {
  const { security, env } = source;
  const clientOptionsFor = (node: NodeInfo) => ({ ...source, addresses: [managerAddress(node)!] });
  const peerAddress = ({ host, peerPort }: NodeInfo): string => hostPort(host, peerPort);
  const settings = new Map<string, Settings>();
  const check = async (node: NodeInfo): Promise<void> => {
    try {
      await fetchTopology(peerAddress(node), security, env);
      settings.set(node.name, await withClient(clientOptionsFor(node), (client) => client.getSettings()));
    } catch (error) {
      const ports = `${peerAddress(node)} and ${managerAddress(node)}`;
      throw new Error(
        `nothing was changed: failed to reach ${node.name} at ${ports}: ${grpcErrorMessage(error)}`,
      );
    }
  };
  const nodes: DestinationNodes = {
    check: async (all) => void (await Promise.all(all.map(check))),
    sendTopology: (node, topology) => bootstrapManagerAt(peerAddress(node), topology, security, env),
    arrive: (node, records) => withClient(clientOptionsFor(node), (client) => client.arrive(records)),
  };
  return withClient(source, async (client) => {
    const before = await client.getSettings();
    const outcome = await moveToNodes(client, nodes, { env, dryRun });
    return { ...outcome, description: 'the nodes', differences: differences(before, settings) };
  });
}

/**
 * Moves the metadata to the standalone PM that `config` describes. With an embedded store, this must run on
 * that PM's machine before the PM starts.
 */
export function moveToProcess(
  source: AdminClientOptions,
  config: PmConfig,
  dryRun: boolean,
): Promise<MigrationReport> {
  const { metadata, dataDir, host, port, advertise } = config;
  const address = advertise ?? (isWildcard(host) || port === 0 ? '' : hostPort(host, port));
  const isEmbedded = metadata === 'embedded';
  const description = `a PM process with ${isEmbedded ? `data-dir ${resolve(dataDir)}` : metadata}`;
  return withClient(source, async (client) => {
    const before = await client.getSettings();
    const report = async (store: DestinationPm['store'], options: MoveOptions): Promise<MigrationReport> => {
      const outcome = await moveToPm(client, { store, description, address }, options);
      const after = new Map([['the new PM', comparableSettings(config)]]);
      return { ...outcome, description, differences: differences(before, after) };
    };
    // Opening a store creates it. Run the checks without a store first, so that a dry run or a rejected
    // migration leaves no directory behind.
    if (isEmbedded && !existsSync(embeddedDirectory(config))) {
      requireWritable(dataDir);
      await rejectIfDirectoryLocked(dataDir);
      const checked = await report(EMPTY_STORE, { env: source.env, dryRun: true });
      if (dryRun) return checked;
    }
    return withStore(config, (store, env) => report(store, { env, dryRun }));
  });
}

async function withStore<T>(
  config: PmConfig,
  use: (store: MetadataStore, env: Env) => Promise<T>,
): Promise<T> {
  // With etcd the data directory is not needed, and the old PM may still be using it.
  const isEmbedded = config.metadata === 'embedded';
  const directory = isEmbedded ? await openProcessDirectory({ ...config, process: 'pm' }) : undefined;
  const env = systemEnv(directory?.log ?? silentLog);
  try {
    const store = await openStore(config, env);
    return await use(store, env)
      .catch((error: unknown) => {
        throw error instanceof StoreError ? new Error(store.unavailableReason ?? error.message) : error;
      })
      .finally(() => store.close());
  } finally {
    await directory?.close();
  }
}

/** Throws if the directory is not writable, or if it does not exist and cannot be created. */
function requireWritable(dataDir: string): void {
  let nearest = resolve(dataDir);
  while (!existsSync(nearest)) nearest = dirname(nearest);
  try {
    // The trailing slash makes the check fail if the path is a regular file.
    accessSync(`${nearest}/`, constants.W_OK);
  } catch (error) {
    throw new Error(`data-dir ${dataDir} is not writable: ${(error as NodeJS.ErrnoException).code}`);
  }
}

async function withClient<T>(
  options: AdminClientOptions,
  use: (client: MoveClient) => Promise<T>,
): Promise<T> {
  const client = new MoveClient(options);
  try {
    return await use(client);
  } finally {
    client.close();
  }
}

/** Describes the settings that will change. `after` has the settings of each new PM, keyed by its name. */
export function differences(before: Settings, after: ReadonlyMap<string, Settings>): readonly string[] {
  const display = (value: string | undefined): string => value || 'not set';
  return Object.entries(before).flatMap(([key, value]) => {
    const others = [...after].filter(([, settings]) => settings[key] !== value);
    const values = [...new Set(others.map(([, settings]) => settings[key]))];
    return values.map((other) => {
      const names = others.filter(([, settings]) => settings[key] === other).map(([name]) => name);
      return `${key}: ${display(value)} on the old PM, ${display(other)} on ${names.sort().join(', ')}`;
    });
  });
}
