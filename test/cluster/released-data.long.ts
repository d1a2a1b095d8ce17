/**
 * Checks on-disk compatibility. A data directory left by a released version, after a clean stop or a kill,
 * must open with all its data and without manual steps.
 *
 * The directories are stored next to the checkout, one per released commit, each with a program that reads
 * the data back. The test is skipped if there are none.
 */
import assert from 'node:assert/strict';
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { run } from '../../testkit/child.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { clusterForTest } from '../../testkit/fixtures.js';
import { RELEASES } from './released/contents.js';

const RELEASED = join(packageRoot(), '..', 'shared', 'testdata', 'released');
const ARCHIVE = /\.tar\.gz$/;

const archives = existsSync(RELEASED)
  ? readdirSync(RELEASED, { withFileTypes: true })
      .filter((entry) => entry.isDirectory())
      .flatMap(({ name }) => archivesIn(join(RELEASED, name)))
  : [];

function archivesIn(directory: string): readonly { readonly directory: string; readonly archive: string }[] {
  return readdirSync(directory)
    .filter((name) => ARCHIVE.test(name))
    .map((archive) => ({ directory, archive }));
}

test('the data directories of all released versions are available', {
  skip:
    archives.length === 0 &&
    'the released data directories are missing. See Optional test dependencies in CONTRIBUTING.md.',
}, () => {
  const missing = RELEASES.filter((commit) => !archives.some(({ directory }) => directory.endsWith(commit)));
  assert.deepEqual(missing, []);
});

for (const { directory, archive } of archives) {
  test(`${join(directory, archive).slice(RELEASED.length + 1)} opens with all its data`, async (t) => {
    const workDirectory = temporaryDirectory(t);
    const unpacked = await run('tar', ['-xzf', join(directory, archive), '-C', workDirectory]);
    assert.equal(unpacked.code, 0, unpacked.stderr);
    const cluster = await clusterForTest(t, { directory: workDirectory });
    const program = [
      join(directory, 'read-back.mjs'),
      `${cluster.port}`,
      'check',
      join(directory, 'expected.json'),
    ];
    const assertContents = async (): Promise<void> => {
      const { code, stdout, stderr } = await run(process.execPath, program);
      assert.equal(code, 0, stdout + stderr);
      assert.match(stdout, /^(\d+) of \1 reads as stored$/m);
    };
    await assertContents();
    // The data must also survive splits and merges.
    for (const slots of ['24', '5']) {
      const args = ['table', 'slots', 'default', slots, '--wait', '--timeout', '300'];
      const changed = await cluster.talus(...args);
      assert.equal(changed.code, 0, changed.stdout + changed.stderr);
      await assertContents();
    }
  });
}
