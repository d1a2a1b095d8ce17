/** Temporary directories. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';

/** Creates a directory that is removed when the test ends. Without a context, the caller must remove it. */
export function temporaryDirectory(context?: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'talus-test-'));
  // An `after` hook would run before the hooks that stop the processes which use the directory.
  context?.signal.addEventListener('abort', () => removeDirectory(directory));
  return directory;
}

/** Calls `work` with a new directory, and removes the directory afterwards. */
export function withDirectory<T>(work: (directory: string) => Promise<T>): Promise<T> {
  const directory = temporaryDirectory();
  return work(directory).finally(() => removeDirectory(directory));
}

export function removeDirectory(directory: string): void {
  rmSync(directory, { recursive: true, force: true, maxRetries: 10 });
}
