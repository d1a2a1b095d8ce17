/**
 * The topology on a node's disk: `topology.json`, and the changes since it was written, so that a change of one slot doesn't rewrite ten thousand.
 *
 * Each change is a file of its own, named after the epoch that it changes, and is written atomically. A reader follows the epochs from
 * `topology.json` on, and so never opens a file that is left from before. The topology is written whole when its changes would take more room than it
 * does itself: a small one always is.
 *
 * Earlier versions read `topology.json` alone. A node that stops writes it whole for them.
 */

import type { Topology } from '../../cluster/topology.js';
import { applyTopologyChange, diffTopology, type TopologyChange } from '../../cluster/topology-change.js';
import { isDiskFull } from '../../storage/disk-full.js';
import type { Files } from '../../storage/files.js';
import { invariant } from '../../util/assert.js';
import { TOPOLOGY_CHANGES_DIRECTORY, TOPOLOGY_FILE } from '../identity/data-directory.js';
import { encodeJson, readJson } from '../identity/json-files.js';

/** A file takes at least one block of the disk. */
const FILE_BYTES_MIN = 4096;

function changeFilePath(fromEpoch: number): string {
  return `${TOPOLOGY_CHANGES_DIRECTORY}/${fromEpoch}.json`;
}

/** The newest topology in a data folder; undefined: there is none. Reads only. */
export async function readTopology(files: Files): Promise<Topology | undefined> {
  return (await readChain(files))?.topology;
}

async function readChain(files: Files): Promise<{ topology: Topology; changes: number } | undefined> {
  let topology = await readJson<Topology>(files, TOPOLOGY_FILE);
  for (let changes = 0; topology !== undefined; changes++) {
    const path = changeFilePath(topology.epoch);
    const change: TopologyChange | undefined = await readJson(files, path);
    if (change === undefined) return { topology, changes };
    if (change.fromEpoch !== topology.epoch || !(change.epoch > topology.epoch))
      throw new Error(
        `${path} is corrupt (it does not contain a change for that epoch): restore the file, or start the node with an empty data-dir`,
      );
    topology = applyTopologyChange(topology, change);
  }
  return undefined;
}

/** Reads and saves the topology. Calls must not overlap. */
export class TopologyFile {
  private saved: Topology | undefined;
  /** Files of changes that lead from `topology.json` to `saved`. */
  private changes = 0;
  /** Room for further changes. After a start there is none, so the first save clears away what a crash has left. */
  private changeBudgetBytes = 0;

  constructor(private readonly files: Files) {}

  async read(): Promise<Topology | undefined> {
    const chain = await readChain(this.files);
    this.saved = chain?.topology;
    this.changes = chain?.changes ?? 0;
    return this.saved;
  }

  /** Durable when it resolves. May be called again after it has found the disk full. */
  async save(topology: Topology): Promise<void> {
    const { files, saved, changeBudgetBytes } = this;
    // `saved === topology` on a retry: the last call wrote the topology, then found the disk full while it removed old changes.
    if (saved === undefined || saved === topology || changeBudgetBytes < FILE_BYTES_MIN)
      return this.saveFull(topology);
    // The next start would take a change that doesn't raise the epoch for damage.
    invariant(topology.epoch > saved.epoch, 'a topology was saved after a newer one', {
      epoch: topology.epoch,
      saved: saved.epoch,
    });
    const bytes = encodeJson(diffTopology(saved, topology));
    if (bytes.length > changeBudgetBytes) return this.saveFull(topology);
    if (this.changes === 0) {
      await files.createDirectory(TOPOLOGY_CHANGES_DIRECTORY);
      await files.syncDirectory('.');
    }
    await files.writeFileAtomic(changeFilePath(saved.epoch), bytes);
    this.saved = topology;
    this.changes++;
    this.changeBudgetBytes -= Math.max(bytes.length, FILE_BYTES_MIN);
  }

  /** Folds the changes into `topology.json`, unless the disk is full. */
  async close(): Promise<void> {
    if (this.changes === 0) return;
    await this.saveFull(this.saved!).catch((reason) => {
      if (!isDiskFull(reason)) throw reason;
    });
  }

  private async saveFull(topology: Topology): Promise<void> {
    const { files } = this;
    const bytes = encodeJson(topology);
    await files.writeFileAtomic(TOPOLOGY_FILE, bytes);
    this.saved = topology;
    this.changes = 0;
    this.changeBudgetBytes = bytes.length;
    for (const name of await files.list(TOPOLOGY_CHANGES_DIRECTORY))
      await files.remove(`${TOPOLOGY_CHANGES_DIRECTORY}/${name}`);
  }
}
