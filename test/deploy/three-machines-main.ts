/** What first-machine-lost.long.ts runs apart from everything else, and three-machines.long.ts with the argument `each`: see there. */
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
const PATIENCE_MS = 120_000;
const CLIENT_TIMEOUT_MS = 60_000;
const IS_EACH_LOST = process.argv[2] === 'each';
/** Three begin, and one more comes for each that is lost. */
const NUMBERS = IS_EACH_LOST ? [1, 2, 3, 4, 5, 6] : [1, 2, 3, 4];

const page = readFileSync(join(packageRoot(), 'docs/guides/operations.md'), 'utf8');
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
/** Lost machines are replaced after seconds, not minutes; and elections on a busy test machine may take long. */
const env = { ...process.env, TALUS_REPLACE_AFTER_SECONDS: '5', TALUS_NO_LEADER_TIMEOUT_MS: '60000' };

async function start(number: number, command: string, awaited: RegExp): Promise<string> {
  console.log(`host-${number}$ ${command}`);
  const child = machine(number).start(command, env);
  nodes.set(number, child);
  const said = await child.waitFor(awaited);
  console.log(said);
  return said;
}

async function run(number: number, command: string): Promise<string> {
  const child = machine(number).start(command, env);
  assert.equal((await child.done).code, 0, `${command}: ${child.output}`);
  return child.output;
}

async function until(number: number, command: string, awaited: RegExp): Promise<void> {
  await retry(async () => assert.match(await run(number, command).catch(String), awaited), PATIENCE_MS, 200);
}

/** The page's command, with the ticket that the first machine has shown. */
const joinWith = (shown: string): string => {
  const [joinToken] = /\bt1_[\w-]+/.exec(shown) ?? [];
  assert.ok(joinToken, shown);
  return joining.replace('<join-token>', joinToken);
};

// --- the first screen ---------------------------------------------------------------------------------------

const shown = await start(1, init, /talus status/);
assert.ok(shown.includes(joinWith(shown)), 'the first machine shows the command of the page');
await Promise.all([2, 3].map((number) => start(number, joinWith(shown), /redis-cli/)));
await until(3, 'npx talus status', /^table default {2}1 slot x 3 replicas/m);
const [set = '', status = ''] = linesOf(then);
assert.match(await run(2, set), /OK/);
assert.match(await run(3, 'redis-cli -p 9221 get greeting'), /hello/);
const named = await run(1, status);
for (const name of ['host-1', 'host-2', 'host-3']) assert.match(named, new RegExp(name));

// --- a machine is lost, with its disk, while clients work; a new one comes by one command, and gets all copies ---

writeFileSync(join(home, 'password'), PASSWORD);
await run(2, 'npx talus table password default --password-file password');
const written = new Set<string>();

/** Writes through one machine until `isOver`. Resolves with the number of writes that are in doubt. */
async function write(number: number, prefix: string, isOver: () => boolean): Promise<number> {
  const client = await RespClient.connect({ host: network.hostOf(number), port: 9221 }, CLIENT_TIMEOUT_MS);
  assert.equal((await client.call('AUTH', PASSWORD)).kind, 'ok');
  let uncertain = 0;
  for (let count = 1; !isOver(); count++) {
    const key = `${prefix}:${number}:${count}`;
    const outcome = await client.call('SET', key, key);
    if (outcome.kind === 'ok') written.add(key);
    else assert.match(outcome.error, /^UNCERTAIN/, 'only what was under way may be in doubt');
    if (outcome.kind !== 'ok') uncertain++;
    // Leaves the machines time for everything else.
    await sleep(5);
  }
  client.close();
  return uncertain;
}

async function progress(): Promise<void> {
  for (const from = written.size; written.size < from + 100; await sleep(20));
}

/** Asks one machine's manager with that machine's keys, without the time that a command takes to start. */
function adminAt(number: number): AdminClient {
  const { nodePem, ca, token } = nodePaths(machine(number).disk);
  const keys = { tlsCertFile: nodePem, tlsKeyFile: nodePem, tlsCaFile: ca };
  const security = loadSecurityFromSettings({ ...keys, clusterToken: readFileSync(token, 'utf8').trim() });
  const addresses = [`${network.hostOf(number)}:9300`];
  return new AdminClient({ addresses, security, env: systemEnv(silentLog) });
}

