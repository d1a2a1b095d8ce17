/**
 * Damaged data: what was read is not what was written. It is a class of its own because it is handled differently: a failing disk stops the
 * process, but a replica with damaged data is closed and rebuilt from its peers.
 */
export class CorruptionError extends Error {
  override readonly name = 'DamageError';
}

/** Whether the error means damaged data, also when LevelDB has reported it. */
export function isCorruption(error: unknown): error is Error {
  if (!(error instanceof Error)) return false;
  return error instanceof CorruptionError || errorCodes(error).includes('LEVEL_CORRUPTION');
}

/** abstract-level wraps the engine's error when it can't open. */
function errorCodes(error: Error): readonly unknown[] {
  const codes: unknown[] = 'code' in error ? [error.code] : [];
  return error.cause instanceof Error ? [...codes, ...errorCodes(error.cause)] : codes;
}
