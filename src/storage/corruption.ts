/**
 * Corruption errors: the data read from disk differs from what was written. Corruption has its own error
 * class because it is handled differently from other disk failures. An I/O error stops the process, whereas a
 * corrupt replica is quarantined and rebuilt from its peers.
 */
export class CorruptionError extends Error {
  override readonly name = 'CorruptionError';
}

/** Returns true if the error indicates corrupt data, whether Talus or LevelDB detected it. */
export function isCorruption(error: unknown): error is Error {
  if (!(error instanceof Error)) return false;
  return error instanceof CorruptionError || errorCodes(error).includes('LEVEL_CORRUPTION');
}

/**
 * Returns the codes of the error and of its chain of causes. abstract-level wraps LevelDB's error when
 * opening a database fails.
 */
function errorCodes(error: Error): readonly unknown[] {
  const codes: unknown[] = 'code' in error ? [error.code] : [];
  return error.cause instanceof Error ? [...codes, ...errorCodes(error.cause)] : codes;
}
