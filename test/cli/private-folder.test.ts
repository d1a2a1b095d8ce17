/** What users store, and the hashes of their passwords, is closed to other users of the machine: also in folders of earlier versions. */
import assert from 'node:assert/strict';
import { chmod, mkdir, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { openProcessFolder } from '../../src/runtime/process.js';
import { temporaryFolder } from '../pm/real.js';

const rightsOf = async (path: string): Promise<string> => ((await stat(path)).mode & 0o777).toString(8);

async function opened(dataDir: string): Promise<void> {
  const folder = await openProcessFolder({ dataDir, process: 'test', logTo: 'file', logLevel: 'info' });
  folder.log.info('a line');
  await folder.close();
}

test('a new data folder, and one that was open to everybody, are closed at the start', async (context) => {
  const folder = await temporaryFolder(context);
  await opened(join(folder, 'new'));
  assert.deepEqual(
    [await rightsOf(join(folder, 'new')), await rightsOf(join(folder, 'new', 'log'))],
    ['700', '600'],
  );
  const old = join(folder, 'old');
  await mkdir(join(old, 'engine'), { recursive: true });
  await writeFile(join(old, 'topology.json'), '{}');
  for (const [name, mode] of [
    ['', 0o755],
    ['engine', 0o755],
    ['topology.json', 0o644],
  ] as const)
    await chmod(join(old, name), mode);
  await opened(old);
  const rights = [old, join(old, 'engine'), join(old, 'topology.json')].map(rightsOf);
  assert.deepEqual(await Promise.all(rights), ['700', '700', '600']);
});

test('a folder that holds files of others keeps its rights, and so do these', async (context) => {
  const folder = join(await temporaryFolder(context), 'shared');
  await mkdir(folder);
  await writeFile(join(folder, 'page.html'), '');
  await chmod(folder, 0o755);
  await chmod(join(folder, 'page.html'), 0o644);
  await opened(folder);
  assert.deepEqual([await rightsOf(folder), await rightsOf(join(folder, 'page.html'))], ['755', '644']);
  assert.equal(await rightsOf(join(folder, 'log')), '600');
});
