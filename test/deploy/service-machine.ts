/**
 * The machine of service.long.ts, with a private /etc, /home, /run and /var/lib. No systemd runs here:
 * `systemd-analyze` checks each unit, and `setpriv` starts it with the user and the capabilities that it names.
 */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { makeNetwork } from './machines.js';

export const UNITS = '/etc/systemd/system';
export const TALUS = '/home/alice/node /home/alice/talus/bin/talus.js';
export const ALICES_DATA = '/home/alice/.local/share/talus';
const START_TIMEOUT_MS = 120_000;

export const as = (user: string): string =>
  `env HOME=/home/${user} setpriv --reuid=${user} --regid=${user} --init-groups`;

export function shell(command: string, exitCode = 0): string {
  const options = { cwd: '/', env: { PATH: process.env.PATH }, timeout: START_TIMEOUT_MS };
  const { status, stdout, stderr } = spawnSync('sh', ['-ec', command], { ...options, encoding: 'utf8' });
  console.log(`$ ${command}\n${stdout}${stderr}`);
  assert.equal(status, exitCode, command);
  return stdout + stderr;
}

export function settingOf(unit: string, key: string): string | undefined {
  return new RegExp(`^${key}=(.*)$`, 'm').exec(readFileSync(`${UNITS}/${unit}.service`, 'utf8'))?.[1];
}

export function commandOf(unit: string): string {
  if (spawnSync('systemd-analyze', ['--version']).status === 0)
    assert.doesNotMatch(shell(`systemd-analyze verify ${UNITS}/${unit}.service`), /talus/);
  const retainedCapabilities = settingOf(unit, 'CapabilityBoundingSet')!.toLowerCase().replace('cap_', ',+');
  const identity = `--reuid=${settingOf(unit, 'User') ?? 0} --regid=${settingOf(unit, 'Group') ?? 0}`;
  return `setpriv ${identity} --clear-groups --inh-caps=-all --bounding-set=-all${retainedCapabilities} ${settingOf(unit, 'ExecStart')}`;
}

export function setUpMachine(): void {
  makeNetwork([]);
  shell(`mount -t tmpfs tmpfs /home; mkdir -p ${UNITS}; mount -t tmpfs -o mode=755 tmpfs ${UNITS}
  for user in alice bob; do useradd --no-log-init --create-home $user; chmod 700 /home/$user; done
  mkdir /home/alice/talus; mount --bind ${packageRoot()} /home/alice/talus
  touch /home/alice/node; mount --bind ${process.execPath} /home/alice/node`);
  shell('mount -t tmpfs tmpfs /run');
}
