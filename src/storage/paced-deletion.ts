/**
 * Deletes large files without stalling other writes, like RocksDB's delete scheduler.
 *
 * A file system frees all blocks of a deleted file at once, and every sync waits meanwhile: about 100 ms for
 * 64 MiB on ext4 with `discard`. A large file is therefore unlinked while it is open, and then truncated in small
 * steps in the background. If the process exits first, the file system frees the rest.
 */
import { type FileHandle, open, unlink } from 'node:fs/promises';
import type { Job } from '../runtime/jobs/job.js';
import type { JobScheduler } from '../runtime/jobs/scheduler.js';
import { closeQuietly } from '../util/closing.js';

const STEP_BYTES = 1024 * 1024;
/** Smaller files are freed at once. */
export const PACED_BYTES_MIN = 8 * STEP_BYTES;
/** So are files that are deleted while this much is waiting to be freed. */
const BACKLOG_BYTES_MAX = 256 * STEP_BYTES;
/** With less free space than this, the space is needed more urgently than low latency. */
const FREE_BYTES_MIN = 4 * BACKLOG_BYTES_MAX;

export class PacedDeletion {
  private backlogBytes = 0;
  /** Resolves when all files that were deleted so far have been freed. */
  idle: Promise<void> = Promise.resolve();

  constructor(
    private readonly jobs: JobScheduler,
    private readonly freeBytes: () => Promise<number>,
  ) {}

  /** Resolves when the name is gone. The caller must have closed the file. */
  async remove(path: string): Promise<void> {
    await using stack = new AsyncDisposableStack();
    // A file that cannot be opened for writing may still be deletable.
    const handle = stack.adopt(await open(path, 'r+').catch(() => undefined), closeQuietly);
    await unlink(path);
    if (handle === undefined) return;
    const pacedBytes = await this.bytesToPace(handle);
    if (pacedBytes === 0) return;
    stack.move();
    this.backlogBytes += pacedBytes;
    this.idle = this.idle.then(() => this.shrink(handle, pacedBytes));
  }

  /** Returns the size of an unlinked file, or 0 if it must not be truncated in the background. */
  private async bytesToPace(handle: FileHandle): Promise<number> {
    const { size, nlink } = await handle.stat();
    // Truncating a file that has another hard link would destroy that copy.
    if (nlink > 0 || size < PACED_BYTES_MIN || this.backlogBytes >= BACKLOG_BYTES_MAX) return 0;
    return (await this.freeBytes()) < FREE_BYTES_MIN ? 0 : size;
  }

  /** Never rejects. After a failed truncation, closing the file frees the rest of it. */
  private async shrink(handle: FileHandle, sizeBytes: number): Promise<void> {
    const truncateInSteps = async (job: Job): Promise<void> => {
      for (let bytes = sizeBytes - STEP_BYTES; bytes > 0; bytes -= STEP_BYTES) {
        await handle.truncate(bytes);
        // The blocks are freed at the next sync, which would otherwise be that of a client's write.
        await handle.datasync();
        job.progress(sizeBytes - bytes, sizeBytes);
        await job.yield();
      }
    };
    const debt = (): number => Math.min(1, this.backlogBytes / BACKLOG_BYTES_MAX);
    const truncated = this.jobs.run({ kind: 'file-deletion', debt }, truncateInSteps);
    await Promise.allSettled([truncated.finally(() => handle.close())]);
    this.backlogBytes -= sizeBytes;
  }
}
