/**
 * Inspects the data directory of `talus start` to find out whether its cluster uses the built-in placement
 * manager (PM), at which addresses PM listens, and where its token is.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parse } from 'yaml';
import { isManagerTable } from '../../cluster/manager-table.js';
import type { Topology } from '../../cluster/topology.js';
import { IDENTITY_FILE, TOPOLOGY_FILE } from '../../node/identity/data-directory.js';
import { isLoopback } from '../../rpc/security/credentials.js';

export const DEFAULT_START_DIRECTORY = './data';
export const TOKEN_FILE = 'cluster-token';

interface PmOptions {
  readonly manager: boolean;
  readonly metadata?: string | undefined;
}

/**
 * Returns true if the nodes run the built-in PM. An existing cluster keeps its mode, so the options only
 * apply to a new cluster. Throws if the options specify a metadata store that the cluster does not use.
 */
export function usesBuiltInPm(directory: string, { manager, metadata }: PmOptions): boolean {
  const nodes = nodeDirectories(directory);
  const hasSeparatePm = existsSync(join(directory, 'pm-1'));
  // Until the cluster has been bootstrapped, only the configuration from an earlier start shows which mode it
  // uses.
  const isBuiltIn = nodes.some(
    (node) => hasManagerTable(node) || (!hasSeparatePm && readBootstrapAddresses(node).length > 0),
  );
  if (isBuiltIn && metadata !== undefined)
    throw new Error(
      `metadata: cannot be set, because the nodes in ${directory} run the built-in PM; omit this option, or use a different --data-dir`,
    );
  const isNew = !hasSeparatePm && !nodes.some((node) => existsSync(join(node, IDENTITY_FILE)));
  return isBuiltIn || (isNew && manager && metadata === undefined);
}

/**
 * Returns `first`, followed by the other PM addresses of the cluster in ./data if `first` belongs to that
 * cluster. Callers need all addresses because any node may be down.
 */
export function localPmAddresses(first: string): readonly string[] {
  const managers = nodeDirectories(DEFAULT_START_DIRECTORY)
    .map(readBootstrapAddresses)
    .find((addresses) => addresses.includes(first));
  return [...new Set([first, ...(managers ?? [])])];
}

/**
 * Returns the token file of the cluster in ./data if all `addresses` are those of its PM. They must be on
 * loopback, so that the contents of a working directory cannot cause a file to be sent to another machine.
 */
export function localTokenFile(addresses: readonly string[]): string | undefined {
  const ports = nodeDirectories(DEFAULT_START_DIRECTORY).flatMap((node) =>
    readPmSettings(node).addresses.map(loopbackPort),
  );
  if (!addresses.map(loopbackPort).every((port) => port !== undefined && ports.includes(port)))
    return undefined;
  const path = resolve(DEFAULT_START_DIRECTORY, TOKEN_FILE);
  return tryRead(() => readFileSync(path, 'utf8').trim()) ? path : undefined;
}

function loopbackPort(address: string): string | undefined {
  const colon = address.lastIndexOf(':');
  return isLoopback(address.slice(0, colon)) ? address.slice(colon + 1) : undefined;
}

function nodeDirectories(directory: string): readonly string[] {
  const names = tryRead(() => readdirSync(directory)) ?? [];
  return names.filter((name) => /^node-\d+$/.test(name)).map((name) => join(directory, name));
}

function hasManagerTable(node: string): boolean {
  const topology = (): Topology => JSON.parse(readFileSync(join(node, TOPOLOGY_FILE), 'utf8'));
  return tryRead(() => topology().tables.some(isManagerTable)) ?? false;
}

/**
 * Returns the PM addresses in the node's configuration if the node is configured to bootstrap a cluster with
 * them.
 */
function readBootstrapAddresses(node: string): readonly string[] {
  const { addresses, bootstrap } = readPmSettings(node);
  return bootstrap ? addresses : [];
}

function readPmSettings(node: string): {
  readonly addresses: readonly string[];
  readonly bootstrap: boolean;
} {
  const settings: { readonly bootstrap?: unknown; readonly pm?: unknown } | undefined = tryRead(() =>
    parse(readFileSync(join(node, 'node.yaml'), 'utf8')),
  );
  return {
    addresses: Array.isArray(settings?.pm) ? settings.pm.map(String) : [],
    bootstrap: settings?.bootstrap === true,
  };
}

/** Returns undefined if `read` throws. An unreadable file is reported later, by the process that needs it. */
function tryRead<Value>(read: () => Value): Value | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
