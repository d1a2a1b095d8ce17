/** The backup commands against real processes: what they print, and which clusters may share a location. */
import assert from 'node:assert/strict';
import { readdirSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import test from 'node:test';
import { runTalus, talusOutput } from '../../testkit/admin.js';
import { Child } from '../../testkit/child.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { type ClusterOptions, TalusCluster } from '../../testkit/talus-cluster.js';

test('backups are listed, verified and restored, and the restored cluster continues them', async (context) => {
  const [location, directory, scratch] = [1, 2, 3].map(() => temporaryDirectory(context)) as [
    string,
    string,
    string,
  ];
  const json = async (...args: string[]) => JSON.parse(await talusOutput(...args, '--json'));
  const backUpWith = async (options: ClusterOptions, key: string) => {
    const cluster = await TalusCluster.start({ nodes: 1, ...options });
    try {
      const client = await cluster.connect();
      await client.query('SET', key, 'x'.repeat(10_000)).finally(() => client.close());
      return await cluster.talus(
        'backup',
        location,
        '--json',
        '--cluster-token-file',
        join(cluster.dataDir, 'cluster-token'),
      );
    } finally {
      await cluster.stop();
    }
  };
  assert.match((await runTalus('backup', 'list', location)).stderr, /no backup found at/);
  const { name, time } = JSON.parse((await backUpWith({}, 'first')).stdout);
  assert.deepEqual(await json('backup', 'list', location), {
    tables: [
      { name: 'default', tableId: 0, dropped: false, restorable: [{ from: time, to: time }], gaps: [] },
    ],
    backups: [{ name, time }],
  });
  const restored = await json('restore', location, '--backup', name, '--data-dir', join(directory, 'data'));
  assert.deepEqual(restored.tables, [{ name: 'default', time, slots: 1, keys: 1 }]);
  assert.notDeepEqual(readdirSync(join(directory, 'data', 'node-1', 'engine', 'values')), []);

  assert.match((await backUpWith({}, 'foreign')).stderr, /backups of a different cluster/);
  assert.equal((await backUpWith({ directory }, 'second')).code, 0);
  const verify = ['backup', 'verify', location, '--scratch-dir', scratch];
  assert.equal((await json(...verify, '--to', time)).tables[0].keys, 1);

  const [oldest] = readdirSync(join(location, 'packs')).sort();
  truncateSync(join(location, 'packs', oldest!), 2);
  const { code, stdout } = await runTalus(...verify, '--all', '--json');
  const { ok, tables, problems } = JSON.parse(stdout);
  assert.deepEqual(
    [code, ok, tables[0].keys, problems],
    [1, false, 2, [`backup object packs/${oldest} is corrupt`]],
  );
  assert.deepEqual(readdirSync(scratch), []);
});

test('a Ctrl-C that arrives twice, as under npx, does not interrupt the cleanup of a restore', async () => {
  const script = `
    import { undoOnFailure } from '${new URL('../../src/cli/data-transfer/restore-job.js', import.meta.url)}';
    const interrupt = () => process.kill(process.pid, 'SIGINT');
    await undoOnFailure(
      () => new Promise(() => setInterval(interrupt, 100)),
      () => {
        interrupt();
        console.log('undone');
      },
    );`;
  const child = new Child([process.execPath, '--input-type=module', '--eval', script]);
  const { stdout, stderr } = await child.waitForExit();
  assert.deepEqual([stdout, child.process.signalCode], ['undone\n', 'SIGINT'], stderr);
});
