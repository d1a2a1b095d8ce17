/**
 * The `Files` implementation for the real file system, built on `node:fs`.
 *
 * It is tuned for binlog writes, where every thread pool hop and every file system journal commit adds to
 * client latency. Median latencies for 4 KiB batches on ext4 are 290 us for write plus fdatasync, 266 us with
 * O_DSYNC, and 160 us with O_DSYNC into space prefilled with zeros. This leads to three optimizations:
 * - Files are opened for appending with O_DSYNC, so a write is durable when it returns and `sync` has nothing
 *   to do. That takes one thread pool hop instead of two. `sync: 'onCall'` uses fdatasync instead, and is the
 *   default on platforms where O_DSYNC gives weaker guarantees. `syncLater` appends use a second descriptor
 *   without O_DSYNC. So do all further appends until the next sync, which is needed anyway because O_DSYNC
 *   covers only the bytes of its own write.
 * - While appends are small, zeros are written ahead of the end of the file in the background. An append then
 *   changes no metadata and needs no journal commit. `close` truncates the zeros, but they remain after a
 *   crash.
 * - Small `syncLater` appends are written synchronously on the event loop, as Redis does for its AOF, because
 *   a copy into the page cache is cheaper than a handoff to a thread. This is skipped while zeros are being
 *   written, because that write may hold a lock on the file.
 *
 * The zeros never overwrite appended data. They start at or after the end of the append in progress, and an
 * append that would reach into zeros that are still being written waits for them.
 */

import { closeSync, constants, openSync, read, readSync, writeSync, writev } from 'node:fs';
import { type FileHandle, mkdir, open, readdir, rename, statfs, unlink } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import type { JobScheduler } from '../runtime/jobs/scheduler.js';
import { toSmi } from '../util/bytes.js';
import { closeInOrder, closeQuietly, firstError } from '../util/closing.js';
import { syncDirectory } from '../util/sync-directory.js';
import { isDiskFull, SyncFailed } from './disk-full.js';
import type { AppendFile, Files } from './files.js';
import { PacedDeletion } from './paced-deletion.js';

export interface NodeFilesOptions {
  /**
   * With `onWrite`, each append is durable when it returns (O_DSYNC). With `onCall`, `sync` calls fdatasync.
   */
  readonly sync?: 'onWrite' | 'onCall';
  /** Number of zero bytes to preallocate ahead of the end of a file. 0 disables preallocation. */
  readonly zerosAheadBytes?: number;
  /** With a scheduler, the space of large deleted files is freed gradually. */
  readonly jobs?: JobScheduler | undefined;
}

/** Appends wait for the disk while zeros are written, so each write of them is small. */
const ZEROS_AHEAD_BYTES = 256 * 1024;
/**
 * Larger appends skip preallocation. They are limited by disk bandwidth, which writing zeros first would
 * halve.
 */
const SMALL_APPEND_BYTES = 64 * 1024;

/** Returns the `Files` for the directory `root`, which must exist. */
export function nodeFiles(root: string, options: NodeFilesOptions = {}): Files {
  const resolvePath = (path: string): string => join(root, path);
  const sync = options.sync ?? (process.platform === 'linux' ? 'onWrite' : 'onCall');
  const zerosAheadBytes = options.zerosAheadBytes ?? ZEROS_AHEAD_BYTES;
  const freeBytes = (): Promise<number> => freeBytesIn(root);
  const deletion = options.jobs && new PacedDeletion(options.jobs, freeBytes);
  const openToAppend = async (path: string, flags: number): Promise<AppendFile> => {
    const syncFlag = sync === 'onWrite' ? constants.O_DSYNC : 0;
    await using onFailure = new AsyncDisposableStack();
    const handle = onFailure.adopt(
      await open(resolvePath(path), constants.O_WRONLY | syncFlag | flags),
      closeQuietly,
    );
    const { size } = await handle.stat();
    onFailure.move();
    const openBuffered = sync === 'onWrite' ? () => open(resolvePath(path), constants.O_WRONLY) : undefined;
    return new NodeAppendFile(handle, path, toSmi(size), openBuffered, zerosAheadBytes);
  };
  return {
    createDirectory: async (path) => {
      await mkdir(resolvePath(path), { recursive: true });
      const leftovers = (await readdir(resolvePath(path))).filter((name) => TEMP_FILE_PATTERN.test(name));
      for (const name of leftovers) await unlink(join(resolvePath(path), name));
    },
    list: async (directory) => (await undefinedIfMissing(readdir(resolvePath(directory))))?.sort() ?? [],
    create: (path) => openToAppend(path, constants.O_CREAT | constants.O_EXCL),
    open: (path) => openToAppend(path, 0),
    read: (path, offset, length, allocate) => readRange(resolvePath(path), offset, length, allocate),
    readNow: (path, offset, length) => readRangeNow(resolvePath(path), offset, length),
    openForReading: async (path) => {
      const handle = await open(resolvePath(path), 'r');
      return {
        read: (offset, length) => readFully(handle, offset, Buffer.allocUnsafe(length)),
        readNow: (offset, length, into) => readSync(handle.fd, into, 0, length, offset),
        close: () => handle.close(),
      };
    },
    readFile: (path) => undefinedIfMissing(readRange(resolvePath(path), 0, Number.POSITIVE_INFINITY)),
    writeFileAtomic: (path, bytes) => replaceFile(resolvePath(path), bytes),
    remove: (path) => deletion?.remove(resolvePath(path)) ?? unlink(resolvePath(path)),
    syncDirectory: (directory) =>
      wrapSyncError(resolvePath(directory), syncDirectory(resolvePath(directory))),
    freeBytes,
  };
}

