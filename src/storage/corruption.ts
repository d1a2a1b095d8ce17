/**
 * Damaged data: what was read is not what was written. It is a class of its own because it is handled differently: a failing disk stops the
 * process, but a replica with damaged data is closed and rebuilt from its peers.
 */
export class DamageError extends Error {
  override readonly name = 'DamageError';
}

/** Whether the error means damaged data, also when LevelDB has reported it. */
export function isDamage(why: unknown): why is Error {
  if (!(why instanceof Error)) return false;
  return why instanceof DamageError || codesOf(why).includes('LEVEL_CORRUPTION');
}

/** abstract-level wraps the engine's error when it can't open. */
function codesOf(why: Error): readonly unknown[] {
  const codes: unknown[] = 'code' in why ? [why.code] : [];
  return why.cause instanceof Error ? [...codes, ...codesOf(why.cause)] : codes;
}
