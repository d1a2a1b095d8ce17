/** Lists the files that `npm pack` would include, and the imports between them. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';

interface Listing {
  readonly files: readonly { readonly path: string }[];
}

/**
 * Returns the paths relative to the package root. It does not build, so it reflects the existing build
 * output.
 */
export function packedFiles(): readonly string[] {
  const args = ['pack', '--dry-run', '--json', '--ignore-scripts'];
  const text = execFileSync('npm', args, { cwd: packageRoot(), encoding: 'utf8', stdio: 'pipe' });
  // npm returns a list or, since version 12, an object keyed by package name.
  const [listing] = Object.values(JSON.parse(text) as Record<string, Listing>);
  return listing!.files.map(({ path }) => path);
}

export interface Reference {
  readonly from: string;
  /** A file of the package, or the name of another package. */
  readonly to: string;
}

const IMPORT =
  /\bfrom\s*['"]([^'"\n]+)['"]|\b(?:import|require)\(\s*['"]([^'"\n]+)['"]\s*\)|^import ['"]([^'"\n]+)['"]/gm;

/** Returns the imports of a compiled file or declaration file, excluding Node.js built-in modules. */
export function referencesOf(path: string): readonly Reference[] {
  const text = readFileSync(join(packageRoot(), path), 'utf8').replace(/^\s*(\/\/|\/?\*).*$/gm, '');
  return [...text.matchAll(IMPORT)]
    .map(([, from, call, bare]) => from ?? call ?? bare!)
    .filter((target) => !target.startsWith('node:'))
    .map((target) => ({ from: path, to: target.startsWith('.') ? fileAt(path, target) : packageAt(target) }));
}

function fileAt(path: string, target: string): string {
  const file = posix.join(posix.dirname(path), target);
  return path.endsWith('.d.ts') ? file.replace(/\.js$/, '.d.ts') : file;
}

function packageAt(target: string): string {
  return target
    .split('/')
    .slice(0, target.startsWith('@') ? 2 : 1)
    .join('/');
}
