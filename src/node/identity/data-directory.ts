/**
 * The files that tie a data directory to one node. They are checked before anything in the directory is
 * modified, so that a node rejects a directory of another node, cluster or format, as well as an outdated
 * copy of its own directory.
 *
 * `identity.json` records the cluster, the node's id and name, and the format of the directory.
 *
 * `boot.json` contains the boot counter, which is incremented durably before the process sends any message.
 * If a peer or the placement manager (PM) has seen a later boot of this node, or a different boot with the
 * same number, this directory has lost votes and acknowledgments. PM stores each node's boot number and
 * distributes it with the topology.
 */
import { join } from 'node:path';
import type { Boot } from '../../cluster/topology.js';
import type { Random } from '../../runtime/random.js';
import type { Files } from '../../storage/files.js';
import { readJson, writeJson } from './json-files.js';

/**
 * Increment this for any change to the directory that earlier releases cannot read. Format 1 did not record a
 * number.
 */
export const DIRECTORY_FORMAT = 2;

export const IDENTITY_FILE = 'identity.json';
export const BOOT_FILE = 'boot.json';
export const TOPOLOGY_FILE = 'topology.json';
export const TOPOLOGY_CHANGES_DIRECTORY = 'topology-changes';
/** On a machine that runs several nodes, the first node's directory holds the others' in this subdirectory. */
export const LOCAL_NODES_DIRECTORY = 'nodes';

export interface Identity {
  readonly clusterId: string;
  readonly nodeId: number;
}

export interface StoredIdentity extends Identity {
  readonly format?: number;
  readonly name?: string;
}

export interface DataDirectoryInfo {
  /** The node's identity, or undefined if the directory does not belong to a node yet. */
  readonly identity: Identity | undefined;
  /** The previous boot that used this directory. */
  readonly boot: Boot | undefined;
}

/**
 * Reads and validates the identity and the boot counter, without writing anything. Rejects with a
 * one-sentence message for the operator.
 */
export async function readDataDirectory(
  files: Files,
  directory: string,
  name: string,
): Promise<DataDirectoryInfo> {
  const stored = await readJson<StoredIdentity>(files, IDENTITY_FILE);
  const boot = await readJson<Boot>(files, BOOT_FILE);
  if (stored === undefined) return { identity: undefined, boot };
  const { clusterId, nodeId, format = 1 } = stored;
  if (format !== DIRECTORY_FORMAT) {
    const age = format > DIRECTORY_FORMAT ? 'a newer' : 'an older';
    throw new Error(
      `data-dir ${directory} was written by ${age} version of Talus: it has format ${format}, but this version reads format ${DIRECTORY_FORMAT}`,
    );
  }
  if (stored.name !== undefined && stored.name !== name) {
    throw new Error(
      `data-dir ${directory} belongs to node ${stored.name} (id ${nodeId} of cluster ${clusterId}), but this node is named ${name}: ` +
        `use another data-dir or, to rename the node, change the name in ${join(directory, IDENTITY_FILE)}`,
    );
  }
  return { identity: { clusterId, nodeId }, boot };
}

/** Returns the identity in the form in which it is stored in `identity.json`. */
export function toStoredIdentity({ clusterId, nodeId }: Identity, name: string | undefined): StoredIdentity {
  return { format: DIRECTORY_FORMAT, clusterId, nodeId, ...(name !== undefined && { name }) };
}

/** Increments the boot counter. The new value is durable when the promise resolves. */
export async function incrementBootCounter(
  files: Files,
  previous: Boot | undefined,
  random: Random,
): Promise<Boot> {
  const id = Array.from({ length: 2 }, () => random.u32().toString(16).padStart(8, '0')).join('');
  const boot = { number: (previous?.number ?? 0) + 1, id };
  await writeJson(files, BOOT_FILE, boot);
  return boot;
}
