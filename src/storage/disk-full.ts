/**
 * Recognizes the errors of a full disk among all other failures of a disk.
 *
 * A write that found no space was not acknowledged: its beginning can be cut off, and the write tried again. After any other failure the content of the disk is
 * unknown. A failed sync is such a failure, whatever its error: the pages that it was to write may be gone from memory without being on the disk, and the
 * next sync would succeed.
 */

const DISK_FULL_CODES: ReadonlySet<unknown> = new Set(['ENOSPC', 'EDQUOT']);
/** Texts of the system's errors: LevelDB reports no codes. */
const DISK_FULL_MESSAGE = /no space left on device|disk quota exceeded/i;

/** A sync failed. This is final, even if there was no space. */
export class SyncFailed extends Error {
  override readonly name = 'SyncFailed';

  constructor(path: string, error: unknown) {
    super(`failed to sync ${path}: ${error instanceof Error ? error.message : String(error)}`);
  }
}

/** The disk is full, and the caller did not want to wait until it is not. */
export class DiskFull extends Error {
  override readonly name = 'DiskFull';
}

/** Whether a write failed because the disk is full, and for no other reason. */
export function isDiskFull(error: unknown): boolean {
  if (error instanceof DiskFull) return true;
  if (!(error instanceof Error) || error instanceof SyncFailed) return false;
  if ('code' in error && DISK_FULL_CODES.has(error.code)) return true;
  return DISK_FULL_MESSAGE.test(error.message) || (error.cause !== undefined && isDiskFull(error.cause));
}