/**
 * Returns the bytes available to this process on the file system that contains `path`. Free blocks are counted in
 * units of the fragment size, which network and FUSE file systems may set far below the preferred block size.
 */
export async function freeBytesIn(path: string): Promise<number> {
  const { bavail, frsize } = await statfs(path);
  return bavail * frsize;
}

function readRangeNow(path: string, offset: number, length: number): Buffer {
  const bytes = Buffer.allocUnsafe(length);
  const descriptor = openSync(path, 'r');
  try {
    return bytes.subarray(0, readSync(descriptor, bytes, 0, length, offset));
  } finally {
    closeSync(descriptor);
  }
}

class NodeAppendFile implements AppendFile {
  private length: number;
  /** The physical size of the file, including preallocated zeros. */
  private writtenBytes: number;
  private preallocation: Promise<void> | undefined;
  private dirty: boolean;
  private fatalError: unknown;
  /**
   * The current preallocation size. Set to 0 when preallocation runs out of disk space, and restored by the
   * next `truncate`.
   */
  private zerosAheadBytes: number;
  /** A descriptor without O_DSYNC, for appends that need not be durable immediately. Opened on first use. */
  private bufferedHandle: Promise<FileHandle> | undefined;

  constructor(
    private readonly handle: FileHandle,
    private readonly path: string,
    length: number,
    /**
     * Opens the descriptor without O_DSYNC. Undefined if `handle` itself has no O_DSYNC, in which case no
     * write is durable without a sync.
     */
    private readonly openBuffered: (() => Promise<FileHandle>) | undefined,
    private readonly zerosAheadBytesMax: number,
  ) {
    this.zerosAheadBytes = zerosAheadBytesMax;
    this.length = length;
    this.writtenBytes = length;
    // Existing contents may have been written by a process that was killed before it synced them.
    this.dirty = !this.durableWrites || length > 0;
  }

  private get durableWrites(): boolean {
    return this.openBuffered !== undefined;
  }

  get lengthBytes(): number {
    return this.length;
  }

  async append(
    chunks: readonly Uint8Array[],
    { syncLater = false }: { readonly syncLater?: boolean } = {},
  ): Promise<void> {
    const bytes = chunks.reduce((sum, chunk) => sum + chunk.length, 0);
    const end = this.length + bytes;
    if (this.preallocation !== undefined && end > this.writtenBytes) await this.preallocation;
    if (this.fatalError !== undefined) throw this.fatalError;
    if (bytes <= SMALL_APPEND_BYTES) this.maybePreallocate(end);
    // Once the file has unsynced data, a sync must follow anyway, and it also covers this append.
    this.dirty ||= syncLater || !this.durableWrites;
    const handle = this.dirty ? await this.getBufferedHandle() : this.handle;
    if (syncLater && this.preallocation === undefined && bytes <= SMALL_APPEND_BYTES) {
      writeAllSync(handle, chunks, this.length);
    } else {
      await writeAll(handle, chunks, this.length);
    }
    if (this.fatalError !== undefined) throw this.fatalError;
    this.length = end;
    this.writtenBytes = Math.max(this.writtenBytes, end);
  }

  async sync(): Promise<void> {
    if (this.fatalError !== undefined) throw this.fatalError;
    if (!this.dirty) return;
    await wrapSyncError(this.path, this.handle.datasync());
    this.dirty = !this.durableWrites;
  }

  async truncate(lengthBytes: number): Promise<void> {
    await this.preallocation;
    await this.handle.truncate(lengthBytes);
    this.length = lengthBytes;
    this.writtenBytes = lengthBytes;
    this.zerosAheadBytes = this.zerosAheadBytesMax;
    this.dirty = true;
  }

  close(): Promise<void> {
    // A later append would open a descriptor that nothing closes.
    this.fatalError ??= new Error(`${this.path} is closed`);
    return closeInOrder([
      async () => {
        await this.preallocation;
        if (this.writtenBytes > this.length) await this.handle.truncate(this.length);
      },
      async () => (await this.bufferedHandle?.catch(() => undefined))?.close(),
      () => this.handle.close(),
    ]);
  }

  private getBufferedHandle(): Promise<FileHandle> | FileHandle {
    if (this.openBuffered === undefined) return this.handle;
    this.bufferedHandle ??= this.openBuffered().catch((error) => {
      this.bufferedHandle = undefined;
      throw error;
    });
    return this.bufferedHandle;
  }

