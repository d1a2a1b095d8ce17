/** What first-screen.long.ts runs in namespaces of its own: see there. Its argument, if any, is the released program. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Overview } from '../../src/pm/dashboard/wire.js';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { Child } from '../../testkit/child.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { eventually } from '../../testkit/wait.js';
import { writePackage } from '../cluster/npm-package.js';

execFileSync('ip', ['link', 'set', 'lo', 'up']);
const directory = await writePackage(temporaryDirectory());
process.on('exit', () => rmSync(directory, { recursive: true, force: true, maxRetries: 5 }));

function shell(command: string): string {
  const said = execFileSync('bash', ['-ec', command], { cwd: directory, encoding: 'utf8' });
  console.log(`$ ${command}\n${said}`);
  return said;
}

async function start(command: string): Promise<Child> {
  const child = new Child(['bash', '-c', command], { cwd: directory, detached: true });
  console.log(`$ ${command}\n${await child.waitFor(/: ready\n/)}`);
  return child;
}

/** Each command of the page, with what it is shown to print. */
async function followPage(page: string): Promise<string> {
  let all = '';
  for (const [, command = '', shown = ''] of page.matchAll(/^\$ (.*)\n((?:[^$`\n].*\n)*)/gm)) {
    // Into a pipe redis-cli prints bare values, unless it is told otherwise.
    const said = shell(command.replace(/^redis-cli/, 'redis-cli --no-raw'));
    if (shown !== '') assert.equal(said, shown);
    // What is on its way to a node in the moment of its death is `UNCERTAIN`, and nobody types that fast.
    if (command.startsWith('kill')) await sleep(1000);
    all += said;
  }
  return all;
}

async function firstScreen(): Promise<void> {
  const readme = readFileSync(join(packageRoot(), 'README.md'), 'utf8');
  // The examples of the admin API that need no other tool continue the session of the README.
  const page = readme + readFileSync(join(packageRoot(), 'docs/guides/admin-api.md'), 'utf8');
  const cluster = await start('npm start');
  assert.equal(existsSync(join(directory, 'data', 'pm-1')), false);
  const said = await followPage(page);
  for (const expected of [/node-2 .* is down/, /AdminService\/GetCluster/, /"leaderNodeId"/])
    assert.match(said, expected);
  const [board] = /http:\S+\/board\//.exec(page)!;
  assert.match(await (await fetch(board)).text(), /<title>Talus/);
  const { nodes } = (await (await fetch(`${board}api/overview`)).json()) as Overview;
  assert.deepEqual(
    nodes.map(({ state }) => state),
    ['up', 'down', 'up'],
  );
  await cluster.stop();

  await start('npm start');
  shell('kill -9 $(cat data/node-1/pid)');
  await eventually('the others manage', () =>
    /node-1 .* down [\s\S]*every slot has a leader/.test(shell('npx talus status')),
  );
  assert.match(shell('npx talus table create orders'), /orders created/);
  assert.equal(shell('redis-cli -p 9222 get greeting'), 'hello\n');
}

async function releasedDirectory(program: string): Promise<void> {
  const released = await start(`exec node ${program} start`);
  shell('redis-cli -p 9221 set greeting hello');
  const clusterId = (): string => JSON.parse(shell('npx talus status --json')).clusterId;
  const before = clusterId();
  await released.stop();
  await start('npm start');
  assert.equal(clusterId(), before);
  assert.match(shell('tr "\\0" " " < /proc/$(cat data/pm-1/pid)/cmdline'), / pm --config /);
  assert.equal(shell('redis-cli -p 9223 get greeting'), 'hello\n');
}

await (process.argv[2] === undefined ? firstScreen() : releasedDirectory(process.argv[2]));
process.exit(0);
