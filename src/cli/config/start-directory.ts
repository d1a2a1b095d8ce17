/**
 * What the data folder of `talus start` says about its cluster: whether the nodes carry PM, and where their managers listen.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parse } from 'yaml';
import { isManagerTable } from '../../cluster/manager-table.js';
import type { Topology } from '../../cluster/topology.js';
import { IDENTITY_FILE, TOPOLOGY_FILE } from '../../node/identity/data-directory.js';

export const START_FOLDER = './data';

interface Wanted {
  readonly manager: boolean;
  readonly metadata?: string | undefined;
}

/** The cluster in the folder decides, and only for a new one the options do. Throws when they name metadata that the cluster doesn't use. */
export function isManagerCarried(folder: string, { manager, metadata }: Wanted): boolean {
  const nodes = nodeFolders(folder);
  const hasPm = existsSync(join(folder, 'pm-1'));
  // Before the cluster is founded, only the settings of an earlier start tell.
  const isCarried = nodes.some((node) => hasManagerTable(node) || (!hasPm && foundersIn(node).length > 0));
  if (isCarried && metadata !== undefined)
    throw new Error(
      `metadata: the nodes in ${folder} carry PM, and keep its metadata themselves: leave it out, or choose another --data-dir`,
    );
  const isNew = !hasPm && !nodes.some((node) => existsSync(join(node, IDENTITY_FILE)));
  return isCarried || (isNew && manager && metadata === undefined);
}

/** `first`, and behind it the other managers of the cluster in ./data if `first` is one of its managers: any node may be down. */
export function startedManagers(first: string): readonly string[] {
  const managers = nodeFolders(START_FOLDER)
    .map(foundersIn)
    .find((addresses) => addresses.includes(first));
  return [...new Set([first, ...(managers ?? [])])];
}

function nodeFolders(folder: string): readonly string[] {
  const names = orNothing(() => readdirSync(folder)) ?? [];
  return names.filter((name) => /^node-\d+$/.test(name)).map((name) => join(folder, name));
}

function hasManagerTable(node: string): boolean {
  const topology = (): Topology => JSON.parse(readFileSync(join(node, TOPOLOGY_FILE), 'utf8'));
  return orNothing(() => topology().tables.some(isManagerTable)) ?? false;
}

/** The managers that the node's settings name, if they found a cluster together. */
function foundersIn(node: string): readonly string[] {
  const settings: { readonly bootstrap?: unknown; readonly pm?: unknown } | undefined = orNothing(() =>
    parse(readFileSync(join(node, 'node.yaml'), 'utf8')),
  );
  return settings?.bootstrap === true && Array.isArray(settings.pm) ? settings.pm.map(String) : [];
}

/** A file that can't be read says nothing here: the process that needs it reports that. */
function orNothing<Value>(read: () => Value): Value | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