async function eventually(what: string, holds: () => Promise<boolean>): Promise<void> {
  let reason = '';
  for (const endMs = Date.now() + PATIENCE_MS; Date.now() < endMs; await sleep(100)) {
    try {
      if (await holds()) return;
    } catch (error) {
      if (!(error instanceof AdminError)) throw error;
      if (error.message !== reason) console.log(`${what}: ${error.message}`);
      reason = error.message;
    }
  }
  assert.fail(`never: ${what}: ${reason}`);
}

/** An attempt of unknown outcome may have made the table. */
async function makeTable(admin: AdminClient, name: string): Promise<boolean> {
  await admin.createTable({ name }).catch((error: AdminError) => {
    if (error.code !== 'ALREADY_EXISTS') throw error;
  });
  return true;
}

/** Whether every slot, the manager's too, has a voting copy on each of these machines, and on no other. */
async function haveAllCopies(admin: AdminClient, numbers: readonly number[]): Promise<boolean> {
  const { nodes, tables } = await admin.getCluster();
  const slots = [...tables.flatMap(({ slotList }) => slotList), ...(await admin.listSlots(MANAGER_TABLE))];
  const nameOf = (id: number) => nodes.find(({ nodeId }) => nodeId === id)?.name;
  const wanted = numbers.map((number) => `host-${number}`).join();
  return slots.every((slot) => slot.asWished && slot.voterNodeIds.map(nameOf).sort().join() === wanted);
}

/** Machine `lost` goes, the next two stay, and the third after it comes. Answers the command by which that one has joined. */
async function lose(lost: number): Promise<string> {
  const [asked, other, fresh] = [lost + 1, lost + 2, lost + 3];
  const admin = adminAt(asked);
  await eventually('three copies of all', () => haveAllCopies(admin, [lost, asked, other]));
  let isOver = false;
  const clients = [asked, other].map((number) => write(number, `key:${lost}`, () => isOver));
  await progress();
  // The worst case: the machine leads the manager's slot and the clients'.
  for (const table of ['default', MANAGER_TABLE])
    await eventually(`host-${lost} leads ${table}`, async () => {
      await admin.transferLeader({ table, slot: 0, toNode: `host-${lost}`, toNodeId: 0 });
      return true;
    });
  // A machine without power resets no connection.
  if (IS_EACH_LOST) network.unplug(lost);
  const lostAtMs = performance.now();
  await nodes.get(lost)!.stop('SIGKILL');
  await eventually('a table is made', () => makeTable(admin, `after-${lost}`));
  const adminSeconds = ((performance.now() - lostAtMs) / 1000).toFixed(1);
  rmSync(machine(lost).disk, { recursive: true });
  await progress();
  await until(asked, 'npx talus status', new RegExp(`host-${lost} .*down`));
  const command = (await run(other, 'npx talus join-token')).trim();
  await start(fresh, command, /redis-cli/);
  await eventually(`host-${fresh} has all copies`, () => haveAllCopies(admin, [asked, other, fresh]));
  isOver = true;
  const uncertain = await Promise.all(clients);
  admin.close();
  console.log(
    `host-${lost} was lost: a table was made after ${adminSeconds} s; writes in doubt: ${uncertain.join(' and ')}`,
  );
  return command;
}

const again = await lose(1);
if (IS_EACH_LOST) for (const lost of [2, 3]) await lose(lost);
const newest = network.hostOf(NUMBERS.length);
const reader = await RespClient.connect({ host: newest, port: 9221 }, CLIENT_TIMEOUT_MS);
await reader.call('AUTH', PASSWORD);
for (const key of written)
  assert.deepEqual(await reader.call('GET', key), { kind: 'ok', reply: { kind: 'bulk', text: key } });
console.log(`${written.size} keys`);
if (IS_EACH_LOST) process.exit(0);

// --- what can't be is said, and a stopped machine comes back by what it was made with -----------------------

await assert.rejects(run(4, 'npx talus join 10.0.0.2 t1_half'), /join token is incomplete or malformed/);
await assert.rejects(run(4, again), /in use by process/);
await nodes.get(4)!.stop();
await start(4, again, /redis-cli/);
await nodes.get(4)!.stop();
assert.match(await run(4, `${again} --service`), /systemctl enable --now talus/);
const [, service] = /^ExecStart=(.*)$/m.exec(readFileSync('/etc/systemd/system/talus.service', 'utf8')) ?? [];
nodes.set(4, machine(4).start(service!, env));
await until(2, 'npx talus status', /host-4 .*alive/);
process.exit(0);
