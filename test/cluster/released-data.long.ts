/** Opens the large data directories and backups of released versions. The test is skipped if there are none. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RELEASES } from './released/contents.js';
import { archives, isOlderStoppedCopy, testArchives } from './released/large-data.js';

test('the data directories of all released versions are available', {
  skip:
    archives.length === 0 &&
    'the released data directories are missing. See Optional test dependencies in CONTRIBUTING.md.',
}, () => {
  const missing = RELEASES.filter((commit) => !archives.some(({ directory }) => directory.endsWith(commit)));
  assert.deepEqual(missing, []);
});

testArchives(archives.filter((archive) => !isOlderStoppedCopy(archive)));
