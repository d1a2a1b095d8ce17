/**
 * Persists the topology on a node's disk as `topology.json` plus the changes made since that file was
 * written, so that a change to one slot does not rewrite ten thousand.
 *
 * Each change is a separate file, named after the epoch that it applies to, and is written atomically. A
 * reader follows the chain of epochs from `topology.json`, so it never opens a leftover file. The full
 * topology is rewritten when its changes would use more space than the topology itself, which is always the
 * case for a small topology.
 *
 * A node also writes the full topology when it shuts down.
 */

import type { Topology } from '../../cluster/topology.js';
import { applyTopologyChange, diffTopology, type TopologyChange } from '../../cluster/topology-change.js';
import { CorruptionError, catchCorruption } from '../../storage/corruption.js';
import { isDiskFull } from '../../storage/disk-full.js';
import type { Files } from '../../storage/files.js';
import { invariant } from '../../util/assert.js';
import { TOPOLOGY_CHANGES_DIRECTORY, TOPOLOGY_FILE } from '../identity/data-directory.js';
import { encodeCheckedJson, readJson } from '../identity/json-files.js';

/** A file uses at least one disk block. */
const FILE_BYTES_MIN = 4096;

function changeFilePath(fromEpoch: number): string {
  return `${TOPOLOGY_CHANGES_DIRECTORY}/${fromEpoch}.json`;
}

/** Returns the latest topology in a data directory, or undefined if there is none. Writes nothing. */
export async function readTopology(files: Files): Promise<Topology | undefined> {
  return (await readChain(files))?.topology;
}

/** Like `readTopology`, but treats a corrupt topology as missing. */
export function readTopologyIfIntact(files: Files): Promise<Topology | undefined> {
  return readTopology(files).catch((error) => void catchCorruption(error));
}

async function readChain(files: Files): Promise<{ topology: Topology; changes: number } | undefined> {
  let topology = await readJson<Topology>(files, TOPOLOGY_FILE);
  for (let changes = 0; topology !== undefined; changes++) {
    const path = changeFilePath(topology.epoch);
    const change: TopologyChange | undefined = await readJson(files, path);
    if (change === undefined) return { topology, changes };
    if (change.fromEpoch !== topology.epoch || !(change.epoch > topology.epoch))
      throw new CorruptionError(
        `${path} is corrupt (the topology change has an unexpected epoch): restore the file, or start the node with an empty data-dir`,
      );
    topology = applyTopologyChange(topology, change);
  }
  return undefined;
}

/** Reads and saves the topology. Calls must not overlap. */
export class TopologyFile {
  private saved: Topology | undefined;
  /** Number of change files that lead from `topology.json` to `saved`. */
  private changes = 0;
  /**
   * The space left for further change files. It is 0 after startup, so the first save removes any files that
   * a crash left behind.
   */
  private changeBudgetBytes = 0;

  /** Set if the stored topology is corrupt. The node then starts without one, and gets it from PM. */
  corruption: Error | undefined;

  constructor(private readonly files: Files) {}

  async read(): Promise<Topology | undefined> {
    const chain = await readChain(this.files).catch((error): undefined => {
      this.corruption = catchCorruption(error);
    });
    this.saved = chain?.topology;
    this.changes = chain?.changes ?? 0;
    return this.saved;
  }

  /**
   * Saves the topology, which is durable when the promise resolves. May be called again after it has failed
   * on a full disk.
   */
  async save(topology: Topology): Promise<void> {
    const { files, saved, changeBudgetBytes } = this;
    // `saved === topology` on a retry: the previous call wrote the topology, but then ran out of disk space
    // while removing old change files.
    if (saved === undefined || saved === topology || changeBudgetBytes < FILE_BYTES_MIN)
      return this.saveFull(topology);
    // The next startup would treat a change that does not increase the epoch as corruption.
    invariant(topology.epoch > saved.epoch, 'a topology was saved after a newer one', {
      epoch: topology.epoch,
      saved: saved.epoch,
    });
    const bytes = encodeCheckedJson(diffTopology(saved, topology));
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

  /** Merges the change files into `topology.json`, unless the disk is full. */
  async close(): Promise<void> {
    if (this.changes === 0) return;
    await this.saveFull(this.saved!).catch((reason) => {
      if (!isDiskFull(reason)) throw reason;
    });
  }

  private async saveFull(topology: Topology): Promise<void> {
    const { files } = this;
    const bytes = encodeCheckedJson(topology);
    await files.writeFileAtomic(TOPOLOGY_FILE, bytes);
    this.saved = topology;
    this.changes = 0;
    this.changeBudgetBytes = bytes.length;
    for (const name of await files.list(TOPOLOGY_CHANGES_DIRECTORY))
      await files.remove(`${TOPOLOGY_CHANGES_DIRECTORY}/${name}`);
  }
}
