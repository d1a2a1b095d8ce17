/**
 * What the data folder of `talus start` says about its cluster: whether the nodes carry PM, and where their managers listen.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parse } from 'yaml';
import { isManagerTable } from '../../cluster/manager-table.js';
import type { Topology } from '../../cluster/topology.js';
import { IDENTITY_FILE, TOPOLOGY_FILE } from '../../node/identity/data-directory.js';

export const DEFAULT_START_DIRECTORY = './data';

interface PmOptions {
  readonly manager: boolean;
  readonly metadata?: string | undefined;
}

/** The cluster in the folder decides, and only for a new one the options do. Throws when they name metadata that the cluster doesn't use. */
export function usesBuiltInPm(directory: string, { manager, metadata }: PmOptions): boolean {
  const nodes = nodeDirectories(directory);
  const hasSeparatePm = existsSync(join(directory, 'pm-1'));
  // Before the cluster is founded, only the settings of an earlier start tell.
  const isBuiltIn = nodes.some(
    (node) => hasManagerTable(node) || (!hasSeparatePm && readBootstrapAddresses(node).length > 0),
  );
  if (isBuiltIn && metadata !== undefined)
    throw new Error(
      `metadata: the nodes in ${directory} run the built-in PM, which stores its own metadata: omit this option, or use a different --data-dir`,
    );
  const isNew = !hasSeparatePm && !nodes.some((node) => existsSync(join(node, IDENTITY_FILE)));
  return isBuiltIn || (isNew && manager && metadata === undefined);
}

/** `first`, and behind it the other managers of the cluster in ./data if `first` is one of its managers: any node may be down. */
export function localPmAddresses(first: string): readonly string[] {
  const managers = nodeDirectories(DEFAULT_START_DIRECTORY)
    .map(readBootstrapAddresses)
    .find((addresses) => addresses.includes(first));
  return [...new Set([first, ...(managers ?? [])])];
}

function nodeDirectories(directory: string): readonly string[] {
  const names = tryRead(() => readdirSync(directory)) ?? [];
  return names.filter((name) => /^node-\d+$/.test(name)).map((name) => join(directory, name));
}

function hasManagerTable(node: string): boolean {
  const topology = (): Topology => JSON.parse(readFileSync(join(node, TOPOLOGY_FILE), 'utf8'));
  return tryRead(() => topology().tables.some(isManagerTable)) ?? false;
}

/** The managers that the node's settings name, if they found a cluster together. */
function readBootstrapAddresses(node: string): readonly string[] {
  const settings: { readonly bootstrap?: unknown; readonly pm?: unknown } | undefined = tryRead(() =>
    parse(readFileSync(join(node, 'node.yaml'), 'utf8')),
  );
  return settings?.bootstrap === true && Array.isArray(settings.pm) ? settings.pm.map(String) : [];
}

/** A file that can't be read says nothing here: the process that needs it reports that. */
function tryRead<Value>(read: () => Value): Value | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
