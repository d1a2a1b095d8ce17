/**
 * Assertions that stay enabled in production. A violated invariant stops the process and reports the relevant
 * values, because continuing could turn one wrong step into data loss.
 */
export class InvariantError extends Error {
  override readonly name = 'InvariantError';
}

/** Throws an `InvariantError` that includes `fields` in its message, unless `condition` is true. */
export function invariant(
  condition: boolean,
  message: string,
  fields?: Readonly<Record<string, unknown>>,
): asserts condition {
  if (!condition) throw new InvariantError(fields ? `${message} ${JSON.stringify(fields)}` : message);
}

/** Asserts exhaustiveness in the default branch of a switch over a union type. */
export function unreachable(value: never): never {
  throw new InvariantError(`unreachable: ${JSON.stringify(value)}`);
}
