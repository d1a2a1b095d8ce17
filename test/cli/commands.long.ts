/** Runs the CLI commands as separate processes against a PM process with fake nodes. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { type TestContext, test } from 'node:test';
import { fileURLToPath } from 'node:url';
import type { Outcome } from '../../testkit/child.js';
import { Child, run } from '../../testkit/child.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { freePort } from '../../testkit/ports.js';
import { eventually } from '../../testkit/wait.js';
import { startTestNodes } from '../pm/grpc-harness.js';

const MAIN = join(dirname(fileURLToPath(import.meta.url)), '../../src/cli/main.js');

const talus = (...args: readonly string[]): Promise<Outcome> => run(process.execPath, [MAIN, ...args]);

async function startPmProcess(context: TestContext) {
  const directory = join(temporaryDirectory(context), 'pm-1');
  const port = await freePort();
  const ports = ['--port', `${port}`, '--http-port', `${await freePort()}`];
  const child = new Child([process.execPath, MAIN, 'pm', ...ports, '--data-dir', directory]);
  context.after(() => child.stop('SIGKILL'));
  const address = `127.0.0.1:${port}`;
  await eventually('PM responds', async () => (await talus('status', '--pm', address)).code === 0);
  return { child, address, directory };
}

function assertFailsWithOneLine(outcome: Outcome, message: RegExp): void {
  assert.equal(outcome.code, 1);
  assert.match(outcome.stderr, /^talus: [^\n]*\n$/);
  assert.match(outcome.stderr, message);
  assert.equal(outcome.stdout, '');
}

test('the table and status commands work against a PM process from its start to its shutdown', async (context) => {
  const { child, address, directory } = await startPmProcess(context);
  assert.equal(Number(await readFile(join(directory, 'pid'), 'utf8')), child.pid);
  startTestNodes(context, ['node-1', 'node-2', 'node-3'], { pms: [address] });
  const status = await eventually('all slots led', async () => {
    const { stdout } = await talus('status', '--json', '--pm', address);
    const now = JSON.parse(stdout) as StatusDocument;
    return now.tables[0]?.slots.every((slot) => slot.leaderNodeId > 0) && now;
  });
  assert.deepEqual(Object.keys(status), [
    'clusterId',
    'epoch',
    'nodes',
    'tables',
    'risks',
    'pmVersion',
    'backup',
  ]);
  const [node] = status.nodes;
  for (const key of [
    'nodeId',
    'name',
    'host',
    'respPort',
    'clusterPort',
    'peerPort',
    'httpPort',
    'pid',
    'alive',
    'leaders',
    'version',
  ]) {
    assert.ok(key in node!, key);
  }
  const slot = status.tables[0]!.slots[0]!;
  for (const key of ['slot', 'groupId', 'leaderNodeId', 'term', 'commitIndex', 'appliedIndex', 'replicas']) {
    assert.ok(key in slot, key);
  }
  for (const key of ['wishedNodeIds', 'voterNodeIds', 'learnerNodeIds', 'joint', 'asWished']) {
    assert.ok(key in slot, key);
  }

  const password = join(directory, 'password');
  await writeFile(password, 'sesame\n');
  const created = await talus(
    'table',
    'create',
    'users',
    '--slots',
    '4',
    '--password-file',
    password,
    '--pm',
    address,
  );
  assert.equal(created.stdout, 'table users created: 4 slots x 3 replicas\n');
  assert.match((await talus('table', 'list', '--pm', address)).stdout, /users\s+4\s+3\s+quorum\s+yes/);
  assert.match(
    (await talus('status', '--pm', address)).stdout,
    /node-2.*alive\s+\d+\s+\d+\.\d+\.\d+\n[\s\S]*table users {2}4 slots x 3 replicas/,
  );
  assertFailsWithOneLine(
    await talus('table', 'create', 'users', '--pm', address),
    /table "users" already exists/,
  );
  const quick = await talus('table', 'create', 'quick', '--mode', 'async', '--pm', address);
  assert.equal(quick.stdout, 'table quick created: 1 slot x 3 replicas\n');
  assert.match((await talus('table', 'list', '--pm', address)).stdout, /quick\s+1\s+3\s+async\s+no/);
  assert.match((await talus('status', '--pm', address)).stdout, /table quick .* replicas {2}async/);
  assertFailsWithOneLine(
    await talus('table', 'create', 'quick', '--pm', address),
    /already exists in async mode, and a table's mode cannot be changed/,
  );
  const replicas = (...extraArgs: readonly string[]): Promise<Outcome> =>
    talus('table', 'replicas', 'users', ...extraArgs, '--pm', address);
  assert.equal(
    (await replicas('1')).stdout,
    'table users: replica count set to 1; slots are being updated in the background\n',
  );
  assert.equal(
    (await replicas('1', '--wait')).stdout,
    'table users: replica count set to 1; all slots have been updated\n',
  );
  assertFailsWithOneLine(await replicas('2'), /^talus: replicas: 2 is not valid, expected 1, 3, 5 or 7/);
  assertFailsWithOneLine(await replicas('many'), /number: "many" is not valid, expected an integer/);
  assertFailsWithOneLine(await talus('table', 'drop', 'users', '--pm', address), /run again with --yes/);
  assert.equal(
    (await talus('table', 'drop', 'users', '--yes', '--pm', address)).stdout,
    'table users dropped\n',
  );

  const second = ['pm', '--port', address.split(':')[1]!, '--data-dir', `${directory}-2`];
  assertFailsWithOneLine(await talus(...second), /in use by another process/);
  assert.equal((await child.stop()).code, 0);
  assert.equal(existsSync(join(directory, 'pid')), false);
});

test('command-line mistakes produce a one-line error and exit code 1', async (context) => {
  const directory = temporaryDirectory(context);
  const unusedAddress = `127.0.0.1:${await freePort()}`;
  assertFailsWithOneLine(
    await talus('status', '--pm', unusedAddress),
    /cannot reach a PM at 127\.0\.0\.1:\d+$/m,
  );
  assertFailsWithOneLine(
    await talus('status', '--pm', 'nonsense'),
    /pm \(from --pm\): "nonsense" is not valid, expected host:port$/m,
  );
  assertFailsWithOneLine(await talus('stauts'), /unknown command 'stauts'/);
  assertFailsWithOneLine(await talus('status', '--jsno'), /unknown option '--jsno'/);
  assertFailsWithOneLine(
    await talus('table', 'drop'),
    /missing required argument 'name' \(usage: talus table drop .*<name>\)/,
  );
  assertFailsWithOneLine(
    await talus('pm', '--port', 'x'),
    /port \(from --port\): "x" is not valid, expected an integer/,
  );
  assertFailsWithOneLine(
    await talus('table', 'create', 'x', '--slots', 'many'),
    /--slots: "many" is not valid/,
  );
  assertFailsWithOneLine(await talus('table', 'create', 'x', '--password-prompt'), /requires a terminal/);
  await writeFile(`${directory}/file`, '');
  const ports = ['--port', String(await freePort()), '--http-port', String(await freePort())];
  assertFailsWithOneLine(
    await talus('pm', '--data-dir', `${directory}/file/x`, ...ports),
    /data-dir .* is not writable/,
  );
});

test('a closed output pipe ends the command with exit code 141 and no stack trace', async () => {
  const child = spawn(process.execPath, [MAIN, 'help', 'node'], { stdio: ['ignore', 'pipe', 'pipe'] });
  child.stdout.destroy();
  const [code, stderrText] = await Promise.all([
    once(child, 'close').then(([code]) => code),
    text(child.stderr),
  ]);
  assert.deepEqual([code, stderrText], [141, '']);
});

interface StatusDocument {
  readonly nodes: readonly object[];
  readonly tables: readonly { readonly slots: readonly { readonly leaderNodeId: number }[] }[];
}
