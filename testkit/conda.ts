/** Finds the programs from conda-forge that `install.sh` has put into `.out/conda`. */
import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { packageRoot } from '../src/rpc/grpc/package-root.js';
import { findProgram } from './child.js';

export type FoundProgram = { readonly program: string } | { readonly reasonMissing: string };

/** `environment` is a name from `conda-packages.txt`. */
export function findCondaProgram(environment: string, program: string): FoundProgram {
  const listed = readFileSync(join(packageRoot(), 'testkit', 'conda-packages.txt'), 'utf8');
  assert.ok(listed.includes(`\n${environment} `), `${environment} is not in testkit/conda-packages.txt`);
  const prefix = join(packageRoot(), '.out', 'conda', environment);
  return existsSync(join(prefix, 'installed'))
    ? { program: join(prefix, 'bin', program) }
    : { reasonMissing: `${environment} is not installed. Run: testkit/install.sh conda ${environment}` };
}

/** Adds the environment to the PATH unless the program is already there. Returns the reason if that fails. */
export function addToPath(environment: string, program: string): string | undefined {
  if (findProgram(program) !== undefined) return undefined;
  const found = findCondaProgram(environment, program);
  if ('reasonMissing' in found) return found.reasonMissing;
  process.env.PATH += `:${join(found.program, '..')}`;
  return undefined;
}
