/**
 * Preflight checks for existing data that `talus init`, `talus join` or `talus start` would otherwise ignore.
 * A new, empty node must never start on top of a restored backup or another node's files, and running under
 * `sudo` must not create a second cluster next to the user's own.
 */

import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { IDENTITY_FILE } from '../../node/identity/data-directory.js';
import { shellQuote } from '../common/shell-quote.js';
import { nodePaths } from '../config/node-directory.js';
import { homeOf } from './service-account.js';

/** Paths that exist only in the data directory of a node or a placement manager (PM). */
const DATA_ENTRIES = [IDENTITY_FILE, join('engine', 'CURRENT'), 'binlog', join('metadata', 'CURRENT')];

/** Returns true if the directory has the layout that `talus restore` creates: one node and a separate PM. */
export function isRestoredCluster(directory: string): boolean {
  const names = listDataDirectories(directory).filter((name) => name !== '.');
  const isComplete = existsSync(join(directory, 'node-1', IDENTITY_FILE));
  return isComplete && names.join() === 'node-1,pm-1';
}

/** Throws if the directory contains data that a new node would ignore. */
export function rejectExistingData(directory: string): void {
  const remedy = 'use a different --data-dir';
  if (isRestoredCluster(directory))
    throw new Error(
      `data-dir ${directory} contains a restored cluster: run \`talus init\` on it and then join the other nodes, or ${remedy}`,
    );
  const has = (name: string): boolean => existsSync(join(directory, name));
  if (has('packs') && (has('catalog') || has('runs')))
    throw new Error(
      `data-dir ${directory} contains a backup: restore it with \`talus restore\`, or ${remedy}`,
    );
  const found = listDataDirectories(directory).map((name) => join(directory, name));
  if (found.length > 0)
    throw new Error(
      `data-dir ${directory} already contains Talus data (${found.join(', ')}) that a new node would ignore: start the existing cluster with the command that created it, or ${remedy}. If a restore was interrupted, run it again with an empty directory`,
    );
}

/**
 * Throws if the directory belongs to a single node. `talus start` would create an empty cluster next to that
 * node's data.
 */
export function rejectNodeDirectory(directory: string): void {
  // Older versions allowed `talus init` to create a node next to a restored cluster. That cluster must remain
  // accessible.
  const hasOwnCluster = existsSync(join(directory, 'node-1', 'binlog'));
  const isNode = existsSync(join(directory, IDENTITY_FILE));
  // Keys without an identity file mean that `talus init` was interrupted, possibly while it was moving the
  // files of node-1.
  if (isNode ? hasOwnCluster : !existsSync(nodePaths(directory).nodePem)) return;
  throw new Error(
    `data-dir ${directory} belongs to a single node: start it with \`talus init\`, \`talus join\` or \`talus node\` as before, or use a different --data-dir`,
  );
}

/**
 * Throws if the user who ran `sudo` has a node in their own default data directory, which differs from
 * root's.
 */
export function rejectSudoUsersNode(newDirectory: string): void {
  const { SUDO_UID: uid } = process.env;
  if (uid === undefined || process.getuid?.() !== 0) return;
  const home = homeOf(uid);
  if (!home) return;
  const { directory, nodePem } = nodePaths(join(home, '.local', 'share', 'talus'));
  if (!existsSync(nodePem)) return;
  throw new Error(
    `you already have a node in ${directory}: add --data-dir ${shellQuote(directory)} to use it, or --data-dir ${shellQuote(newDirectory)} to create a separate node`,
  );
}

/** Lists the subdirectories that contain Talus data, including the directory itself (as `.`) if it does. */
function listDataDirectories(directory: string): readonly string[] {
  const holdsData = (name: string): boolean =>
    DATA_ENTRIES.some((entry) => existsSync(join(directory, name, entry)));
  try {
    return ['.', ...readdirSync(directory).sort()].filter(holdsData);
  } catch {
    // Either the directory does not exist yet, or the first write to it will report the problem.
    return [];
  }
}
