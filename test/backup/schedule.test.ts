/** The parts of `talus backup schedule` that need no root. `deploy/service.long.ts` installs and runs the service. */
import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { test } from 'node:test';
import { backupVariables } from '../../src/cli/data-transfer/backup-variables.js';
import { renderBackupUnit, renderVariables } from '../../src/cli/setup/backup-unit.js';
import { ROOT } from '../../src/cli/setup/service-account.js';
import { runSync } from '../../testkit/child.js';
import { runCli } from '../../testkit/in-process-cli.js';
import { BANNER } from '../../testkit/local-nodes.js';
import { NodeGroup } from '../../testkit/node-group.js';
import { freePorts } from '../../testkit/ports.js';

test('a service gets only the variables that it needs, and no credentials that expire', () => {
  const environment = { AWS_CONFIG_FILE: 'config', AWS_SESSION_TOKEN: '', TALUS_PM: 'a:1', OTHER: 'x' };
  assert.deepEqual(backupVariables('/mnt/backup', {}, environment), { TALUS_PM: 'a:1' });
  assert.deepEqual(backupVariables('s3://kept', { pm: ['b:1', 'c:1'] }, environment), {
    TALUS_PM: 'b:1,c:1',
    AWS_CONFIG_FILE: resolve('config'),
  });
  assert.throws(() => backupVariables('s3://kept', {}, { AWS_SESSION_TOKEN: 'x' }), /expires/);
  assert.throws(() => backupVariables('/mnt/backup', { credential: 'admin' }, {}), /expires/);
});

test('special characters stay text in the unit and in its variables', async () => {
  const variables = { SECRET: 'a "b" $HOME `id` \\\nc' };
  const schedule = { location: '/mnt/50% "$x"', everySeconds: 5, keepDays: 7, tables: ['a', 'b'] };
  const unit = renderBackupUnit('talus-backup', { schedule, variables, account: ROOT });
  assert.ok(unit.includes('"backup" "/mnt/50%% \\"$$x\\"" "--every=5" "--keep-days=7" "--tables=a,b"\n'));
  assert.ok(unit.includes('ReadWritePaths="/mnt/50%% \\"$x\\""\n'));
  assert.equal(runSync('sh', ['-c', `${renderVariables(variables)}printf %s "$SECRET"`]), variables.SECRET);
  assert.match((await runCli('backup', 'schedule', 'a\nb', '--check')).stderr, /control characters/);
});

test('a continuous backup keeps running through a check and a CA rotation', async (context) => {
  const port = await freePorts([0, 100, 200, 400, 500, 501]);
  const group = new NodeGroup();
  context.after(() => group.stop());
  await group
    .start(1, ['init', '--host', '127.0.0.1', '--port', `${port}`, '--manager-port', `${port + 500}`])
    .waitFor(BANNER);
  const location = join(group.directory, 'backup');
  const backup = group.start('backup', ['backup', location, '--every', '1'], {
    environment: { TALUS_DATA_DIR: group.dataDir(1) },
    showStderr: false,
  });
  await backup.waitFor(/backup completed/);
  const writers = readdirSync(join(location, 'writers'));
  assert.match((await group.talus(1, 'backup', 'schedule', location, '--check')).stdout, /can be backed up/);
  assert.deepEqual(readdirSync(join(location, 'writers')), writers);

  const rotation = await group.talus(1, 'ca', 'rotate');
  assert.equal(rotation.code, 0, rotation.stderr);
  // The restart ends any connection that was opened with the old credentials.
  await group.kill([1]);
  await group.start(1, ['init']).waitFor(BANNER);
  const { length } = backup.stdout;
  await backup.waitFor(() => /(backup completed.*\n){3}/.test(backup.stdout.slice(length)));
  const { intervalMs, gaps } = JSON.parse((await group.talus(1, 'status', '--json')).stdout).backup;
  assert.deepEqual([intervalMs, gaps], [1000, []]);
});
