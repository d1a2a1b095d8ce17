/**
 * Disks with simulated power failures: one ext4 image per node, mounted at the node's data directory.
 *
 * A power failure is the kernel's EXT4_IOC_SHUTDOWN without a journal flush. Nothing reaches the image
 * afterward, so cached data is lost, as are unsynced file names and lengths. After a remount, the file system
 * looks as it would after a reboot. The ioctl is issued from Perl, because Node has no ioctl and every Debian
 * system has Perl.
 *
 * Requires root. `remove` always unmounts all disks.
 */
import { spawnSync } from 'node:child_process';
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { findProgram, runSync } from '../testkit/child.js';
import { reasonMissing } from '../testkit/debian.js';
import { temporaryDirectory } from '../testkit/directories.js';

const PROGRAMS = ['mkfs.ext4', 'losetup', 'mount', 'umount', 'perl', 'truncate', 'sync'];
/**
 * 2 is EXT4_GOING_FLAGS_NOLOGFLUSH. One process shuts down all disks, so that they fail within a millisecond
 * of each other.
 */
const SHUTDOWN_SCRIPT = `
for my $directory (@ARGV) {
  open(my $handle, '<', $directory) or die "$directory: $!\\n";
  my $flags = pack('L', 2);
  ioctl($handle, 0x8004587d, $flags) or die "$directory: $!\\n";
}`;
const UNMOUNT_ATTEMPTS_MAX = 50;
const UNMOUNT_PAUSE_MS = 100;
const PROBE_MIB = 16;

/** Returns why this machine cannot provide such disks, or undefined if it can. */
export function disksUnavailableReason(): string | undefined {
  if (process.platform !== 'linux') return 'not Linux';
  if (process.getuid?.() !== 0) return 'loop devices require root. Run the tests as root.';
  const missing = reasonMissing('e2fsprogs');
  if (missing !== undefined) return missing;
  for (const program of PROGRAMS) {
    if (findProgram(program) === undefined) return `${program} is not installed`;
  }
  const directory = temporaryDirectory();
  const probe = new Disk(join(directory, 'image'), join(directory, 'mount'));
  try {
    probe.create(PROBE_MIB);
    cutPowerToAll([probe]);
    return undefined;
  } catch (error) {
    return `the kernel does not allow it: ${(error as Error).message}`;
  } finally {
    probe.unmountNow();
    rmSync(directory, { recursive: true, force: true });
  }
}

export class Disk {
  constructor(
    private readonly image: string,
    readonly directory: string,
  ) {}

  /** Creates and mounts an empty disk. The image is sparse. */
  create(mib: number): void {
    mkdirSync(this.directory, { recursive: true });
    runSync('truncate', ['-s', `${mib}M`, this.image]);
    runSync('mkfs.ext4', ['-q', '-F', '-m', '0', this.image]);
    this.mount();
  }

  /** Unmounts and mounts the disk, as a reboot would. No process may have a file open on it. */
  async remount(): Promise<void> {
    await this.unmount();
    this.mount();
  }

  async unmount(): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      const { status, stderr } = spawnSync('umount', [this.directory], { encoding: 'utf8' });
      if (status === 0) return;
      if (attempt === UNMOUNT_ATTEMPTS_MAX) throw new Error(`umount ${this.directory}: ${stderr.trim()}`);
      await sleep(UNMOUNT_PAUSE_MS);
    }
  }

  /** Unmounts lazily, even if the disk is still in use. */
  unmountNow(): void {
    spawnSync('umount', ['-l', this.directory]);
  }

  /**
   * Always uses a new loop device. A mount namespace that was created earlier keeps the old device mounted, and
   * `mount -o loop` would then return the file system that was shut down.
   */
  private mount(): void {
    const device = runSync('losetup', ['--find', '--show', this.image]).trim();
    try {
      runSync('mount', [device, this.directory]);
    } finally {
      // The kernel defers this until the device is unmounted.
      runSync('losetup', ['--detach', device]);
    }
  }
}

/** Shuts down the file systems. Data that has not reached the disks is lost. */
export function cutPowerToAll(disks: readonly Disk[]): void {
  runSync('perl', ['-e', SHUTDOWN_SCRIPT, ...disks.map(({ directory }) => directory)]);
}

/** The disks of a cluster's nodes, in node order. */
export class Disks {
  private constructor(private readonly disks: readonly Disk[]) {}

  /** Creates one disk for each of the nodes' data `directories`. */
  static create(imageDirectory: string, directories: readonly string[], mib: number): Disks {
    mkdirSync(imageDirectory, { recursive: true });
    const disks = directories.map(
      (directory, i) => new Disk(join(imageDirectory, `disk-${i + 1}`), directory),
    );
    const created = new Disks(disks);
    try {
      for (const disk of disks) disk.create(mib);
    } catch (error) {
      created.remove();
      throw error;
    }
    return created;
  }

  /** Syncs everything written so far, so that a power failure cannot lose the initial setup. */
  sync(): void {
    for (const { directory } of this.disks) runSync('sync', ['-f', directory]);
  }

  cutPower(nodes: readonly number[]): void {
    cutPowerToAll(this.disksOf(nodes));
  }

  async remount(nodes: readonly number[]): Promise<void> {
    for (const disk of this.disksOf(nodes)) await disk.remount();
  }

  remove(): void {
    for (const disk of this.disks) disk.unmountNow();
  }

  private disksOf(nodes: readonly number[]): Disk[] {
    return nodes.map((node) => this.disks[node - 1]!);
  }
}