  /**
   * Starts writing zeros in the background if less than half of the preallocated space remains. `end` is the
   * end offset of the append in progress.
   */
  private maybePreallocate(end: number): void {
    const aheadBytes = this.zerosAheadBytes;
    if (aheadBytes === 0 || this.preallocation !== undefined || end + aheadBytes / 2 <= this.writtenBytes)
      return;
    const from = Math.max(this.writtenBytes, end);
    this.preallocation = this.preallocate(from, aheadBytes);
  }

  /**
   * Writes zeros ahead of the appends. A full disk only disables preallocation, because the appends
   * themselves may still fit. Any other error is fatal for the file.
   */
  private async preallocate(from: number, bytes: number): Promise<void> {
    try {
      await writeAll(this.handle, [zeros(bytes)], from);
      if (!this.durableWrites) await wrapSyncError(this.path, this.handle.datasync());
      this.writtenBytes = Math.max(this.writtenBytes, from + bytes);
    } catch (error) {
      if (isDiskFull(error)) this.zerosAheadBytes = 0;
      else this.fatalError = error;
    } finally {
      this.preallocation = undefined;
    }
  }
}

let zeroBytes = Buffer.alloc(0);

function zeros(bytes: number): Buffer {
  if (zeroBytes.length < bytes) zeroBytes = Buffer.alloc(bytes);
  return zeroBytes.subarray(0, bytes);
}

/**
 * Writes the chunks, continuing after short writes. A short write usually means that the disk is full, and the
 * next write then reports the error. Uses the callback API with a single promise, because `FileHandle`
 * allocates about a dozen objects per write.
 */
function writeAll(handle: FileHandle, chunks: readonly Uint8Array[], position: number): Promise<void> {
  return new Promise((resolve, reject) => {
    const next = (rest: readonly Uint8Array[], at: number): void => {
      if (rest.length === 0) return resolve();
      writev(handle.fd, rest, at, (failure, bytesWritten) => {
        if (failure !== null) reject(failure);
        else next(chunksAfter(rest, bytesWritten), at + bytesWritten);
      });
    };
    next(chunks, position);
  });
}

function chunksAfter(chunks: readonly Uint8Array[], bytes: number): readonly Uint8Array[] {
  for (let at = 0, skipped = bytes; at < chunks.length; skipped -= chunks[at++]!.length)
    if (skipped < chunks[at]!.length) return [chunks[at]!.subarray(skipped), ...chunks.slice(at + 1)];
  return [];
}

/** The synchronous version of `writeAll`. */
function writeAllSync({ fd }: FileHandle, chunks: readonly Uint8Array[], position: number): void {
  let at = position;
  for (const chunk of chunks) {
    const end = at + chunk.length;
    while (at < end) at += writeSync(fd, chunk, chunk.length - (end - at), end - at, at);
  }
}

export async function readRange(
  path: string,
  offset: number,
  length: number,
  allocate: (lengthBytes: number) => Buffer = Buffer.allocUnsafe,
): Promise<Buffer> {
  await using handle = await open(path, 'r');
  const { size } = await handle.stat();
  const availableBytes = Math.max(0, Math.min(length, size - offset));
  return await readFully(handle, offset, allocate(availableBytes).subarray(0, availableBytes));
}

/**
 * Reads into `buffer` until it is full or the file ends, and returns the filled part. Uses the callback API for
 * the same reason as `writeAll`.
 */
function readFully({ fd }: FileHandle, offset: number, buffer: Buffer): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const next = (filled: number): void => {
      if (filled === buffer.length) return resolve(buffer);
      read(fd, buffer, filled, buffer.length - filled, offset + filled, (failure, bytesRead) => {
        if (failure !== null) reject(failure);
        else if (bytesRead === 0) resolve(buffer.subarray(0, filled));
        else next(filled + bytesRead);
      });
    };
    next(0);
  });
}

/** Matches the temporary files that `replaceFile` has not renamed yet. */
const TEMP_FILE_PATTERN = /^\..+\.tmp$/;

async function replaceFile(path: string, bytes: Uint8Array): Promise<void> {
  const temporary = join(dirname(path), `.${basename(path)}.tmp`);
  try {
    await using handle = await open(temporary, 'w');
    await handle.writeFile(bytes);
    await wrapSyncError(path, handle.sync());
  } catch (thrown) {
    const error = firstError(thrown);
    // Remove the partial file so that it does not take up space on a full disk.
    if (isDiskFull(error)) await undefinedIfMissing(unlink(temporary));
    throw error;
  }
  await rename(temporary, path);
  await wrapSyncError(path, syncDirectory(dirname(path)));
}

/** Wraps a sync failure in `SyncFailed`. Unlike a failed write, a failed sync is never retried. */
function wrapSyncError(path: string, syncing: Promise<void>): Promise<void> {
  return syncing.catch((error) => {
    throw new SyncFailed(path, error);
  });
}

async function undefinedIfMissing<Value>(pending: Promise<Value>): Promise<Value | undefined> {
  try {
    return await pending;
  } catch (error) {
    if (errorCode(error) === 'ENOENT') return undefined;
    throw error;
  }
}

function errorCode(error: unknown): unknown {
  return error instanceof Error && 'code' in error ? error.code : undefined;
}
