/**
 * The file system interface used by the binlog, the value log and a node's metadata files. It is injected so that the
 * simulator can replace the real file system. Paths are relative to the root directory of the `Files`
 * instance.
 *
 * Every implementation must satisfy this contract, and all of them run the same test suite:
 * - Appended data is guaranteed to survive a crash only after a later `sync` of the same file has resolved.
 * - After a crash, unsynced data may be partially present, and the file may end in zeros that were never
 *   appended.
 * - Creating, renaming or removing a file is durable only after a later `syncDirectory` of its directory has
 *   resolved.
 * - Callers must close each file that they open, even after a failure (`util/closing.ts`). `close` releases the file
 *   even if it rejects.
 * - Callers must not overlap operations on the same file.
 * - A failed `append` or `sync` is fatal. The caller stops the process, because the contents of the disk are
 *   then unknown ("fsyncgate").
 * - The exception is an `append` that ran out of space (`isDiskFull`). It may have been partially written,
 *   and may be retried after a `truncate`. A `sync` never fails with an `isDiskFull` error.
 */
export interface Files {
  /**
   * Creates a directory if it does not exist. Removes any temporary files that a crash during
   * `writeFileAtomic` left in it.
   */
  createDirectory(path: string): Promise<void>;
  /**
   * Returns the sorted file names (not paths) in a directory, or an empty array if the directory does not
   * exist.
   */
  list(directory: string): Promise<readonly string[]>;
  /** Creates an empty file and opens it for appending. Rejects with EEXIST if the file exists. */
  create(path: string): Promise<AppendFile>;
  /** Opens an existing file for appending. */
  open(path: string): Promise<AppendFile>;
  /**
   * Reads a byte range. Returns fewer than `length` bytes only at the end of the file. If given, `allocate`
   * supplies the buffer, which must have at least the requested size.
   */
  read(
    path: string,
    offset: number,
    length: number,
    allocate?: (lengthBytes: number) => Buffer,
  ): Promise<Buffer>;
  /** Like `read`, but blocks the event loop. */
  readNow?(path: string, offset: number, length: number): Buffer;
  /** Opens an existing file for many reads, which may overlap with each other and with appends. */
  openForReading(path: string): Promise<ReadFile>;
  /** Returns the contents of a file, or undefined if the file does not exist. */
  readFile(path: string): Promise<Buffer | undefined>;
  /**
   * Replaces the contents of a file atomically and durably: writes a temporary file, syncs it, renames it,
   * and syncs the directory.
   */
  writeFileAtomic(path: string, bytes: Uint8Array): Promise<void>;
  /** Deletes a file. Its space may be freed later, and a read of it that is still in progress may end early. */
  remove(path: string): Promise<void>;
  syncDirectory(directory: string): Promise<void>;
  /** Returns the free space of the file system. */
  freeBytes(): Promise<number>;
}

export interface ReadFile {
  /** Reads a byte range. Returns fewer than `length` bytes only at the end of the file. */
  read(offset: number, length: number): Promise<Buffer>;
  /** Like `read`, but blocks the event loop. Fills `into` from its start, and returns the number of bytes read. */
  readNow(offset: number, length: number, into: Buffer): number;
  /** Must not be called while a read is in flight. */
  close(): Promise<void>;
}

export interface AppendFile {
  /** The size of the file, including appended data. */
  readonly lengthBytes: number;
  /**
   * Appends data. `syncLater` indicates that no sync follows immediately, so the write itself need not be
   * durable.
   */
  append(chunks: readonly Uint8Array[], options?: { readonly syncLater?: boolean }): Promise<void>;
  sync(): Promise<void>;
  /** Truncates the file. The new length is durable after the next `sync`. */
  truncate(lengthBytes: number): Promise<void>;
  close(): Promise<void>;
}
