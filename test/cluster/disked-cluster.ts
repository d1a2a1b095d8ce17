/**
 * A cluster in which each node has its own small disk, so that a test can fill one disk or cut its power
 * without affecting the others.
 *
 * Requires root (see jepsen-style/disks.ts). `stop` removes all mounts and directories.
 */
import { rmSync, statfsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Disks } from '../../jepsen-style/disks.js';
import { runSync } from '../../testkit/child.js';
import { type ClusterOptions, TalusCluster } from '../../testkit/talus-cluster.js';

export { disksUnavailableReason } from '../../jepsen-style/disks.js';

const BALLAST = 'ballast';
const CHUNK_BYTES = 4096;

export class DiskedCluster {
  static async start(options: ClusterOptions & { readonly mib: number }): Promise<DiskedCluster> {
    const cluster = await TalusCluster.prepare(options);
    const directories = cluster.numbers.map((node) => cluster.nodeDirectory(node));
    const disks = Disks.create(join(cluster.directory, 'disks'), directories, options.mib);
    const made = new DiskedCluster(cluster, disks, directories);
    try {
      await cluster.launch();
      disks.sync();
    } catch (error) {
      await made.stop();
      throw error;
    }
    return made;
  }

  private constructor(
    readonly cluster: TalusCluster,
    readonly disks: Disks,
    private readonly directories: readonly string[],
  ) {}

  freeBytes(node: number): number {
    const { bavail, bsize } = statfsSync(this.directories[node - 1]!);
    return bavail * bsize;
  }

  /**
   * Fills the node's disk with an unrelated file, leaving `leftBytes` free. With 0, it uses up the last
   * block.
   */
  fill(node: number, leftBytes: number): void {
    const path = join(this.directories[node - 1]!, BALLAST);
    this.empty(node);
    const bytes = this.freeBytes(node) - leftBytes;
    const step = leftBytes === 0 ? bytes - 64 * CHUNK_BYTES : bytes;
    runSync('fallocate', ['-l', `${step}`, path]);
    if (leftBytes === 0) this.fillUp(path);
  }

  /** Frees the space that `fill` took. */
  empty(node: number): void {
    const directory = this.directories[node - 1]!;
    for (const name of [BALLAST, `${BALLAST}-rest`]) rmSync(join(directory, name), { force: true });
  }

  async stop(): Promise<void> {
    const killed = await this.cluster.halt();
    this.disks.remove();
    await this.cluster.stop();
    if (killed.length > 0) throw new Error(`had to be killed: ${killed.join(', ')}; ${this.cluster.output}`);
  }

  private fillUp(path: string): void {
    try {
      for (;;) writeFileSync(`${path}-rest`, Buffer.alloc(CHUNK_BYTES, 1), { flag: 'a' });
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error;
    }
  }
}
