/** A data folder has one process at a time, and none that is dead: whatever its pid file says. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { lockDirectory, rejectIfDirectoryLocked } from '../../src/runtime/directory-lock.js';
import { openProcessDirectory } from '../../src/runtime/process.js';
import { temporaryDirectory } from '../../testkit/directories.js';

test('a folder is held until it is given back, by any of its names', async (context) => {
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

test('a holder that was killed holds nothing', async (context) => {
  const directory = temporaryDirectory(context);
  const lock = new URL('../../src/runtime/directory-lock.js', import.meta.url).href;
  const script = `const { lockFolder } = await import(${JSON.stringify(lock)});
    await lockFolder(${JSON.stringify(directory)}); console.log('held'); setInterval(() => {}, 1000);`;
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

test('the pid of a process that has nothing to do with the folder holds nobody up', async (context) => {
  const dataDir = temporaryDirectory(context);
  // As a container finds it after an unclean stop: this number is now a Talus process of another folder, or one of its threads.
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
