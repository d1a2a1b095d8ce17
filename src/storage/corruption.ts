/**
 * Corruption errors: what was written cannot be read back. Corruption has its own error class because it is
 * handled differently from other disk failures. A failed write stops the process, whereas a corrupt replica is
 * rebuilt from its peers (docs/internals/corruption.md).
 */
export class CorruptionError extends Error {
  override readonly name = 'CorruptionError';
}

/** Linux's EBADMSG and EUCLEAN, with which a file system rejects its own metadata. Node.js has no names for them. */
const BAD_SECTOR_ERRNOS: readonly unknown[] = [-74, -117];
/** LevelDB reports system errors only as text. */
const UNREADABLE_TABLE =
  /\d\.ldb: (Input\/output error|I\/O error|No such file|Bad message|Structure needs cleaning)/;

/** Returns true if a read failed because the disk cannot return the data. */
export function isBadSector(error: unknown): boolean {
  const { code, errno } = (error ?? {}) as NodeJS.ErrnoException;
  return code === 'EIO' || BAD_SECTOR_ERRNOS.includes(errno);
}

/** A rejection handler for the read of a file that is only a hint. */
export function ignoreBadSector(error: unknown): undefined {
  if (!isBadSector(error)) throw error;
}

export function ignoreMissing(error: NodeJS.ErrnoException): undefined {
  if (error.code !== 'ENOENT') throw error;
}

/** Converts the failed read of a file that must exist to a `CorruptionError`, unless it has another cause. */
export function toReadError(path: string, error: unknown): unknown {
  const { code } = error as NodeJS.ErrnoException;
  if (code === 'ENOENT') return new CorruptionError(`${path} is missing`);
  return isBadSector(error) ? new CorruptionError(`${path} cannot be read (${code})`) : error;
}

/** A rejection handler that returns corruption as a value, and rethrows any other error. */
export function catchCorruption(error: unknown): Error {
  if (!isCorruption(error)) throw error;
  return error;
}

/** Returns true if the error indicates corrupt data, whether Talus or LevelDB detected it. */
export function isCorruption(error: unknown): error is Error {
  if (!(error instanceof Error)) return false;
  const codes = errorCodes(error);
  if (codes.includes('LEVEL_IO_ERROR')) return UNREADABLE_TABLE.test(error.message);
  return error instanceof CorruptionError || codes.includes('LEVEL_CORRUPTION');
}

/**
 * Returns the codes of the error and of its chain of causes. abstract-level wraps LevelDB's error when
 * opening a database fails.
 */
function errorCodes(error: Error): readonly unknown[] {
  const codes: unknown[] = 'code' in error ? [error.code] : [];
  return error.cause instanceof Error ? [...codes, ...errorCodes(error.cause)] : codes;
}
