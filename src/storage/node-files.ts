/**
 * Files on the real file system.
 *
 * Measured choices for the log's road, where each thread-pool hop and each journal commit is a client's wait (ext4, 4 KiB
 * batches, medians of interleaved trials: write then fdatasync 290 us, O_DSYNC 266 us, O_DSYNC onto zeros 160 us):
 * - Appending descriptors are opened with O_DSYNC, so that a write comes back durable and `sync` has nothing left to do. It is
 *   one hop instead of two. `sync: 'onCall'` has the plain fdatasync, also taken where O_DSYNC doesn't promise as much.
 *   What may be synced later goes through a second descriptor without it; so does what follows before that sync, which has to
 *   come anyway: O_DSYNC answers for the bytes of its own write only.
 * - While appends are small, zeros are written ahead of the file's end, beside the appends. An append then changes no
 *   metadata and needs no journal commit. `close` takes the zeros off; after a crash they are still there.
 * - What may be synced later, and is small, is written by the event loop itself, as Redis writes its log: a copy into the page cache
 *   takes less than handing it to a thread does. Not while zeros are being written, which may hold the file.
 *
 * The zeros never meet appended bytes: they start at or after the end of the append that is under way, and an append that would
 * reach into zeros not yet written waits for them.
 */
import { constants, write, writeSync } from 'node:fs';
import { type FileHandle, mkdir, open, readdir, rename, unlink } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { toSmi } from '../util/bytes.js';
import { syncDirectory } from '../util/sync-directory.js';
import { isDiskFull, SyncFailed } from './disk-full.js';
import type { AppendFile, Files } from './files.js';
import { createFreeSpaceProbe } from './free-bytes.js';

export interface NodeFilesOptions {
  /** `onWrite`: appends are durable by themselves. `onCall`: fdatasync in `sync`. */
  readonly sync?: 'onWrite' | 'onCall';
  /** 0: none. */
  readonly zerosAheadBytes?: number;
}

const ZEROS_AHEAD_BYTES = 1024 * 1024;
/** Larger appends are bound by bandwidth, which zeros would halve. */
const SMALL_APPEND_BYTES = 64 * 1024;

/** `root` must exist. */
export function nodeFiles(root: string, options: NodeFilesOptions = {}): Files {
  const resolvePath = (path: string): string => join(root, path);
  const sync = options.sync ?? (process.platform === 'linux' ? 'onWrite' : 'onCall');
  const zerosAheadBytes = options.zerosAheadBytes ?? ZEROS_AHEAD_BYTES;
  const openToAppend = async (path: string, flags: number): Promise<AppendFile> => {
    const syncFlag = sync === 'onWrite' ? constants.O_DSYNC : 0;
    const handle = await open(resolvePath(path), constants.O_WRONLY | syncFlag | flags);
    const { size } = await handle.stat();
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
    readFile: (path) => undefinedIfMissing(readRange(resolvePath(path), 0, Number.POSITIVE_INFINITY)),
    writeFileAtomic: (path, bytes) => replaceFile(resolvePath(path), bytes),
    remove: (path) => unlink(resolvePath(path)),
    syncDirectory: (directory) =>
      wrapSyncError(resolvePath(directory), syncDirectory(resolvePath(directory))),
    freeBytes: createFreeSpaceProbe(root),
  };
}

class NodeAppendFile implements AppendFile {
  private length: number;
  /** Up to here the file is written, be it with zeros. */
  private writtenBytes: number;
  private preallocation: Promise<void> | undefined;
  private dirty: boolean;
  private fatalError: unknown;
  /** Without room for them there are none until the next cut. */
  private zerosAheadBytes: number;
  /** For appends that need not be durable by themselves; opened when the first one comes. */
  private bufferedHandle: FileHandle | undefined;

