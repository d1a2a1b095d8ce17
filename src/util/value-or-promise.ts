/**
 * Returns the value that `start` passes to `done`. The value is returned directly if `done` is called
 * synchronously, and as a promise otherwise.
 */
export function valueOrPromise<T>(start: (done: (value: T) => void) => void): T | Promise<Awaited<T>> {
  const syncResult: T[] = [];
  let resolve: ((value: T) => void) | undefined;
  start((value) => {
    if (resolve === undefined) syncResult.push(value);
    else resolve(value);
  });
  if (syncResult.length > 0) return syncResult[0]!;
  return new Promise<T>((resolvePromise) => {
    resolve = resolvePromise;
  }) as Promise<Awaited<T>>;
}
