/**
 * Groups test files so that several run in one process. Node's test runner starts a process for each file, and
 * for a small test file, loading the source takes longer than running the tests.
 */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';

const BATCH_FILES_MAX = 16;
/** Code that starts processes or servers, or needs programs from the system. */
const EXTERNAL = /from '(node:child_process|playwright-core|[./]+testkit\/)/;
/** Hooks outside of a test would apply to all files of a batch. */
const TOP_LEVEL_HOOK = /^(before|after)(Each)?\(/m;
const RELATIVE_IMPORT = /from '(\.[^']+\.js)'/g;

/** Returns true if neither the compiled test file nor its helpers use anything outside of the process. */
export function isSelfContained(path: string): boolean {
  const files = new Set([path]);
  for (const file of files) {
    const text = readFileSync(file, 'utf8');
    if (EXTERNAL.test(text) || TOP_LEVEL_HOOK.test(text)) return false;
    for (const [, target] of text.matchAll(RELATIVE_IMPORT)) {
      const helper = join(dirname(file), target!);
      if (!target!.includes('../src/') && existsSync(helper)) files.add(helper);
    }
  }
  return true;
}

/** Splits sorted paths into batches. A batch never spans directories. */
export function groupIntoBatches(paths: readonly string[]): string[][] {
  const batches: string[][] = [];
  for (const path of paths) {
    const last = batches.at(-1);
    if (last !== undefined && last.length < BATCH_FILES_MAX && dirname(last[0]!) === dirname(path))
      last.push(path);
    else batches.push([path]);
  }
  return batches;
}

/** Returns the source of a module that runs the tests of all the files. */
export function batchModule(paths: readonly string[]): string {
  return paths.map((path) => `import ${JSON.stringify(pathToFileURL(path).href)};\n`).join('');
}
