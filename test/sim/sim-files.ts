/**
 * An in-memory file system that simulates crashes and power failures.
 *
 * The disk has two images: the cached one, which the running process sees, and the durable one, which
 * survives a power failure. `sync` makes a file's content durable, and `syncDirectory` the names in a
 * directory. Every operation goes through `schedule`, so the simulator can cut the power between any two.
 *
 * The mode of `crash` determines what happens to unsynced changes:
 * - `drop`: none survive.
 * - `torn`: a prefix of the unsynced bytes survives. Its last sector may be garbled, and zeros may follow it.
 *   Each unsynced truncation and name change may or may not survive.
 * - `scattered`: like `torn`, but each unsynced sector independently survives or is zeroed.
 *
 * After a crash, pending operations of the old object never complete. `incarnation` returns a new object for
 * the surviving data.
 *
 * Not modeled: creating a directory is durable immediately, and reads only fail through `corrupt`,
 * `breakSector` and `fault`.
 */

import type { Random } from '../../src/runtime/random.js';
import type { AppendFile, Files, ReadFile } from '../../src/storage/files.js';
import { invariant } from '../../src/util/assert.js';

export type Schedule = (label: string, run: () => void) => void;
export type CrashMode = 'drop' | 'torn' | 'scattered';

const SECTOR_BYTES = 512;

/** Content is stored by inode, because a crash may undo a name change without affecting the bytes. */
interface Inode {
  /** An immutable view. Appends write after its end, into `backing`. */
  cached: Buffer;
  durable: Buffer;
  /** The buffer that contains `cached`, possibly with spare capacity. */
  backing: Buffer;
  /** Reads that include one of these offsets fail with EIO. */
  badOffsets?: readonly number[];
}

/** State that all incarnations share. */
interface Disk {
  readonly directories: Set<string>;
  names: Map<string, Inode>;
  durableNames: Map<string, Inode>;
  capacityBytes: number;
  epoch: number;
  crashes: number;
}

export class SimFiles implements Files {
  /** Hook for injecting disk errors. If it returns an error, the operation fails with it. */
  fault: (label: string) => Error | undefined = () => undefined;
  private readonly epoch: number;
  private readonly handles = new Set<{ readonly path: string }>();

  constructor(
    private readonly schedule: Schedule = (_label, run) => queueMicrotask(run),
    private readonly disk: Disk = emptyDisk(),
  ) {
    this.epoch = disk.epoch;
  }

  /**
   * Simulates a power failure. Pending operations never complete. Returns true if any unsynced data was lost.
   */
  crash(random: Random, mode: CrashMode): boolean {
    const { disk } = this;
    disk.epoch += 1;
    disk.crashes += 1;
    const before = new Map([...disk.names].map(([name, inode]) => [name, inode.cached]));
    const names = [...new Set([...disk.names.keys(), ...disk.durableNames.keys()])].sort();
    const survivors = new Map<string, Inode>();
    for (const name of names) {
      const happened = mode !== 'drop' && random.below(2) === 1;
      const inode = (happened ? disk.names : disk.durableNames).get(name);
      if (inode !== undefined) survivors.set(name, inode);
    }
    for (const inode of new Set(survivors.values())) applyCrash(inode, random, mode);
    disk.names = survivors;
    disk.durableNames = new Map(survivors);
    const isIntact = ([name, cached]: [string, Buffer]): boolean =>
      survivors.get(name)?.cached.equals(cached) === true;
    return before.size !== survivors.size || ![...before].every(isIntact);
  }

  /** Simulates a process crash. All written data remains in the page cache. */
  kill(): void {
    this.disk.epoch += 1;
  }

  /** The files that are guaranteed to survive a power failure, by name. */
  get durable(): ReadonlyMap<string, { readonly durable: Buffer }> {
    return this.disk.durableNames;
  }

  /** The contents that a newly started process would read, by name. */
  get content(): ReadonlyMap<string, Buffer> {
    return new Map([...this.disk.names].map(([path, inode]) => [path, inode.cached]));
  }

  /** The files that this process has opened and not closed. */
  get openPaths(): string[] {
    return [...this.handles].map(({ path }) => path);
  }

  /** Incremented by each event that may have changed durable data. */
  get crashes(): number {
    return this.disk.crashes;
  }

  incarnation(schedule: Schedule = this.schedule): SimFiles {
    return new SimFiles(schedule, this.disk);
  }

  /** Simulates corruption by changing the bytes on disk. */
  corrupt(path: string, change: (bytes: Buffer) => Buffer): void {
    const inode = this.inode(path);
    inode.cached = change(Buffer.from(inode.cached));
    inode.durable = inode.cached;
    inode.backing = EMPTY_BUFFER;
    this.disk.crashes += 1;
  }

