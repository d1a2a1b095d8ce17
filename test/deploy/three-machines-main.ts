/**
 * The program that first-machine-lost.long.ts runs in new namespaces. three-machines.long.ts runs it with the
 * argument `each`.
 */
import assert from 'node:assert/strict';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { nodePaths } from '../../src/cli/config/node-directory.js';
import { MANAGER_TABLE } from '../../src/cluster/manager-table.js';
import { AdminClient, AdminError } from '../../src/rpc/admin/admin-client.js';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { loadSecurityFromSettings } from '../../src/rpc/security/credentials.js';
import { silentLog } from '../../src/runtime/env.js';
import { systemEnv } from '../../src/runtime/system-env.js';
import type { Child } from '../../testkit/child.js';
import { Namespaces } from '../../testkit/namespaces.js';
import { RespClient } from '../../testkit/resp-client.js';
import { retry } from '../../testkit/wait.js';
import { Machine, makeNetwork } from './machines.js';

const PASSWORD = 'a-password';
const TIMEOUT_MS = 120_000;
const CLIENT_TIMEOUT_MS = 60_000;
const IS_EACH_LOST = process.argv[2] === 'each';
/** Three initial machines, plus one for each machine that is lost. */
const NUMBERS = IS_EACH_LOST ? [1, 2, 3, 4, 5, 6] : [1, 2, 3, 4];

