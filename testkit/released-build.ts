/**
 * Builds a released version from the repository's history, so that tests can run it alongside the current
 * one.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync, symlinkSync, unlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { packageRoot } from '../src/rpc/grpc/package-root.js';

// install.sh reads the commits from these lines.
export const FIRST_RELEASE = '1ff0f60';
export const SECOND_RELEASE = '859279b';
export const THIRD_RELEASE = '55e83d6';
export const FOURTH_RELEASE = 'b4ca3cf';
export const FIFTH_RELEASE = '459a7a8';
/** The only release from which a rolling upgrade is supported. */
export const PREVIOUS_RELEASE = FIFTH_RELEASE;

export const NO_RELEASES = 'the released versions are not installed. Run: testkit/install.sh releases';

export interface ReleasedBuild {
  /** The path of the build's `bin/talus.js`. */
  readonly program: string;
  remove(): void;
}

/**
 * Builds the commit with the current tools. The build runs with the libraries that it was released with,
 * because some of them decide what a replica stores. Returns undefined if those are not installed.
 */
export function buildReleased(commit: string = FIRST_RELEASE): ReleasedBuild | undefined {
  const root = packageRoot();
  const libraries = join(root, '.out', 'releases', commit);
  if (!existsSync(join(libraries, 'installed'))) return undefined;
  const directory = mkdtempSync(join(tmpdir(), 'talus-released-'));
  const archive = execFileSync('git', ['-C', root, 'archive', commit], { maxBuffer: 1 << 28 });
  execFileSync('tar', ['x', '-C', directory], { input: archive });
  const packages = join(directory, 'node_modules');
  symlinkSync(join(root, 'node_modules'), packages);
  const kernelGenerator = join(directory, 'bin', 'generate-kernel.js');
  if (existsSync(kernelGenerator)) execFileSync(process.execPath, [kernelGenerator]);
  const project = join(directory, 'tsconfig.released.json');
  const compilerOptions = { declaration: false, sourceMap: false };
  writeFileSync(project, JSON.stringify({ extends: './tsconfig.json', compilerOptions, include: ['src'] }));
  execFileSync(process.execPath, [join(packages, 'typescript', 'bin', 'tsc'), '-p', project, '--noCheck']);
  unlinkSync(packages);
  symlinkSync(join(libraries, 'node_modules'), packages);
  return {
    program: join(directory, 'bin', 'talus.js'),
    remove: () => rmSync(directory, { recursive: true, force: true }),
  };
}
