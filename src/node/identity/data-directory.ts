/**
 * Which node a data folder belongs to, checked before anything in it is touched: a folder of another node, cluster or format is refused, and
 * so is an older copy of this node's folder.
 *
 * `identity.json` says which cluster and node the folder belongs to, under which name, and in which format it is written.
 * `boot.json` numbers the starts: raised durably before this process sends anything to anyone. If a peer or PM has seen a later start of this
 * node, or a different one with the same number, this folder has lost votes and acknowledgements. The placement manager keeps the number, and all
 * nodes have it with the topology.
 */
import { join } from 'node:path';
import type { Boot } from '../../cluster/topology.js';
import type { Random } from '../../runtime/random.js';
import type { Files } from '../../storage/files.js';
import { readJson, writeJson } from './json-files.js';

/** Raised with any format in the folder that an earlier program can't read. Format 1 had no number. */
export const DIRECTORY_FORMAT = 2;

export const IDENTITY_FILE = 'identity.json';
export const BOOT_FILE = 'boot.json';
export const TOPOLOGY_FILE = 'topology.json';
export const TOPOLOGY_CHANGES_DIRECTORY = 'topology-changes';

export interface Identity {
  readonly clusterId: string;
  readonly nodeId: number;
}

export interface StoredIdentity extends Identity {
  readonly format?: number;
  readonly name?: string;
}

export interface DataDirectoryInfo {
  /** The node's identity; undefined: the folder belongs to no node yet. */
  readonly identity: Identity | undefined;
  /** The previous start's number. */
  readonly boot: Boot | undefined;
}

/** Reads only. Rejects with one sentence for the operator. */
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

/** The identity as it is written to the file. */
export function toStoredIdentity({ clusterId, nodeId }: Identity, name: string | undefined): StoredIdentity {
  return { format: DIRECTORY_FORMAT, clusterId, nodeId, ...(name !== undefined && { name }) };
}

/** Gives this start a number of its own, which is durable when it resolves. */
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
