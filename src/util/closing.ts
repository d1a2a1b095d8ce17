/**
 * Helpers for closing resources on error paths. Node.js throws an uncaught exception when it garbage collects an open
 * `FileHandle`, so the owner of a file must close it even after a failure.
 *
 * A disposal that fails after another error wraps both in a `SuppressedError`, which has neither the code nor the
 * message that callers rely on. These helpers keep the first error instead.
 */

/** Closes a resource whose failure to close loses nothing, or would hide the error that is being handled. */
export function closeQuietly(resource: { close(): Promise<void> } | undefined): Promise<void> | undefined {
  return resource?.close().catch(() => {});
}

/** Runs the steps in order, even if some fail. Rejects with the first error. */
export async function closeInOrder(steps: readonly (() => Promise<unknown> | undefined)[]): Promise<void> {
  const errors: unknown[] = [];
  for (const step of steps) {
    try {
      await step();
    } catch (error) {
      errors.push(error);
    }
  }
  if (errors.length > 0) throw errors[0];
}

/** Returns the error with which a block failed, without those of the disposals that followed. */
export function firstError(error: unknown): unknown {
  return error instanceof SuppressedError ? firstError(error.suppressed) : error;
}
