/**
 * Where the package lies on disk, whatever folder the compiled files were put in: the `.proto` files are read from
 * there at run time. Found by walking up to the package.json that bears the project's name, so that a dependency's or
 * a surrounding workspace's package.json is never mistaken for it.
 */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

let cachedRoot: string | undefined;
let cachedVersion: string | undefined;

/** The absolute path of the folder that holds `proto/` and the package.json named "talus". */
export function packageRoot(): string {
  cachedRoot ??= findPackageRoot(dirname(fileURLToPath(import.meta.url)));
  return cachedRoot;
}

/** The version that package.json states. */
export function packageVersion(): string {
  cachedVersion ??= readManifest(join(packageRoot(), 'package.json')).version ?? '0.0.0';
  return cachedVersion;
}

function findPackageRoot(start: string): string {
  for (let directory = start; ; directory = dirname(directory)) {
    const manifest = join(directory, 'package.json');
    if (existsSync(manifest) && readManifest(manifest).name === 'talus') return directory;
    if (dirname(directory) === directory) throw new Error(`no package.json named "talus" above ${start}`);
  }
}

function readManifest(path: string): { readonly name?: string; readonly version?: string } {
  return JSON.parse(readFileSync(path, 'utf8')) as { name?: string; version?: string };
}
