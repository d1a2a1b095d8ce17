/** The program of service.long.ts that installs nodes. */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { Child, run } from '../../testkit/child.js';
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

/** Runs the command until the node serves clients, then runs `redisCommand` and stops the node. */
async function runAndQuery(command: string, port: number, redisCommand: string): Promise<string> {
  const env = { PATH: process.env.PATH };
  const child = new Child(['sh', '-c', `exec ${command}`], { cwd: '/', env, detached: true });
  await child.waitFor(async () =>
    (await run('redis-cli', ['-p', `${port}`, 'set', 'up', '1'])).stdout.includes('OK'),
  );
  const reply = shell(`redis-cli -p ${port} ${redisCommand}`).trim();
  await child.stop();
  return reply;
}

setUpMachine();
const uid = shell('id -u alice').trim();

// Without root, nothing is created.
assert.match(
  shell(`${as('alice')} ${TALUS} init --service`, 1),
  /nothing was changed\. Run: sudo \S+ \S+ init --service$/m,
);
assert.equal(existsSync(ALICES_DATA), false);

// The hint turns the user's existing node into a service. A plain `sudo` does not create a second cluster.
assert.equal(await runAndQuery(`${as('alice')} ${TALUS} init`, 9221, 'set owner alice'), 'OK');
const [, hinted] = /Run: sudo (.*)/.exec(shell(`${as('alice')} ${TALUS} init --service`, 1)) ?? [];
assert.match(shell(`SUDO_UID=${uid} ${TALUS} init --service`, 1), /you already have a node in \/home\/alice/);
assert.match(shell(`SUDO_UID=${uid} ${hinted}`), /enable --now talus$/m);
assert.equal(existsSync('/var/lib/talus/keys'), false);
assert.equal(settingOf('talus', 'User'), uid);
assert.equal(await runAndQuery(commandOf('talus'), 9221, 'get owner'), 'alice');

// Root's node gets a unit of its own, which can read the installation. Repeating the command keeps that unit.
const second = `${TALUS} init --service --name second --port 9222 --manager-port 9302`;
for (const _attempt of [1, 2])
  assert.match(shell(second), /enable --now talus-second\n.*CAP_DAC_READ_SEARCH/);
assert.equal(await runAndQuery(commandOf('talus-second'), 9222, 'exists owner'), '0');
assert.match(settingOf('talus', 'ExecStart')!, /\/home\/alice\/\.local/);
for (const unit of ['talus', 'talus-second'])
  assert.ok(Number(settingOf(unit, 'StartLimitIntervalSec')) > 0, 'systemd gives up eventually');

// A service that would fail to start is not installed.
shell('mkdir /home/bob/data; chown bob /home/bob/data');
const inBobsHome = `${TALUS} init --service --name third --data-dir /home/bob/data`;
assert.match(shell(inBobsHome, 1), /would fail to start.*cannot access \/home\/bob\/data/);
shell('cp -a /var/lib/talus/. /home/bob/data; chown -R bob: /home/bob/data');
assert.match(shell(inBobsHome, 1), /would fail to start.*cannot run \/home\/alice\/node/);
assert.equal(shell(`ls ${UNITS}`), 'talus-second.service\ntalus.service\n');
process.exit(0);
