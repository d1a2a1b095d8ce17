/** The alerts for replicas that lag, diverge or are unavailable, in a cluster with a separate PM. */
import { join } from 'node:path';
import { test } from 'node:test';
import { readStoredStates } from '../../src/slot/checkpoint/stored-states.js';
import { keyHashesOf, recordKey } from '../../src/slot/model/key-encoding.js';
import { encodeRecord } from '../../src/slot/state/record-codec.js';
import { reasonMissing } from '../../testkit/debian.js';
import { openStoppedEngine } from '../../testkit/stopped-engine.js';
import { eventually, retry } from '../../testkit/wait.js';
import { MonitoredCluster } from './monitored-cluster.js';

const skip = reasonMissing('prometheus');

const OPTIONS = { nodes: 3, separatePm: true, pmSettings: { 'preferred-leader': 'node-1' } };

test('a follower runs out of space, and then fails with the only replica of a slot', {
  skip,
}, async (context) => {
  const cluster = await MonitoredCluster.prepare(context, OPTIONS);
  const { prometheus, group } = cluster;
  for (const node of [1, 2]) cluster.start(node);
  cluster.start(3, { 'free-bytes-min': 2 ** 48 });
  await cluster.ready();
  await eventually(
    'a low disk',
    async () => (await prometheus.values('talus_disk_low')).includes(1),
    90_000,
    500,
  );
  await retry(() => cluster.query(1, 'SET', 'key', 'value'));
  await prometheus.expect('follower out of space');

  await group.kill([3]);
  cluster.start(3);
  await cluster.ready();
  await prometheus.expect('healthy');
  await cluster.talus('table', 'create', 'single', '--replicas', '1', '--slots', '3');
  await prometheus.expect('healthy');
  await group.kill([3]);
  for (const slot of ['0', '1', '2']) await cluster.talus('slot', 'split', 'single', slot);
  await prometheus.expect('split of an unavailable slot');
  await group.kill(['pm']);
  await prometheus.expect('slot and PM down');
});

test('a replica diverges while PM is down', { skip }, async (context) => {
  const cluster = await MonitoredCluster.prepare(context, OPTIONS);
  const { prometheus, group } = cluster;
  const start = (node: number): void => cluster.start(node, { 'verify-interval-seconds': 1 });
  for (const node of [1, 2, 3]) start(node);
  await cluster.ready();
  await cluster.query(1, 'SET', 'key', 'right');
  await eventually(
    'replication',
    async () => (await prometheus.values('talus_keys')).every(Boolean),
    90_000,
    500,
  );
  await group.kill(['pm']);
  await prometheus.expect('PM down');

  const since = await prometheus.scrape();
  await group.kill([3], 'SIGTERM');
  await group.kill([2]);
  const engine = await openStoppedEngine(join(group.dataDir(3), 'engine'));
  const [stored] = (await readStoredStates(engine)).byReplica.values();
  const key = recordKey(stored!.stateId, keyHashesOf(Buffer.from('key')), Buffer.from('key'));
  await engine.write([{ kind: 'put', key, value: encodeRecord('wrong') }], { sync: true });
  await engine.close();
  start(3);
  await prometheus.expect('diverged without a majority', {
    since,
    growing: /^talus_verify_mismatches_total/,
  });
  start(2);
  await prometheus.expect('replica not rebuilt');
});