const page = readFileSync(join(packageRoot(), 'docs/guides/deploy.md'), 'utf8');
const section = page.slice(
  page.indexOf('## Deploy on three machines'),
  page.indexOf('## Deploy with configuration files'),
);
const [first = '', then = ''] = [...section.matchAll(/```\n([\s\S]*?)```/g)].map(([, text]) => text!);
const linesOf = (block: string): readonly string[] =>
  block.split('\n').flatMap((line) => line.replace(/\s+#.*$/, '') || []);
const [init = '', joining = ''] = linesOf(first);

const home = makeNetwork([]);
const network = Namespaces.create(NUMBERS.length, '10.0.0');
process.on('exit', () => network.remove());
const machines = NUMBERS.map((number) => new Machine(home, `host-${number}`, network.prefix(number)));
const machine = (number: number): Machine => machines[number - 1]!;
const nodes = new Map<number, Child>();
/**
 * Replace lost machines after seconds instead of minutes, and allow for slow elections on a busy test
 * machine.
 */
const env = {
  ...process.env,
  TALUS_REPLACE_AFTER_SECONDS: '5',
  TALUS_NO_LEADER_TIMEOUT_MS: '60000',
  TALUS_REQUEST_TIMEOUT_MS: '60000',
};

async function start(number: number, command: string, expected: RegExp): Promise<string> {
  console.log(`host-${number}$ ${command}`);
  const child = machine(number).start(command, env);
  nodes.set(number, child);
  const output = await child.waitFor(expected);
  console.log(output);
  return output;
}

/** Returns only the standard output, because npm may print warnings. */
async function run(number: number, command: string): Promise<string> {
  const child = machine(number).start(command, env);
  assert.equal((await child.done).code, 0, `${command}: ${child.output}`);
  return child.stdout;
}

async function until(number: number, command: string, expected: RegExp): Promise<void> {
  await retry(async () => assert.match(await run(number, command).catch(String), expected), TIMEOUT_MS, 200);
}

/** Returns the guide's join command, with the join token that the first machine printed. */
const joinWith = (initOutput: string): string => {
  const [joinToken] = /\bt1_[\w-]+/.exec(initOutput) ?? [];
  assert.ok(joinToken, initOutput);
  return joining.replace('<join-token>', joinToken);
};

// Run the first section of the guide.

const initOutput = await start(1, init, /talus status/);
assert.ok(initOutput.includes(joinWith(initOutput)), 'the first machine shows the command of the page');
await Promise.all([2, 3].map((number) => start(number, joinWith(initOutput), /redis-cli/)));
await until(3, 'npx talus status', /^table default {2}1 slot x 3 replicas/m);
const [set = '', status = ''] = linesOf(then);
assert.match(await run(2, set), /OK/);
assert.match(await run(3, 'redis-cli -p 9221 get greeting'), /hello/);
const statusOutput = await run(1, status);
for (const name of ['host-1', 'host-2', 'host-3']) assert.match(statusOutput, new RegExp(name));

// A machine is lost with its disk while clients write. A new one joins with one command and receives all
// replicas.

writeFileSync(join(home, 'password'), PASSWORD);
await run(2, 'npx talus table password default --password-file password');
const written = new Set<string>();

/**
 * Writes through one machine until `isDone` returns true. Resolves with the number of writes whose outcome is
 * unknown.
 */
async function write(number: number, prefix: string, isDone: () => boolean): Promise<number> {
  const client = await RespClient.connect({ host: network.hostOf(number), port: 9221 }, CLIENT_TIMEOUT_MS);
  assert.equal((await client.call('AUTH', PASSWORD)).kind, 'ok');
  let uncertain = 0;
  for (let count = 1; !isDone(); count++) {
    const key = `${prefix}:${number}:${count}`;
    const outcome = await client.call('SET', key, key);
    if (outcome.kind === 'ok') written.add(key);
    else assert.match(outcome.error, /^UNCERTAIN/, 'only in-flight writes may have an unknown outcome');
    if (outcome.kind !== 'ok') uncertain++;
    // Leave CPU time for the other processes.
    await sleep(5);
  }
  client.close();
  return uncertain;
}

async function progress(): Promise<void> {
  for (const from = written.size; written.size < from + 100; await sleep(20));
}

/**
 * Returns an admin client for one machine's PM, using that machine's keys. This avoids the startup time of
 * the CLI.
 */
function adminAt(number: number): AdminClient {
  const { nodePem, ca, token } = nodePaths(machine(number).disk);
  const keys = { tlsCertFile: nodePem, tlsKeyFile: nodePem, tlsCaFile: ca };
  const security = loadSecurityFromSettings({ ...keys, clusterToken: readFileSync(token, 'utf8').trim() });
  const addresses = [`${network.hostOf(number)}:9300`];
  return new AdminClient({ addresses, security, env: systemEnv(silentLog) });
}

async function eventually(what: string, holds: () => Promise<boolean>): Promise<void> {
  let reason = '';
  for (const endMs = Date.now() + TIMEOUT_MS; Date.now() < endMs; await sleep(100)) {
    try {
      if (await holds()) return;
    } catch (error) {
      if (!(error instanceof AdminError)) throw error;
      if (error.message !== reason) console.log(`${what}: ${error.message}`);
      reason = error.message;
    }
  }
  assert.fail(`timed out waiting until ${what}: ${reason}`);
}

/** Creates a table. An earlier attempt with an unknown outcome may already have created it. */
async function createTable(admin: AdminClient, name: string): Promise<boolean> {
  await admin.createTable({ name }).catch((error: AdminError) => {
    if (error.code !== 'ALREADY_EXISTS') throw error;
  });
  return true;
}

/** Returns true if every slot, including PM's, has a voter on exactly these machines. */
async function haveAllReplicas(admin: AdminClient, numbers: readonly number[]): Promise<boolean> {
  const { nodes, tables } = await admin.getCluster();
  const slots = [...tables.flatMap(({ slotList }) => slotList), ...(await admin.listSlots(MANAGER_TABLE))];
  const nameOf = (id: number) => nodes.find(({ nodeId }) => nodeId === id)?.name;
  const wanted = numbers.map((number) => `host-${number}`).join();
  return slots.every((slot) => slot.asWished && slot.voterNodeIds.map(nameOf).sort().join() === wanted);
}

/**
 * Destroys machine `lost` and replaces it with machine `lost + 3`. Returns the command with which the new
 * machine joined.
 */
async function lose(lost: number): Promise<string> {
  const [survivor, other, fresh] = [lost + 1, lost + 2, lost + 3];
  const admin = adminAt(survivor);
  await eventually('all slots have three replicas', () => haveAllReplicas(admin, [lost, survivor, other]));
  let isDone = false;
  const clients = [survivor, other].map((number) => write(number, `key:${lost}`, () => isDone));
  await progress();
  // The worst case: the machine leads both PM's slot and the clients' slot.
  for (const table of ['default', MANAGER_TABLE])
    await eventually(`host-${lost} leads ${table}`, async () => {
      await admin.transferLeader({ table, slot: 0, toNode: `host-${lost}`, toNodeId: 0 });
      return true;
    });
  // A machine that loses power does not reset its connections.
  if (IS_EACH_LOST) network.unplug(lost);
  const lostAtMs = performance.now();
  await nodes.get(lost)!.stop('SIGKILL');
  await eventually('a table is created', () => createTable(admin, `after-${lost}`));
  const adminSeconds = ((performance.now() - lostAtMs) / 1000).toFixed(1);
  rmSync(machine(lost).disk, { recursive: true });
  await progress();
  await until(survivor, 'npx talus status', new RegExp(`host-${lost} .*down`));
  const command = (await run(other, 'npx talus join-token')).trim();
  await start(fresh, command, /redis-cli/);
  await eventually(`host-${fresh} has all replicas`, () => haveAllReplicas(admin, [survivor, other, fresh]));
  isDone = true;
  const uncertain = await Promise.all(clients);
  admin.close();
  console.log(
    `host-${lost} was lost: a table was made after ${adminSeconds} s; writes in doubt: ${uncertain.join(' and ')}`,
  );
  return command;
}

const joinCommand = await lose(1);
if (IS_EACH_LOST) for (const lost of [2, 3]) await lose(lost);
const newest = network.hostOf(NUMBERS.length);
const reader = await RespClient.connect({ host: newest, port: 9221 }, CLIENT_TIMEOUT_MS);
await reader.call('AUTH', PASSWORD);
for (const key of written)
  assert.deepEqual(await reader.call('GET', key), { kind: 'ok', reply: { kind: 'bulk', text: key } });
console.log(`${written.size} keys`);
if (IS_EACH_LOST) process.exit(0);

// Invalid commands are rejected, and a stopped machine restarts with its original join command.

await assert.rejects(run(4, 'npx talus join 10.0.0.2 t1_half'), /join token is incomplete or malformed/);
await assert.rejects(run(4, joinCommand), /in use by process/);
await nodes.get(4)!.stop();
await start(4, joinCommand, /redis-cli/);
await nodes.get(4)!.stop();
assert.match(await run(4, `${joinCommand} --service`), /systemctl enable --now talus/);
const [, service] = /^ExecStart=(.*)$/m.exec(readFileSync('/etc/systemd/system/talus.service', 'utf8')) ?? [];
nodes.set(4, machine(4).start(service!, env));
await until(2, 'npx talus status', /host-4 .*alive/);
process.exit(0);
