/**
 * The data directory of each released format opens on new ports, and returns what the released version
 * returned.
 */
import assert from 'node:assert/strict';
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { run } from '../../../testkit/child.js';
import { temporaryDirectory } from '../../../testkit/directories.js';
import { TalusCluster } from '../../../testkit/talus-cluster.js';
import { FIXTURES, RELEASES, readContents } from './contents.js';

for (const [at, release] of RELEASES.entries()) {
  test(`the data directory of release ${at + 1} opens on new ports with all its data`, async (t) => {
    const directory = temporaryDirectory();
    const cluster = await TalusCluster.prepare({ directory, nodes: 1 });
    t.after(async () => {
      await cluster.stop();
      await rm(directory, { recursive: true, force: true });
    });
    const unpacked = await run('tar', ['-xzf', join(FIXTURES, `${release}.tar.gz`), '-C', directory]);
    assert.equal(unpacked.code, 0, unpacked.stderr);
    await cluster.launch();
    const client = await cluster.connect();
    const replies = await readContents(client, release).finally(() => client.close());
    const lines = (await readFile(join(FIXTURES, `${release}.jsonl`), 'utf8')).trimEnd().split('\n');
    assert.deepEqual(
      replies,
      lines.map((line) => JSON.parse(line)),
    );
  });
}
