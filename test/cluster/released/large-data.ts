/**
 * Checks on-disk compatibility. A data directory left by a released version, after a clean stop or a kill,
 * must open with all its data and without manual steps. So must one that is restored from its backup.
 *
 * The directories are stored next to the checkout, one per released commit, each with a program that reads
 * the data back.
 */
import assert from 'node:assert/strict';
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { packageRoot } from '../../../src/rpc/grpc/package-root.js';
import { talusOutput } from '../../../testkit/admin.js';
import { run } from '../../../testkit/child.js';
import { temporaryDirectory } from '../../../testkit/directories.js';
import { clusterForTest } from '../../../testkit/fixtures.js';
import { RELEASES } from './contents.js';

interface Archive {
  readonly directory: string;
  readonly archive: string;
}

const RELEASED = join(packageRoot(), '..', 'shared', 'testdata', 'released');
const ARCHIVE = /\.tar\.gz$/;

export const archives: readonly Archive[] = existsSync(RELEASED)
  ? readdirSync(RELEASED, { withFileTypes: true })
      .filter((entry) => entry.isDirectory())
      .flatMap(({ name }) => archivesIn(join(RELEASED, name)))
  : [];

function archivesIn(directory: string): readonly Archive[] {
  return readdirSync(directory)
    .filter((name) => ARCHIVE.test(name))
    .map((archive) => ({ directory, archive }));
}

/** Divides the archives between two test files, which run side by side. */
export function isOlderStoppedCopy({ directory, archive }: Archive): boolean {
  return archive === 'stopped.tar.gz' && !directory.endsWith(RELEASES.at(-1)!);
}

export function testArchives(selected: readonly Archive[]): void {
  for (const { directory, archive } of selected) {
    test(`${join(directory, archive).slice(RELEASED.length + 1)} opens with all its data`, async (t) => {
      const workDirectory = temporaryDirectory(t);
      const unpacked = await run('tar', ['-xzf', join(directory, archive), '-C', workDirectory]);
      assert.equal(unpacked.code, 0, unpacked.stderr);
      const isBackup = archive === 'backup.tar.gz';
      if (isBackup)
        await talusOutput(
          'restore',
          join(workDirectory, 'backup'),
          '--data-dir',
          join(workDirectory, 'data'),
        );
      const cluster = await clusterForTest(t, { directory: workDirectory, nodes: isBackup ? 1 : 3 });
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
}
