/** The program that two-nodes-per-machine.long.ts runs in new namespaces. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { MANAGER_TABLE } from '../../src/cluster/manager-table.js';
import { removeDirectory } from '../../testkit/directories.js';
import {
  BANNER,
  joinArguments,
  localNodePid,
  machineAdmin,
  spreadDefaultTable,
} from '../../testkit/local-nodes.js';
import { Namespaces } from '../../testkit/namespaces.js';
import { NodeGroup } from '../../testkit/node-group.js';
import { callOnce, RespClient } from '../../testkit/resp-client.js';
import { eventually, within } from '../../testkit/wait.js';

const PASSWORD = 'a-password';
const TIMEOUT_MS = 60_000;
const POLL_MS = 250;
const network = Namespaces.create(4, '10.0.0');
process.on('exit', () => network.remove());
const group = new NodeGroup({ prefix: (machine) => network.prefix(machine) });
/** Replace lost machines after seconds instead of minutes, and allow for slow elections on a busy machine. */
const environment = {
  TALUS_REPLACE_AFTER_SECONDS: '10',
  TALUS_NO_LEADER_TIMEOUT_MS: '60000',
  TALUS_REQUEST_TIMEOUT_MS: '60000',
};
const addressOf = (machine: number) => ({ host: network.hostOf(machine), port: 9221 });

function setUp(machine: number, command: readonly string[]): Promise<string> {
  const args = [...command, '--nodes', '2', '--name', `host-${machine}`];
  return group.start(machine, args, { environment }).waitFor(BANNER);
}

async function connect(machine: number): Promise<RespClient> {
  const client = await RespClient.connect(addressOf(machine), TIMEOUT_MS);
  await client.query('AUTH', PASSWORD);
  return client;
}

const join = joinArguments(await setUp(1, ['init']));
await Promise.all([setUp(2, join), setUp(3, join)]);
const admin = machineAdmin(group.dataDir(2));

/** Returns true if every slot, including PM's, has exactly one voter on each of these machines. */
async function isReplicatedOn(machines: readonly number[]): Promise<boolean> {
  const nodes = await admin.listNodes();
  const machineOf = (id: number) => nodes.find(({ nodeId }) => nodeId === id)?.machine;
  const slots = [...(await admin.listSlots('default')), ...(await admin.listSlots(MANAGER_TABLE))];
  const wanted = machines.map((machine) => network.hostOf(machine)).join();
  return slots.every((slot) => slot.asWished && slot.voterNodeIds.map(machineOf).sort().join() === wanted);
}

await spreadDefaultTable(admin, 6, 3);
await within('each machine has a replica of every slot', () => isReplicatedOn([1, 2, 3]), undefined, POLL_MS);
assert.equal((await admin.listNodes()).filter(({ alive, slots }) => alive && slots > 0).length, 6);

// Both nodes behind the shared port see the client's own address, so protected mode applies.
for (const _node of [1, 2]) {
  const outcome = await callOnce(addressOf(2), TIMEOUT_MS, ['GET', 'key']);
  assert.match(outcome.kind === 'ok' ? 'served' : outcome.error, /^DENIED/);
}
await admin.setTablePassword({ name: 'default', password: PASSWORD, dropOld: false });
for (const machine of [1, 1, 2, 2, 3, 3])
  await within('the password is known', async () => (await connect(machine)).isOpen);

const written: string[] = [];
let isDone = false;

/** Writes through one machine's shared port until the test ends or the connection is lost. */
async function write(machine: number, writer: number): Promise<void> {
  const client = await connect(machine);
  for (let count = 0; !isDone && client.isOpen; count++, await sleep(10)) {
    const key = `${writer}:${count}`;
    if ((await client.call('SET', key, key)).kind === 'ok') written.push(key);
  }
}

function progress(): Promise<boolean> {
  const target = written.length + 300;
  return eventually('writes are acknowledged', () => written.length >= target);
}

for (const [writer, machine] of [1, 1, 2, 2, 3, 3].entries()) void write(machine, writer);
await progress();

// The first machine loses power and its disk. It does not reset its connections.
network.unplug(1);
const pids = [group.child(1).pid, localNodePid(group.dataDir(1), 1), localNodePid(group.dataDir(1), 2)];
for (const pid of pids) process.kill(pid, 'SIGKILL');
removeDirectory(group.dataDir(1));
await progress();

// The replicas of both lost nodes are rebuilt on a new machine without an operator.
const { stdout } = await group.talus(3, 'join-token');
await setUp(4, joinArguments(stdout));
await within('the new machine has all replicas', () => isReplicatedOn([2, 3, 4]), 120_000, POLL_MS);
isDone = true;

const reader = await connect(4);
const keys = [...written];
assert.deepEqual(await Promise.all(keys.map((key) => reader.query('GET', key))), keys);
console.log(`all ${keys.length} acknowledged writes survived`);
process.exit(0);
