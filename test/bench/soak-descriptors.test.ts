/** Tests that the soak test tells leaked file descriptors from those that cache live table files. */
import assert from 'node:assert/strict';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { countDescriptors } from '../../bench/soak/descriptors.js';
import { Child } from '../../testkit/child.js';
import { temporaryDirectory } from '../../testkit/directories.js';

test('only three descriptors of each live table count as cached', async (context) => {
  const cwd = temporaryDirectory();
  const holding = async (files: string): Promise<number> => {
    const child = new Child(['sh', '-c', `exec ${files}; echo ready; kill -STOP $$`], { cwd });
    context.after(() => child.stop('SIGKILL'));
    await child.waitFor(/ready/);
    return child.pid;
  };
  const { handles } = countDescriptors(await holding(''));
  const pid = await holding('3>1.ldb 4<1.ldb 5<1.ldb 6<1.ldb 7>2.ldb 8<2.ldb 9>3.vlog');
  assert.deepEqual(countDescriptors(pid), { tables: 5, handles: handles + 2 });
  rmSync(join(cwd, '2.ldb'));
  assert.deepEqual(countDescriptors(pid), { tables: 3, handles: handles + 4 });
});
