/** Follows the runbook after etcd has been restored from a backup that lacks a table. */
import assert from 'node:assert/strict';
import { cp, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { adminClient, runTalus } from '../../testkit/admin.js';
import { startEtcd } from '../../testkit/etcd.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { within } from '../../testkit/wait.js';

test('the errors after a restore from an outdated backup lead to a recovery that loses nothing', async (context) => {
  const etcd = await startEtcd(context);
  const cluster = await TalusCluster.start({ args: ['--metadata', `etcd://${etcd.address}/outdated`] });
  const admin = adminClient(cluster.pmAddress);
  context.after(() => {
    admin.close();
    return cluster.stop();
  });
  const createTable = (name: string): Promise<string> =>
    admin.createTable({ name, slots: 1 }).then(() => 'created', String);
  const isAlive = async (name: string): Promise<boolean> =>
    (await admin.getCluster()).nodes.some((node) => node.name === name && node.alive);
  await within('the table exists', async () => /created|already exists/.test(await createTable('older')));
  const [data, backup] = [join(etcd.directory, 'etcd'), join(etcd.directory, 'backup')];
  await etcd.kill();
  await cp(data, backup, { recursive: true });
  await etcd.start();
  await within('the table exists', async () => /created|already exists/.test(await createTable('newer')));
  const client = await cluster.connect(2);
  context.after(() => client.close());
  const call = async (...args: string[]): Promise<string> => JSON.stringify(await client.call(...args));
  await within('the node has the table', async () => /OK/.test(await call('SELECT', 'newer')));
  await within('the key is written', async () => /OK/.test(await call('SET', 'key', 'kept')));

  await cluster.kill('pm-1', 'SIGKILL');
  await etcd.kill();
  await rm(data, { recursive: true });
  await rename(backup, data);
  await etcd.start();
  cluster.startAgain('pm-1');
  await within('PM recommends recovery', async () =>
    /outdated backup.*talus pm recover/.test(await createTable('rejected')),
  );

  await assert.rejects(admin.dropTable('older'), /outdated backup/);
  // Recording these restarts would raise the store's epoch above that of the nodes.
  for (const name of ['node-1', 'node-3', 'node-1', 'node-3']) {
    await cluster.kill(name, 'SIGTERM');
    await within(`PM sees that ${name} is down`, async () => !(await isAlive(name)));
    cluster.startAgain(name);
    await within(`${name} has registered`, () => isAlive(name));
  }
  assert.match(await createTable('rejected'), /outdated backup/);

  await cluster.kill('pm-1', 'SIGTERM');
  const config = join(cluster.dataDir, 'pm-1', 'pm.yaml');
  const recover = ['pm', 'recover', '--config', config, '--from-nodes', `127.0.0.1:${cluster.port + 200}`];
  const refused = await runTalus(...recover);
  assert.equal(refused.code, 1);
  assert.match(refused.stderr, /if it is outdated, specify .* a different etcd prefix/);
  await writeFile(config, (await readFile(config, 'utf8')).replace('/outdated', '/rebuilt'));
  const recovered = await runTalus(...recover);
  assert.equal(recovered.code, 0, recovered.stderr);
  cluster.startAgain('pm-1');

  await within('PM accepts changes', async () => /created|already exists/.test(await createTable('after')));
  const names = (await admin.listTables()).map(({ name }) => name);
  assert.deepEqual(names.sort(), ['after', 'default', 'newer', 'older']);
  assert.match(await call('GET', 'key'), /kept/);
});
