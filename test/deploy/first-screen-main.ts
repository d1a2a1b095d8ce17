/**
 * The program that readme-quick-start.long.ts runs in new namespaces. Its optional argument is the path of
 * the released program.
 */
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
  const output = execFileSync('bash', ['-ec', command], { cwd: directory, encoding: 'utf8' });
  console.log(`$ ${command}\n${output}`);
  return output;
}

async function start(command: string): Promise<Child> {
  const child = new Child(['bash', '-c', command], { cwd: directory, detached: true });
  console.log(`$ ${command}\n${await child.waitFor(/: ready\n/)}`);
  return child;
}

/** Runs each command of the page and compares its output with the page. */
async function followPage(page: string): Promise<string> {
  let all = '';
  for (const [, command = '', expectedOutput = ''] of page.matchAll(/^\$ (.*)\n((?:[^$`\n].*\n)*)/gm)) {
    // By default, redis-cli prints raw values when its output is a pipe.
    const output = shell(command.replace(/^redis-cli/, 'redis-cli --no-raw'));
    if (expectedOutput !== '') assert.equal(output, expectedOutput);
    // A request sent just as a node dies would be `UNCERTAIN`. A person does not type that fast.
    if (command.startsWith('kill')) await sleep(1000);
    all += output;
  }
  return all;
}

async function runQuickStart(): Promise<void> {
  const readme = readFileSync(join(packageRoot(), 'README.md'), 'utf8');
  // The examples of the admin API that need no other tool continue the session of the README.
  const page = readme + readFileSync(join(packageRoot(), 'docs/guides/admin-api.md'), 'utf8');
  const cluster = await start('npm start');
  assert.equal(existsSync(join(directory, 'data', 'pm-1')), false);
  const output = await followPage(page);
  for (const expected of [/node-2 .* is down/, /AdminService\/GetCluster/, /"leaderNodeId"/])
    assert.match(output, expected);
  const [dashboardUrl] = /http:\S+\/board\//.exec(page)!;
  assert.match(await (await fetch(dashboardUrl)).text(), /<title>Talus/);
  const { nodes } = (await (await fetch(`${dashboardUrl}api/overview`)).json()) as Overview;
  assert.deepEqual(
    nodes.map(({ state }) => state),
    ['up', 'down', 'up'],
  );
  await cluster.stop();

  await start('npm start');
  shell('kill -9 $(cat data/node-1/pid)');
  await eventually('the other nodes have taken over', () =>
    /node-1 .* down [\s\S]*every slot has a leader/.test(shell('npx talus status')),
  );
  assert.match(shell('npx talus table create orders'), /orders created/);
  assert.equal(shell('redis-cli -p 9222 get greeting'), 'hello\n');
}

async function openReleasedDirectory(program: string): Promise<void> {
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

await (process.argv[2] === undefined ? runQuickStart() : openReleasedDirectory(process.argv[2]));
process.exit(0);
