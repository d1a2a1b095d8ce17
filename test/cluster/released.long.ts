/**
 * Released is released: what an earlier version left on disk, stopped in order or killed, opens whole, without a step by hand.
 *
 * The folders lie beside the checkout, one a released commit, with the program that reads back what was stored. Where there are none the
 * test is skipped, and says so.
 */
import assert from 'node:assert/strict';
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { run } from '../../testkit/child.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { clusterForTest } from '../../testkit/fixtures.js';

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

test('released folders are there', { skip: archives.length === 0 && `none in ${RELEASED}` }, () => {});

for (const { directory, archive } of archives) {
  test(`${join(directory, archive).slice(RELEASED.length + 1)} opens whole`, async (t) => {
    const home = temporaryDirectory(t);
    const unpacked = await run('tar', ['-xzf', join(directory, archive), '-C', home]);
    assert.equal(unpacked.code, 0, unpacked.stderr);
    const cluster = await clusterForTest(t, { directory: home });
    const program = [
      join(directory, 'read-back.mjs'),
      `${cluster.port}`,
      'check',
      join(directory, 'expected.json'),
    ];
    const readsAsStored = async (): Promise<void> => {
      const { code, stdout, stderr } = await run(process.execPath, program);
      assert.equal(code, 0, stdout + stderr);
      assert.match(stdout, /^(\d+) of \1 reads as stored$/m);
    };
    await readsAsStored();
    // Nor does it lack anything when its tables get other slots.
    for (const slots of ['24', '5']) {
      const words = ['table', 'slots', 'default', slots, '--wait', '--timeout', '300'];
      const changed = await cluster.talus(...words);
      assert.equal(changed.code, 0, changed.stdout + changed.stderr);
      await readsAsStored();
    }
  });
}
