/** Tests the data directory lock. Only one live process can hold it, regardless of what the pid file says. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { lockDirectory, rejectIfDirectoryLocked } from '../../src/runtime/directory-lock.js';
import { openProcessDirectory } from '../../src/runtime/process.js';
import { temporaryDirectory } from '../../testkit/directories.js';

test('a directory stays locked until it is released, also through a symbolic link', async (context) => {
  const directory = temporaryDirectory(context);
  const unlock = await lockDirectory(directory);
  await assert.rejects(
    rejectIfDirectoryLocked(directory),
    /^Error: data-dir .* is in use by another process$/,
  );
  await writeFile(join(directory, 'pid'), '4711\n');
  await symlink(directory, `${directory}/itself`);
  await assert.rejects(lockDirectory(`${directory}/itself`), /is in use by process 4711$/);
  await unlock();
  await rejectIfDirectoryLocked(directory);
  await rejectIfDirectoryLocked(`${directory}/none`);
});

test('the lock is released when its holder is killed', async (context) => {
  const directory = temporaryDirectory(context);
  const lock = new URL('../../src/runtime/directory-lock.js', import.meta.url).href;
  const script = `const { lockDirectory } = await import(${JSON.stringify(lock)});
    await lockDirectory(${JSON.stringify(directory)}); console.log('held'); setInterval(() => {}, 1000);`;
  const holder = spawn(process.execPath, ['--input-type=module', '-e', script], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  context.after(() => holder.kill('SIGKILL'));
  await once(holder.stdout, 'data');
  await assert.rejects(lockDirectory(directory), /in use/);
  holder.kill('SIGKILL');
  await once(holder, 'close');
  await (await lockDirectory(directory))();
});

test('a stale pid file that names an unrelated process does not block startup', async (context) => {
  const dataDir = temporaryDirectory(context);
  // After an unclean container stop, the stored process ID may belong to another Talus process or to one of
  // its threads.
  const other = spawn(process.execPath, ['-e', 'setInterval(() => {}, 1000)', 'talus'], { stdio: 'ignore' });
  context.after(() => other.kill('SIGKILL'));
  await writeFile(join(dataDir, 'pid'), `${other.pid}\n`);
  const directory = await openProcessDirectory({
    dataDir,
    process: 'node-1',
    logTo: 'file',
    logLevel: 'info',
  });
  await directory.close();
});
