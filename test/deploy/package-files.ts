/**
 * What `npm pack` would put into the package, as built; and who imports what in it.
 */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';

interface Listing {
  readonly files: readonly { readonly path: string }[];
}

/** Paths below the package's root. Nothing is built for it: what the build left is what is looked at. */
export function packedFiles(): readonly string[] {
  const words = ['pack', '--dry-run', '--json', '--ignore-scripts'];
  const text = execFileSync('npm', words, { cwd: packageRoot(), encoding: 'utf8', stdio: 'pipe' });
  // npm answers with a list or, from version 12 on, with an object by package name.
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

/** Of compiled code and its declarations; Node's own modules are left out. */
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