  breakSector(path: string, offset: number): void {
    const inode = this.inode(path);
    inode.badOffsets = [...(inode.badOffsets ?? []), offset];
  }

  /** Removes a file behind the process's back. Open handles keep working. */
  lose(path: string): void {
    this.disk.names.delete(path);
    this.disk.durableNames.delete(path);
  }

  set capacityBytes(bytes: number) {
    this.disk.capacityBytes = bytes;
  }

  createDirectory(path: string): Promise<void> {
    return this.effect(`makeDirectory ${path}`, () => {
      this.disk.directories.add(path);
      for (const name of this.disk.names.keys())
        if (directoryOf(name) === path && name.endsWith('.tmp')) this.disk.names.delete(name);
    });
  }

  list(directory: string): Promise<readonly string[]> {
    return this.effect(`list ${directory}`, () => {
      const names = [...this.disk.names.keys()].filter((path) => directoryOf(path) === directory);
      return names.map((path) => path.slice(path.lastIndexOf('/') + 1)).sort();
    });
  }

  create(path: string): Promise<AppendFile> {
    return this.effect(`create ${path}`, () => {
      if (this.disk.names.has(path)) throw systemError('EEXIST', path);
      const inode = newInode();
      this.disk.names.set(path, inode);
      return this.appendFile(path, inode);
    });
  }

  open(path: string): Promise<AppendFile> {
    return this.effect(`open ${path}`, () => this.appendFile(path, this.inode(path)));
  }

  read(path: string, offset: number, length: number): Promise<Buffer> {
    return this.effect(`read ${path}`, () => Buffer.from(readInode(this.inode(path), offset, length)));
  }

  openForReading(path: string): Promise<ReadFile> {
    return this.effect(`openForReading ${path}`, () => {
      const inode = this.inode(path);
      const release = this.trackHandle(path);
      return {
        read: (offset, length) =>
          this.effect(`read ${path}`, () => Buffer.from(readInode(inode, offset, length))),
        readNow: (offset, length, into) => readInode(inode, offset, length).copy(into),
        close: () => {
          release();
          return this.effect(`closeReader ${path}`, () => {});
        },
      };
    });
  }

  readFile(path: string): Promise<Buffer | undefined> {
    return this.effect(`readWhole ${path}`, () => {
      const inode = this.disk.names.get(path);
      return inode && Buffer.from(readInode(inode, 0, inode.cached.length));
    });
  }

  async writeFileAtomic(path: string, bytes: Uint8Array): Promise<void> {
    const temporary = `${path}.tmp`;
    const inode = newInode();
    await this.effect(`write ${temporary}`, () => {
      this.requireSpace(bytes.length);
      this.disk.names.set(temporary, inode);
      inode.cached = Buffer.from(bytes);
    });
    await this.effect(`sync ${temporary}`, () => {
      inode.durable = inode.cached;
    });
    await this.effect(`rename ${temporary}`, () => {
      this.disk.names.delete(temporary);
      this.disk.names.set(path, inode);
    });
    await this.syncDirectory(directoryOf(path));
  }

  remove(path: string): Promise<void> {
    return this.effect(`remove ${path}`, () => {
      this.inode(path);
      this.disk.names.delete(path);
    });
  }

  syncDirectory(directory: string): Promise<void> {
    return this.effect(`syncDirectory ${directory}`, () => {
      const { names, durableNames } = this.disk;
      for (const path of [...durableNames.keys()]) {
        if (directoryOf(path) === directory && !names.has(path)) durableNames.delete(path);
      }
      for (const [path, inode] of names) if (directoryOf(path) === directory) durableNames.set(path, inode);
    });
  }

  freeBytes(): Promise<number> {
    return this.effect('freeBytes', () => this.freeNow());
  }

  /** Returns the function that releases the handle. Like a real descriptor, it is gone even if closing fails. */
  private trackHandle(path: string): () => void {
    const handle = { path };
    this.handles.add(handle);
    return () => void this.handles.delete(handle);
  }

  private appendFile(path: string, inode: Inode): AppendFile {
    const release = this.trackHandle(path);
    let busy = false;
    let closed = false;
    const effect = async (label: string, run: () => void): Promise<void> => {
      invariant(!busy && !closed, 'operations on one file must not overlap', { path, label, closed });
      busy = true;
      await this.effect(`${label} ${path}`, run).finally(() => {
        busy = false;
      });
    };
    return {
      get lengthBytes() {
        return inode.cached.length;
      },
      append: (chunks) =>
        effect('append', () => {
          for (const chunk of chunks) {
            const fits = Math.min(chunk.length, Math.max(0, this.freeNow()));
            grow(inode, chunk.subarray(0, fits));
            // Like a real file system, write as much as fits before failing.
            if (fits < chunk.length) throw systemError('ENOSPC', path);
          }
        }),
      sync: () =>
        effect('sync', () => {
          inode.durable = inode.cached;
        }),
      truncate: (lengthBytes) =>
        effect('truncate', () => {
          inode.cached = inode.cached.subarray(0, lengthBytes);
          // The truncated bytes may still be durable, so they must not be overwritten in place.
          inode.backing = EMPTY_BUFFER;
        }),
      close: () => {
        release();
        return effect('close', () => {
          closed = true;
        });
      },
    };
  }

