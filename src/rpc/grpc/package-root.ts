/**
 * Locates the root directory of the Talus package, from which the `.proto` files are read at run time. The
 * search walks up from this file to the package.json named "talus". It therefore works wherever the compiled
 * files are placed, and never picks the package.json of a dependency or of a surrounding workspace.
 */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

let cachedRoot: string | undefined;
let cachedVersion: string | undefined;

/** Returns the absolute path of the directory that contains `proto/` and the package.json named "talus". */
export function packageRoot(): string {
  cachedRoot ??= findPackageRoot(dirname(fileURLToPath(import.meta.url)));
  return cachedRoot;
}

/** Returns the version from package.json. */
export function packageVersion(): string {
  cachedVersion ??= readManifest(join(packageRoot(), 'package.json')).version ?? '0.0.0';
  return cachedVersion;
}

function findPackageRoot(start: string): string {
  for (let directory = start; ; directory = dirname(directory)) {
    const manifest = join(directory, 'package.json');
    if (existsSync(manifest) && readManifest(manifest).name === 'talus') return directory;
    if (dirname(directory) === directory)
      throw new Error(`cannot find the package.json of the "talus" package in any directory above ${start}`);
  }
}

function readManifest(path: string): { readonly name?: string; readonly version?: string } {
  return JSON.parse(readFileSync(path, 'utf8')) as { name?: string; version?: string };
}
