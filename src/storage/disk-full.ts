/**
 * Disk-full detection: distinguishes out-of-space errors, which are recoverable, from all other disk
 * failures.
 *
 * A write that ran out of space was never acknowledged, so the partial write can be truncated and retried.
 * After any other failure, the contents of the disk are unknown. That includes every failed sync, whatever
 * its error code: the kernel may have dropped the dirty pages without writing them, and the next sync would
 * then succeed.
 */

const DISK_FULL_CODES: ReadonlySet<unknown> = new Set(['ENOSPC', 'EDQUOT']);
/** Matches the operating system's error messages, because LevelDB does not report error codes. */
const DISK_FULL_MESSAGE = /no space left on device|disk quota exceeded/i;

/** A failed sync. It is always fatal, even if the cause was a full disk. */
export class SyncFailed extends Error {
  override readonly name = 'SyncFailed';

  constructor(path: string, error: unknown) {
    super(`failed to sync ${path}: ${error instanceof Error ? error.message : String(error)}`);
  }
}

/** The disk is full, and the caller chose not to wait for free space. */
export class DiskFull extends Error {
  override readonly name = 'DiskFull';
}

/** Returns true if a write failed only because the disk is full. */
export function isDiskFull(error: unknown): boolean {
  if (error instanceof DiskFull) return true;
  if (!(error instanceof Error) || error instanceof SyncFailed) return false;
  if ('code' in error && DISK_FULL_CODES.has(error.code)) return true;
  return DISK_FULL_MESSAGE.test(error.message) || (error.cause !== undefined && isDiskFull(error.cause));
}
