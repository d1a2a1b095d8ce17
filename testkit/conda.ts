/** Programs from conda-forge for long tests. They are kept in `.out/`, so only the first run downloads them. */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { packageRoot } from '../src/rpc/grpc/package-root.js';

const INSTALL_MS_MAX = 300_000;

/** Why conda-forge cannot be used here; undefined if it can. */
export function reasonNoConda(): string | undefined {
  return spawnSync('micromamba', ['--version']).status === 0 ? undefined : 'micromamba is not installed';
}

/** Installs the package that `spec` selects, and returns the path of one of its programs. Throws if that fails. */
export function condaProgram(spec: string, program: string): string {
  const prefix = join(packageRoot(), '.out', 'conda', spec.replace(/[^\w.]+/g, '-'));
  const path = join(prefix, 'bin', program);
  if (existsSync(path)) return path;
  rmSync(prefix, { recursive: true, force: true });
  mkdirSync(dirname(prefix), { recursive: true });
  const args = ['create', '-y', '-q', '-p', prefix, '-c', 'conda-forge', spec];
  const { status, stderr } = spawnSync('micromamba', args, { encoding: 'utf8', timeout: INSTALL_MS_MAX });
  if (status !== 0) throw new Error(`micromamba could not install ${spec}: ${stderr}`);
  return path;
}
