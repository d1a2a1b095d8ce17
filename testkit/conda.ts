/**
 * Programs from conda-forge for long tests. They are kept in `.out/`, so only the first run downloads them.
 */
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { packageRoot } from '../src/rpc/grpc/package-root.js';
import { findProgram, runSync } from './child.js';
import { removeDirectory } from './directories.js';

const INSTALL_TIMEOUT_MS = 300_000;

export type FoundProgram = { readonly program: string } | { readonly reasonMissing: string };

/** Returns the reason why conda-forge cannot be used here, or undefined if it can. */
export function reasonNoConda(): string | undefined {
  return findProgram('micromamba') === undefined ? 'micromamba is not installed' : undefined;
}

/** Installs the packages in `specs`, separated by spaces, and returns the path of one of their programs. */
export function condaProgram(specs: string, program: string): string {
  const prefix = join(packageRoot(), '.out', 'conda', specs.replace(/[^\w.]+/g, '-'));
  const path = join(prefix, 'bin', program);
  // An interrupted installation leaves no marker, and is repeated.
  const marker = join(prefix, 'installed');
  if (existsSync(marker)) return path;
  removeDirectory(prefix);
  mkdirSync(dirname(prefix), { recursive: true });
  const args = ['create', '-y', '-q', '-p', prefix, '-c', 'conda-forge', ...specs.split(' ')];
  runSync('micromamba', args, { timeout: INSTALL_TIMEOUT_MS });
  writeFileSync(marker, '');
  return path;
}

/** Like `condaProgram`, but returns a failure as a reason to skip the test. */
export function findCondaProgram(specs: string, program: string): FoundProgram {
  try {
    return { program: condaProgram(specs, program) };
  } catch (error) {
    return { reasonMissing: reasonNoConda() ?? (error as Error).message };
  }
}