  constructor(
    private readonly handle: FileHandle,
    private readonly path: string,
    length: number,
    /** undefined: `handle` is plain itself, and nothing is durable without a sync. */
    private readonly openBuffered: (() => Promise<FileHandle>) | undefined,
    private readonly zerosAheadBytesMax: number,
  ) {
    this.zerosAheadBytes = zerosAheadBytesMax;
    this.length = length;
    this.writtenBytes = length;
    // What was there before may have been written by a process that was killed before it synced.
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
    // Behind unsynced bytes a sync must follow in any case: it covers both.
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

  async close(): Promise<void> {
    await this.preallocation;
    if (this.writtenBytes > this.length) await this.handle.truncate(this.length);
    await this.bufferedHandle?.close();
    await this.handle.close();
  }

  private async getBufferedHandle(): Promise<FileHandle> {
    if (this.openBuffered === undefined) return this.handle;
    this.bufferedHandle ??= await this.openBuffered();
    return this.bufferedHandle;
  }

  /** `end` is where the append under way will end. */
  private maybePreallocate(end: number): void {
    const aheadBytes = this.zerosAheadBytes;
    if (aheadBytes === 0 || this.preallocation !== undefined || end + aheadBytes / 2 <= this.writtenBytes)
      return;
    const from = Math.max(this.writtenBytes, end);
    this.preallocation = this.preallocate(from, aheadBytes);
  }

  /** Without room ahead there may still be room for what is appended; any other failure is the file's. */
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

/** One after the other; whoever wants a single write gives a single chunk. */
async function writeAll(handle: FileHandle, chunks: readonly Uint8Array[], position: number): Promise<void> {
  let at = position;
  for (const chunk of chunks) {
    await writeChunk(handle, chunk, at);
    at += chunk.length;
  }
}

/** The same, before it returns. */
function writeAllSync({ fd }: FileHandle, chunks: readonly Uint8Array[], position: number): void {
  let at = position;
  for (const chunk of chunks) {
    const end = at + chunk.length;
    while (at < end) at += writeSync(fd, chunk, chunk.length - (end - at), end - at, at);
  }
}

/**
 * A write may take less than it was given, most of all when the disk is full: then the next one says why. One promise for all of it,
 * where FileHandle makes a dozen objects a write.
 */
function writeChunk(handle: FileHandle, chunk: Uint8Array, position: number): Promise<void> {
  return new Promise((resolve, reject) => {
    const next = (done: number): void => {
      if (done === chunk.length) return resolve();
      write(handle.fd, chunk, done, chunk.length - done, position + done, (failure, bytesWritten) => {
        if (failure !== null) reject(failure);
        else next(done + bytesWritten);
      });
    };
    next(0);
  });
}

async function readRange(
  path: string,
  offset: number,
  length: number,
  allocate: (lengthBytes: number) => Buffer = Buffer.allocUnsafe,
): Promise<Buffer> {
  const handle = await open(path, 'r');
  try {
    const { size } = await handle.stat();
    const availableBytes = Math.max(0, Math.min(length, size - offset));
    return await readFully(handle, offset, allocate(availableBytes).subarray(0, availableBytes));
  } finally {
    await handle.close();
  }
}

/** Less than all of it at the file's end only. */
async function readFully(handle: FileHandle, offset: number, buffer: Buffer): Promise<Buffer> {
  let filled = 0;
  while (filled < buffer.length) {
    const { bytesRead } = await handle.read(buffer, filled, buffer.length - filled, offset + filled);
    if (bytesRead === 0) break;
    filled += bytesRead;
  }
  return buffer.subarray(0, filled);
}

/** Names that replaceFile gives to files that it has not renamed yet. */
const TEMP_FILE_PATTERN = /^\..+\.tmp$/;

async function replaceFile(path: string, bytes: Uint8Array): Promise<void> {
  const temporary = join(dirname(path), `.${basename(path)}.tmp`);
  const handle = await open(temporary, 'w');
  try {
    await handle.writeFile(bytes);
    await wrapSyncError(path, handle.sync());
  } catch (error) {
    // What found no room doesn't keep any.
    if (isDiskFull(error)) await unlink(temporary);
    throw error;
  } finally {
    await handle.close();
  }
  await rename(temporary, path);
  await wrapSyncError(path, syncDirectory(dirname(path)));
}

/** A sync that fails is told apart from a write that does: it is never tried again. */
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
