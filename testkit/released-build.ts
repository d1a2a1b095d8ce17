/**
 * Builds a released version from the repository's history, so that tests can run it alongside the current
 * one.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { packageRoot } from '../src/rpc/grpc/package-root.js';

const FIRST_RELEASE = '1ff0f60';
export const SECOND_RELEASE = '859279b';
export const THIRD_RELEASE = '55e83d6f';
export const FOURTH_RELEASE = 'b4ca3cf1';

export const NO_HISTORY = 'the released versions are not in this clone. Run: git fetch --unshallow';

export interface ReleasedBuild {
  /** The path of the build's `bin/talus.js`. */
  readonly program: string;
  remove(): void;
}

/**
 * Builds the commit. Returns undefined if the commit is not available, as in a shallow clone or outside a
 * repository.
 */
export function buildReleased(commit: string = FIRST_RELEASE): ReleasedBuild | undefined {
  const root = packageRoot();
  const git = (...args: string[]) =>
    execFileSync('git', ['-C', root, ...args], { stdio: ['ignore', 'pipe', 'ignore'], maxBuffer: 1 << 28 });
  let archive: Buffer;
  try {
    archive = git('archive', commit);
  } catch {
    return undefined;
  }
  const directory = mkdtempSync(join(tmpdir(), 'talus-released-'));
  execFileSync('tar', ['x', '-C', directory], { input: archive });
  // Reuse the current node_modules. Dependencies have only been added since the release.
  const packages = join(root, 'node_modules');
  if (!existsSync(packages)) throw new Error(`${packages} is missing`);
  symlinkSync(packages, join(directory, 'node_modules'));
  const project = join(directory, 'tsconfig.released.json');
  const compilerOptions = { declaration: false, sourceMap: false };
  writeFileSync(project, JSON.stringify({ extends: './tsconfig.json', compilerOptions, include: ['src'] }));
  execFileSync(process.execPath, [join(packages, 'typescript', 'bin', 'tsc'), '-p', project, '--noCheck']);
  return {
    program: join(directory, 'bin', 'talus.js'),
    remove: () => rmSync(directory, { recursive: true, force: true }),
  };
}
