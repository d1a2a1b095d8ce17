/**
 * Wraps `Files` and `Engine` so that they report each failpoint (see failpoints.ts) to a listener.
 *
 * Each failpoint is reported three times: before the operation starts, while it is in flight and its outcome
 * is unknown, and after it completes but before the caller learns of that. The listener may crash the process
 * or the cluster at any of these moments.
 */
import { BOUNDS_FILE } from '../../src/storage/binlog/bounds.js';
import { BINLOG_DIRECTORY } from '../../src/storage/binlog/segment.js';
import type { Engine, EngineBatch } from '../../src/storage/engine/engine.js';
import type { AppendFile, Files } from '../../src/storage/files.js';
import { appendPointOf, BatchClassifier, type Failpoint, segmentOfPath } from './failpoints.js';

export const MOMENTS = ['before', 'during', 'after'] as const;
export type Moment = (typeof MOMENTS)[number];

export type Listener = (point: Failpoint, moment: Moment) => void;

async function withFailpoint<Value>(
  listen: Listener,
  point: Failpoint | undefined,
  work: () => Promise<Value>,
): Promise<Value> {
  if (point === undefined) return work();
  listen(point, 'before');
  const done = work();
  listen(point, 'during');
  const value = await done;
  listen(point, 'after');
  return value;
}

export function watchedFiles(files: Files, listen: Listener): Files {
  /** Directory changes that are not synced yet, oldest first. */
  const changed: Failpoint[] = [];
  const wrap = (path: string, file: AppendFile): AppendFile => {
    const segment = segmentOfPath(path);
    return segment === undefined ? file : new WatchedFile(segment, file, listen);
  };
  return {
    createDirectory: (path) => files.createDirectory(path),
    list: (directory) => files.list(directory),
    create: async (path) => {
      const isSegment = segmentOfPath(path) !== undefined;
      const file = await withFailpoint(listen, isSegment ? 'segment create' : undefined, () =>
        files.create(path),
      );
      if (isSegment) changed.push('segment name sync');
      return wrap(path, file);
    },
    open: async (path) => wrap(path, await files.open(path)),
    read: (path, offset, length) => files.read(path, offset, length),
    openForReading: (path) => files.openForReading(path),
    readFile: (path) => files.readFile(path),
    writeFileAtomic: (path, bytes) =>
      withFailpoint(listen, path === BOUNDS_FILE ? 'bounds' : undefined, () =>
        files.writeFileAtomic(path, bytes),
      ),
    remove: async (path) => {
      const isSegment = segmentOfPath(path) !== undefined;
      await withFailpoint(listen, isSegment ? 'segment remove' : undefined, () => files.remove(path));
      if (isSegment) changed.push('segment removal sync');
    },
    syncDirectory: (directory) => {
      const point = directory === BINLOG_DIRECTORY ? changed.shift() : undefined;
      return withFailpoint(listen, point, () => files.syncDirectory(directory));
    },
    freeBytes: () => files.freeBytes(),
  };
}

class WatchedFile implements AppendFile {
  /** The failpoint for syncing the last append. It is undefined until the first append. */
  private syncPoint: Failpoint | undefined;

  constructor(
    private readonly segment: number,
    private readonly file: AppendFile,
    private readonly listen: Listener,
  ) {}

  get lengthBytes(): number {
    return this.file.lengthBytes;
  }

  append(chunks: readonly Uint8Array[]): Promise<void> {
    const point = appendPointOf(this.segment, Buffer.concat(chunks));
    this.syncPoint = point.replace(/append$/, 'sync') as Failpoint;
    return withFailpoint(this.listen, point, () => this.file.append(chunks));
  }

  sync(): Promise<void> {
    return withFailpoint(this.listen, this.syncPoint, () => this.file.sync());
  }

  truncate(lengthBytes: number): Promise<void> {
    return this.file.truncate(lengthBytes);
  }

  close(): Promise<void> {
    return this.file.close();
  }
}

export async function watchedEngine(engine: Engine, listen: Listener): Promise<Engine> {
  const names = await BatchClassifier.of(engine);
  const write = (batch: EngineBatch, options: { readonly sync: boolean }): Promise<void> =>
    withFailpoint(listen, names.nameOf(batch), () => engine.write(batch, options));
  return {
    get: (key) => engine.get(key),
    getMany: (keys) => engine.getMany(keys),
    write,
    iterate: (range) => engine.iterate(range),
    close: () => engine.close(),
  };
}