  /**
   * Schedules an operation. A failure is reported when the operation would have completed. `fault` selects
   * operations by `label`.
   */
  private effect<Value>(label: string, run: () => Value): Promise<Value> {
    return new Promise((resolve, reject) => {
      this.schedule(label, () => {
        if (this.epoch !== this.disk.epoch) return;
        const error = this.fault(label);
        if (error !== undefined) return reject(error);
        try {
          resolve(run());
        } catch (failure) {
          reject(failure);
        }
      });
    });
  }

  private inode(path: string): Inode {
    const inode = this.disk.names.get(path);
    if (inode === undefined) throw systemError('ENOENT', path);
    return inode;
  }

  private requireSpace(bytes: number): void {
    if (bytes > this.freeNow()) throw systemError('ENOSPC', 'disk');
  }

  private freeNow(): number {
    let used = 0;
    for (const inode of this.disk.names.values()) used += inode.cached.length;
    return this.disk.capacityBytes - used;
  }
}

const EMPTY_BUFFER = Buffer.alloc(0);
const BACKING_BYTES_MIN = 1024;

function newInode(): Inode {
  return { cached: EMPTY_BUFFER, durable: EMPTY_BUFFER, backing: EMPTY_BUFFER };
}

function readInode({ cached, badOffsets }: Inode, offset: number, length: number): Buffer {
  const bytes = cached.subarray(offset, offset + length);
  if (badOffsets?.some((bad) => bad >= offset && bad < offset + bytes.length))
    throw systemError('EIO', 'read');
  return bytes;
}

function grow(inode: Inode, chunk: Uint8Array): void {
  const { length } = inode.cached;
  const needed = length + chunk.length;
  if (inode.backing.length < needed) {
    inode.backing = Buffer.allocUnsafeSlow(Math.max(2 * needed, BACKING_BYTES_MIN));
    inode.backing.set(inode.cached);
  }
  inode.backing.set(chunk, length);
  inode.cached = inode.backing.subarray(0, needed);
}

function emptyDisk(): Disk {
  return {
    directories: new Set(),
    names: new Map(),
    durableNames: new Map(),
    capacityBytes: 2 ** 40,
    epoch: 0,
    crashes: 0,
  };
}

/** Applies a crash to the content of one file. */
function applyCrash(inode: Inode, random: Random, mode: CrashMode): void {
  const { cached, durable } = inode;
  if (mode !== 'drop' && cached !== durable) {
    // An unsynced truncation is a metadata change that may or may not survive.
    const base = cached.length < durable.length && random.below(2) === 1 ? cached : durable;
    const isAppend = cached.length > durable.length && cached.subarray(0, durable.length).equals(durable);
    inode.durable = isAppend
      ? Buffer.concat([base, survivingTail(cached, durable.length, random, mode)])
      : base;
  }
  inode.cached = inode.durable;
  inode.backing = EMPTY_BUFFER;
}

/**
 * Returns a random remnant of the bytes after `from`. Synced bytes are never damaged, even in a shared
 * sector.
 */
function survivingTail(cached: Buffer, from: number, random: Random, mode: CrashMode): Buffer {
  const length = random.below(cached.length - from + 1);
  const tail = Buffer.from(cached.subarray(from, from + length));
  if (mode === 'scattered') {
    for (let at = 0; at < tail.length; at += SECTOR_BYTES - ((from + at) % SECTOR_BYTES)) {
      const end = Math.min(tail.length, at + SECTOR_BYTES - ((from + at) % SECTOR_BYTES));
      if (random.below(2) === 1) tail.fill(0, at, end);
    }
    return tail;
  }
  if (random.below(2) === 1) {
    const lastSector = Math.max(0, tail.length - ((from + tail.length) % SECTOR_BYTES || SECTOR_BYTES));
    for (let i = lastSector; i < tail.length; i++) tail[i] = random.below(256);
  }
  const zeros = random.below(2) === 1 ? random.below(2 * SECTOR_BYTES) : 0;
  return Buffer.concat([tail, Buffer.alloc(zeros)]);
}

function directoryOf(path: string): string {
  const slash = path.lastIndexOf('/');
  return slash < 0 ? '.' : path.slice(0, slash);
}

function systemError(code: string, path: string): Error {
  return Object.assign(new Error(`${code}: ${path}`), { code });
}
