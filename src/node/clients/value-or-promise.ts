/** Returns the value that `start` passes to `done`: directly if it comes at once, else as a promise. */
export function nowOrLater<T>(start: (done: (value: T) => void) => void): T | Promise<Awaited<T>> {
  const found: T[] = [];
  let resolve: ((value: T) => void) | undefined;
  start((value) => {
    if (resolve === undefined) found.push(value);
    else resolve(value);
  });
  if (found.length > 0) return found[0]!;
  return new Promise<T>((later) => {
    resolve = later;
  }) as Promise<Awaited<T>>;
}
