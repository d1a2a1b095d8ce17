/** The program of service.long.ts that schedules backups. */
import assert from 'node:assert/strict';
import { existsSync, statSync, writeFileSync } from 'node:fs';
import { Child } from '../../testkit/child.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { BANNER } from '../../testkit/local-nodes.js';
import { retry } from '../../testkit/wait.js';
import { spawnS3 } from '../backup/s3-server.js';
import {
  ALICES_DATA,
  as,
  commandOf,
  settingOf,
  setUpMachine,
  shell,
  TALUS,
  UNITS,
} from './service-machine.js';

const ALICE = `${as('alice')} ${TALUS}`;
const SCHEDULE = `TALUS_DATA_DIR=${ALICES_DATA} ${TALUS} backup schedule`;

function start(script: string): Child {
  return new Child(['sh', '-ac', script], { cwd: '/', env: { PATH: process.env.PATH }, detached: true });
}

async function runUntilBackedUp(unit: string): Promise<void> {
  const service = start(`. ${settingOf(unit, 'EnvironmentFile')}; exec ${commandOf(unit)}`);
  await service.waitFor(/backup completed/);
  await service.stop();
}

setUpMachine();
await start(`exec ${ALICE} init`).waitFor(BANNER);
const { variables } = await spawnS3(temporaryDirectory(), 'kept');
const aws = Object.entries(variables)
  .map((entry) => entry.join('='))
  .join(' ');

// Nothing is installed unless the service's user can take the backup.
assert.match(shell(`${SCHEDULE} /mnt/backup`, 1), /nothing was changed.*EACCES/);
assert.match(shell(`${SCHEDULE} /mnt/new/talus --tables typo`, 1), /"typo" does not exist/);
assert.match(shell(`${aws} ${SCHEDULE} s3://typo`, 1), /NoSuchBucket/);
assert.deepEqual([shell(`ls ${UNITS}`), existsSync('/mnt/new')], ['', false]);

// The suggested command installs a service that starts at boot and never gives up.
const [, hinted] = /Run: sudo (.*)/.exec(shell(`${ALICE} backup schedule /mnt/new/talus --keep-days 7`, 1))!;
assert.match(shell(hinted!), /every 60 seconds, as the service talus-backup\./);
assert.equal(shell('systemctl is-enabled talus-backup'), 'enabled\n');
assert.deepEqual(
  ['User', 'Restart', 'StartLimitIntervalSec'].map((key) => settingOf('talus-backup', key)),
  [shell('id -u alice').trim(), 'always', '0'],
);
await runUntilBackedUp('talus-backup');

// Another location gets its own service. Only root can read its keys.
shell(`${aws} ${SCHEDULE} s3://kept/talus --every 5m --tables default`);
assert.doesNotMatch(shell(`cat ${UNITS}/talus-backup-2.service`), /S3RVER/);
assert.equal(statSync(settingOf('talus-backup-2', 'EnvironmentFile')!).mode & 0o777, 0o600);
shell(`${ALICE} ca rotate`);
await runUntilBackedUp('talus-backup-2');
await retry(() => assert.match(shell(`${ALICE} status`), /ago\) {2}every 5 minutes/));
assert.match(shell(`${ALICE} backup schedule`), /7 days +\(all\) +\/mnt\/new\/talus\n.*default +s3:/);

shell(`${SCHEDULE} s3://kept/talus/ --remove`);
assert.equal(shell(`ls /etc/talus-backup; ls ${UNITS}/*.wants`), 'talus-backup.env\ntalus-backup.service\n');
await retry(() => assert.match(shell(`${ALICE} status`), /ago\)$/m));
assert.match(shell(`${SCHEDULE} s3://kept/talus --remove`, 1), /no backup to \S+ is scheduled/);

// If systemd is running, a changed schedule takes effect at once.
shell('mkdir -p /run/systemd/system /run/bin');
writeFileSync('/run/bin/systemctl', '#!/bin/sh\necho "$@" >>/run/calls\n', { mode: 0o755 });
shell(`PATH=/run/bin:$PATH ${SCHEDULE} /mnt/new/talus --every 10`);
assert.equal(shell('cat /run/calls'), 'enable talus-backup\ndaemon-reload\nrestart talus-backup\n');
assert.equal(JSON.parse(shell(`PATH=/run/bin:$PATH ${SCHEDULE} --json`)).schedules[0].everySeconds, 10);

// The service for a local cluster runs as the user who started it.
await start(`cd /home/alice; exec ${ALICE} start --manager --nodes 1 --port 7000 --pm-port 7900`).waitFor(
  /ready$/m,
);
shell(`cd /home/alice; PATH=/run/bin:$PATH ${TALUS} backup schedule /mnt/local --pm 127.0.0.1:7900`);
assert.equal(settingOf('talus-backup-2', 'User'), shell('id -u alice').trim());
await runUntilBackedUp('talus-backup-2');
process.exit(0);
