/** Indexes keep working in a cluster that is restored from a backup. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { sendWithRetries } from '../../src/import-export/client/command-runner.js';
import { runTalus } from '../../testkit/admin.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { realEnv } from '../../testkit/real-env.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { withRestoredCluster } from '../backup/bank.js';
import { clientOf } from '../import-export/servers.js';
import { range } from './model.js';
import { plain } from './requests.js';

type Client = Awaited<ReturnType<typeof clientOf>>;

async function run(client: Client, ...lines: string[]): Promise<unknown[]> {
  const commands = lines.map((line) => line.split(' '));
  return (await sendWithRetries(client, realEnv, commands)).map(plain);
}

const count = (index: string, query: string): string => `FT.SEARCH ${index} ${query} LIMIT 0 0`;

test('a restore brings back the indexes from both the snapshots and the logs', async (context) => {
  const directory = temporaryDirectory(context);
  const backupPath = join(directory, 'backup');
  const cluster = await TalusCluster.start({});
  try {
    const talus = async (...args: string[]): Promise<void> => {
      const token = join(cluster.dataDir, 'cluster-token');
      const { code, stderr } = await runTalus(
        ...args,
        '--pm',
        cluster.pmAddress,
        '--cluster-token-file',
        token,
      );
      assert.equal(code, 0, stderr);
    };
    const client = await clientOf(cluster.port);
    await run(
      client,
      'FT.CREATE colors SCHEMA color TAG',
      ...range(100).map((at) => `HSET key${at} color red size 1`),
    );
    // A split checkpoints the postings, and leaves them under the id of the old state.
    await talus('table', 'slots', 'default', '3', '--wait');
    await talus('backup', backupPath);
    await run(
      client,
      ...range(30).map((at) => `HSET key${at} color blue`),
      'FT.CREATE sizes SCHEMA size TAG',
    );
    await talus('backup', backupPath);
    client.close();
  } finally {
    await cluster.stop();
  }
  await withRestoredCluster(backupPath, join(directory, 'restored'), [], async (client) => {
    const searches = [
      count('colors', '@color:{red}'),
      count('colors', '@color:{blue}'),
      count('sizes', '@size:{1}'),
    ];
    assert.deepEqual(await run(client, ...searches), [[70], [30], [100]]);
    await run(client, 'DEL key99', 'HSET key0 color red size 2', 'HSET new color red');
    assert.deepEqual(await run(client, ...searches), [[71], [29], [98]]);
  });
});
