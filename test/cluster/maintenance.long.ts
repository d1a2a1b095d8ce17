/** Tests saves, the maintenance metrics and `talus config check` against a running node. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { test } from 'node:test';
import { Redis } from 'ioredis';
import { runTalus, talusOutput } from '../../testkit/admin.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { clusterForFile } from '../../testkit/fixtures.js';
import { waitUntil } from '../../testkit/processes.js';

const cluster = await clusterForFile({ nodes: 1, environment: { TALUS_CHECKPOINT_INTERVAL_MS: '1h' } });

test('a script that waits for LASTSAVE to change sees a completed checkpoint', async (context) => {
  const client = new Redis(cluster.respPort(1));
  context.after(() => client.disconnect());
  for (let round = 0; round < 2; round++) {
    await client.set(`key-${round}`, randomBytes(1 << 20));
    assert.ok((await cluster.metric(1, 'talus_dirty_bytes')) >= 1 << 20);
    const before = await client.lastsave();
    assert.equal(await client.bgsave(), 'Background saving started');
    assert.ok(await waitUntil(async () => (await client.lastsave()) > before, 60_000));
    assert.ok((await cluster.metric(1, 'talus_dirty_bytes')) < 1 << 20);
    assert.match(
      await client.info('persistence'),
      /rdb_bgsave_in_progress:0[\s\S]*rdb_last_bgsave_status:ok/,
    );
  }
  assert.equal(await client.save(), 'OK');
  const pipelined = await client
    .pipeline()
    .set('last', randomBytes(1 << 20))
    .save()
    .exec();
  assert.deepEqual(pipelined?.at(-1), [null, 'OK']);
  assert.ok((await cluster.metric(1, 'talus_dirty_bytes')) < 1 << 20, 'SAVE waits for earlier commands');
  assert.deepEqual(await client.multi().set('last', 1).save().exec(), [
    [null, 'OK'],
    [null, 'OK'],
  ]);
  await assert.rejects(client.call('BGSAVE', 'NOW'), /syntax error/);
});

test('the time of the last backup is set by a backup that completes', async (context) => {
  const name = 'talus_last_backup_timestamp_seconds';
  const backUp = [
    'backup',
    temporaryDirectory(context),
    '--pm',
    cluster.pmAddress,
    '--keep-days',
    '1w',
    '--cluster-token-file',
    join(cluster.dataDir, 'cluster-token'),
  ];
  assert.equal((await runTalus(...backUp, '--tables', 'missing')).code, 1);
  assert.equal(await cluster.metric(1, name), 0);
  const [, time] = /completed as of (\S+):/.exec(await talusOutput(...backUp))!;
  assert.equal(await cluster.metric(1, name), Date.parse(time!) / 1000);
});

test('the sizes of the disk and of each table are exported', async () => {
  const freeBytes = await cluster.metric(1, 'talus_disk_free_bytes');
  assert.ok(freeBytes > 0 && freeBytes <= (await cluster.metric(1, 'talus_disk_size_bytes')));
  const tableBytes = async (): Promise<number> => {
    const text = await (await fetch(`http://127.0.0.1:${cluster.pmPort + 1}/metrics`)).text();
    return Number(/^talus_pm_table_disk_bytes\{table="default"\} (\d+)$/m.exec(text)?.[1]);
  };
  assert.ok(await waitUntil(async () => (await tableBytes()) >= 1 << 20, 120_000));
});

test("a running node's configuration can be checked, and problems set the exit code", async () => {
  const file = join(cluster.dataDir, 'node-1', 'node.yaml');
  assert.match(await talusOutput('config', 'check', file), /^no problems found in the node configuration/m);
  const { code, stdout } = await runTalus('config', 'check', 'pm', '--port', 'x', '--log-level', 'loud');
  assert.equal(code, 1);
  assert.match(stdout, /^error: port .*\nerror: log-level .*\n2 problems found in the PM configuration/);
  const { stderr } = await runTalus('config', 'check', '--config', file, '--maxmemory', '1gb');
  assert.match(stderr, /'--maxmemory', which is a Redis setting: .*talus table limit/);
});
