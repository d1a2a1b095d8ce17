/**
 * Looks for data that `talus init` or `talus join` would otherwise ignore. A new, empty node must never start on top of a restored backup or of another
 * node's files, and `sudo` must not turn a user's cluster into a second one.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { IDENTITY_FILE } from '../../node/identity/data-directory.js';
import { shellQuote } from '../common/shell-quote.js';
import { nodePaths } from '../config/node-directory.js';

/** Entries that only the data directory of a node or a PM has. */
const DATA_ENTRIES = [IDENTITY_FILE, join('engine', 'CURRENT'), 'binlog', join('metadata', 'CURRENT')];

/** Whether the directory holds a cluster of one node with a PM process, as `talus restore` creates it. */
export function isRestoredCluster(directory: string): boolean {
  const names = listDataDirectories(directory).filter((name) => name !== '.');
  const isComplete = existsSync(join(directory, 'node-1', IDENTITY_FILE));
  return isComplete && names.join() === 'node-1,pm-1';
}

/** Throws unless a new node may be created in the directory. */
export function rejectExistingData(directory: string): void {
  const remedy = 'use a different --data-dir';
  if (isRestoredCluster(directory))
    throw new Error(
      `data-dir ${directory} contains a restored cluster: run \`talus init\` on it and then join the other nodes, or ${remedy}`,
    );
  if (existsSync(join(directory, 'runs')) && existsSync(join(directory, 'packs')))
    throw new Error(
      `data-dir ${directory} contains a backup: restore it with \`talus restore\`, or ${remedy}`,
    );
  const found = listDataDirectories(directory).map((name) => join(directory, name));
  if (found.length > 0)
    throw new Error(
      `data-dir ${directory} already contains Talus data (${found.join(', ')}) that a new node would ignore: start that cluster with the command that created it, repeat an interrupted restore in an empty directory, or ${remedy}`,
    );
}

/** Throws for the directory of a single node, in which `talus start` would create an empty cluster beside the node's data. */
export function rejectNodeDirectory(directory: string): void {
  // Earlier versions let `talus init` create a node beside a restored cluster, which must stay accessible.
  const hasOwnCluster = existsSync(join(directory, 'node-1', 'binlog'));
  const isNode = existsSync(join(directory, IDENTITY_FILE));
  // Keys without an identity mean that `talus init` was interrupted, possibly while it moved the files of node-1.
  if (isNode ? hasOwnCluster : !existsSync(nodePaths(directory).nodePem)) return;
  throw new Error(
    `data-dir ${directory} belongs to a single node: start it with \`talus init\`, \`talus join\` or \`talus node\` as before, or use a different --data-dir`,
  );
}

/** Throws if the user who ran `sudo` has a node in their default data directory, which differs from root's. */
export function rejectSudoUsersNode(newDirectory: string): void {
  const { SUDO_UID: uid } = process.env;
  if (uid === undefined || process.getuid?.() !== 0) return;
  const home = spawnSync('getent', ['passwd', uid], { encoding: 'utf8' }).stdout?.split(':')[5];
  if (!home) return;
  const { directory, nodePem } = nodePaths(join(home, '.local', 'share', 'talus'));
  if (!existsSync(nodePem)) return;
  throw new Error(
    `you already have a node in ${directory}: add --data-dir ${shellQuote(directory)} to use it, or --data-dir ${shellQuote(newDirectory)} to create a separate node`,
  );
}

/** Lists the directory itself (as `.`) and its subdirectories, as far as they hold data. */
function listDataDirectories(directory: string): readonly string[] {
  const holdsData = (name: string): boolean =>
    DATA_ENTRIES.some((entry) => existsSync(join(directory, name, entry)));
  try {
    return ['.', ...readdirSync(directory).sort()].filter(holdsData);
  } catch {
    // The directory does not exist yet, or the first write will report what is wrong with it.
    return [];
  }
}
