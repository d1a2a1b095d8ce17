/**
 * Writes a package that has the project's `start` script and makes its commands available to npx. Using a
 * separate package avoids triggering a build.
 */
import { mkdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { TALUS } from '../../testkit/admin.js';

export async function writePackage(directory: string): Promise<string> {
  const own = JSON.parse(await readFile(join(packageRoot(), 'package.json'), 'utf8')) as {
    scripts: { start: string };
  };
  const scripts = {
    start: own.scripts.start.replace('node bin/prepare.js', 'true').replace('bin/talus.js', TALUS),
  };
  await writeFile(
    join(directory, 'package.json'),
    JSON.stringify({ name: 'shop', version: '1.0.0', scripts }),
  );
  const commands = join(directory, 'node_modules', '.bin');
  await mkdir(commands, { recursive: true });
  await symlink(TALUS, join(commands, 'talus'));
  await symlink(join(packageRoot(), 'node_modules', '.bin', 'buf'), join(commands, 'buf'));
  return directory;
}
