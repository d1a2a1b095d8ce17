/**
 * Checks that stored data and password hashes are unreadable for other users of the machine, also in
 * directories created by earlier versions.
 */
import assert from 'node:assert/strict';
import { chmod, mkdir, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { openProcessDirectory } from '../../src/runtime/process.js';
import { temporaryDirectory } from '../../testkit/directories.js';

const permissionsOf = async (path: string): Promise<string> => ((await stat(path)).mode & 0o777).toString(8);

async function openAndClose(dataDir: string): Promise<void> {
  const directory = await openProcessDirectory({ dataDir, process: 'test', logTo: 'file', logLevel: 'info' });
  directory.log.info('a line');
  await directory.close();
}

test('a new or world-readable data directory is made private at startup', async (context) => {
  const directory = temporaryDirectory(context);
  await openAndClose(join(directory, 'new'));
  assert.deepEqual(
    [await permissionsOf(join(directory, 'new')), await permissionsOf(join(directory, 'new', 'log'))],
    ['700', '600'],
  );
  const old = join(directory, 'old');
  await mkdir(join(old, 'engine'), { recursive: true });
  await writeFile(join(old, 'topology.json'), '{}');
  for (const [name, mode] of [
    ['', 0o755],
    ['engine', 0o755],
    ['topology.json', 0o644],
  ] as const)
    await chmod(join(old, name), mode);
  await openAndClose(old);
  const permissions = [old, join(old, 'engine'), join(old, 'topology.json')].map(permissionsOf);
  assert.deepEqual(await Promise.all(permissions), ['700', '700', '600']);
});

test('a directory with unrelated files keeps its permissions, and so do those files', async (context) => {
  const directory = join(temporaryDirectory(context), 'shared');
  await mkdir(directory);
  await writeFile(join(directory, 'page.html'), '');
  await chmod(directory, 0o755);
  await chmod(join(directory, 'page.html'), 0o644);
  await openAndClose(directory);
  assert.deepEqual(
    [await permissionsOf(directory), await permissionsOf(join(directory, 'page.html'))],
    ['755', '644'],
  );
  assert.equal(await permissionsOf(join(directory, 'log')), '600');
});
