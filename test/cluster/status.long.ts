/**
 * Tests `talus status`, `talus table` and the isolation of tables: each has its own keys and password, and
 * can be dropped separately.
 *
 * The default table of this cluster has no password. `orders` and `drafts` each have one.
 */
import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { run } from '../../testkit/child.js';
import { clusterForFile } from '../../testkit/fixtures.js';
import { waitUntil } from '../../testkit/processes.js';
import type { Outcome as Reply, RespClient } from '../../testkit/resp-client.js';
import { SEVERAL_SLOTS } from '../../testkit/talus-cluster.js';

interface Status {
  readonly clusterId: string;
  readonly epoch: number;
  readonly nodes: readonly StatusNode[];
  readonly tables: readonly StatusTable[];
}

interface StatusNode {
  readonly nodeId: number;
  readonly name: string;
  readonly respPort: number;
  readonly pid: number;
  readonly alive: boolean;
  readonly leaders: number;
}

interface StatusTable {
  readonly tableId: number;
  readonly name: string;
  readonly slotCount: number;
  readonly replicas: number;
  readonly mode: string;
  readonly passwordProtected: boolean;
  readonly slots: readonly {
    readonly leaderNodeId: number;
    readonly replicas: readonly { nodeId: number }[];
  }[];
}

const LEADERS_SPREAD_MS_MAX = 90_000;

const cluster = await clusterForFile({ args: SEVERAL_SLOTS });

const status = async (): Promise<Status> =>
  JSON.parse(await cluster.talusOutput('status', '--json')) as Status;

/** Formats a reply as redis-cli would. */
function formatReply(outcome: Reply): string {
  if (outcome.kind !== 'ok') return `(error) ${outcome.error}`;
  const { reply } = outcome;
  switch (reply.kind) {
    case 'integer':
      return `${reply.value}`;
    case 'null':
      return '(nil)';
    case 'array':
      return reply.items.map((item) => formatReply({ kind: 'ok', reply: item as never })).join(' ');
    default:
      return reply.text;
  }
}

const send = async (client: RespClient, ...args: readonly string[]): Promise<string> =>
  formatReply(await client.call(...args));

/**
 * Retries until the reply matches, because a topology change reaches the nodes shortly after PM has
 * acknowledged it.
 */
async function waitForReply(expected: RegExp, sendCommand: () => Promise<string>): Promise<void> {
  let reply = '';
  const matches = async (): Promise<boolean> => {
    reply = await sendCommand();
    return expected.test(reply);
  };
  assert.ok(await waitUntil(matches, 30_000), `expected ${expected}, but the last reply was ${reply}`);
}

async function passwordFile(name: string, password: string): Promise<string> {
  const file = join(cluster.directory, name);
  await writeFile(file, `${password}\n`, { mode: 0o600 });
  return file;
}

test('npx finds the program of this checkout, without a registry', async () => {
  const environment = { npm_config_registry: 'http://127.0.0.1:1/', npm_config_offline: 'true' };
  const { code, stdout, stderr } = await run('npx', ['talus', 'status', '--pm', cluster.pmAddress], {
    environment,
  });
  assert.equal(code, 0, stderr);
  assert.match(stdout, /^table default {2}16 slots x 3 replicas {2}quorum {2}every slot has a leader$/m);
});

test('status shows nodes, slots and where their leaders are', async () => {
  const text = await cluster.talusOutput('status');
  const parsed = await status();
  assert.match(text, new RegExp(`^cluster ${parsed.clusterId} {2}epoch \\d+ {2}PM \\S+$`, 'm'));
  const pids = cluster.pids();
  for (const node of parsed.nodes) {
    assert.equal(node.pid, pids[node.name]);
    assert.equal(node.alive, true);
    assert.match(text, new RegExp(`${node.name} +127.0.0.1:${node.respPort} .*${node.pid} +alive`));
  }
  assert.deepEqual(
    parsed.nodes.map((node) => node.respPort).sort(),
    [0, 1, 2].map((i) => cluster.port + i),
  );
  const [table] = parsed.tables;
  assert.deepEqual(
    { ...table, slots: table!.slots.length },
    {
      tableId: 0,
      name: 'default',
      slotCount: 16,
      replicas: 3,
      replicasWanted: 3,
      by: 'hash',
      mode: 'quorum',
      passwordProtected: false,
      olderPasswordValid: false,
      sizeLimitBytes: 0,
      evictionPolicy: 'noeviction',
      restoring: false,
      slots: 16,
    },
  );
  for (const slot of table!.slots) {
    assert.deepEqual(
      slot.replicas.map(({ nodeId }) => nodeId).sort(),
      parsed.nodes.map((n) => n.nodeId).sort(),
    );
  }
});

test('leaders are eventually balanced across the nodes', async () => {
  let counts: readonly number[] = [];
  const isSpread = async (): Promise<boolean> => {
    counts = (await status()).nodes.map((node) => node.leaders);
    return counts.every((count) => count === 5 || count === 6);
  };
  assert.ok(await waitUntil(isSpread, LEADERS_SPREAD_MS_MAX, 500), `leaders: ${counts}`);
});

test('doctor reports no problems in a healthy cluster', async () => {
  const lines = (await cluster.talusOutput('doctor')).trimEnd().split('\n');
  assert.equal(lines.length, 4);
  assert.ok(
    lines.every((line) => line.startsWith('OK ')),
    lines.join('; '),
  );
});

test('tables can be created and listed', async () => {
  const orders = await passwordFile('orders', 'secret of orders');
  const drafts = await passwordFile('drafts', 'secret of drafts');
  const createOutput = await cluster.talusOutput(
    'table',
    'create',
    'orders',
    '--slots',
    '4',
    '--password-file',
    orders,
  );
  assert.equal(createOutput, 'table orders created: 4 slots x 3 replicas\n');
  await cluster.talusOutput(
    'table',
    'create',
    'drafts',
    '--slots',
    '1',
    '--replicas',
    '1',
    '--password-file',
    drafts,
  );
  const listed = JSON.parse(await cluster.talusOutput('table', 'list', '--json')) as readonly StatusTable[];
  assert.deepEqual(
    listed.map(({ name, slotCount, replicas, passwordProtected }) => [
      name,
      slotCount,
      replicas,
      passwordProtected,
    ]),
    [
      ['default', 16, 3, false],
      ['orders', 4, 3, true],
      ['drafts', 1, 1, true],
    ],
  );
  assert.deepEqual(new Set(listed.map(({ tableId }) => tableId)).size, 3);
  assert.match(await cluster.talusOutput('table', 'list'), /^ *orders\b|\borders\b/m);
  const twice = await cluster.talus('table', 'create', 'orders');
  assert.equal(twice.code, 1);
  assert.match(twice.stderr, /^talus: .*orders.*\n$/);
  const badName = await cluster.talus('table', 'create', 'No Such');
  assert.match(badName.stderr, /^talus: name: "No Such" is not valid, expected [^\n]*\n$/);
});

test('a table accepts only its own password', async () => {
  const client = await cluster.connect(1);
  await waitForReply(/^OK$/, () => send(client, 'AUTH', 'orders', 'secret of orders'));
  await waitForReply(/^OK$/, () => send(client, 'SET', 'who', 'orders'));
  client.close();
  const other = await cluster.connect(2);
  const wrong = '(error) WRONGPASS invalid username-password pair or user is disabled.';
  assert.equal(await send(other, 'AUTH', 'orders', 'secret of drafts'), wrong);
  assert.equal(await send(other, 'AUTH', 'nosuchtable', 'secret of orders'), wrong);
  assert.equal(await send(other, 'SELECT', 'orders'), '(error) NOAUTH Authentication required.');
  // The failed SELECT must not leave the client in the default table, where commands intended for `orders`
  // would then run.
  assert.match(await send(other, 'GET', 'who'), /^\(error\) ERR no database is selected/);
  assert.equal(await send(other, 'AUTH', 'orders', 'secret of orders'), 'OK');
  assert.equal(await send(other, 'GET', 'who'), 'orders');
  assert.equal(await send(other, 'SELECT', 'drafts'), '(error) NOAUTH Authentication required.');
  assert.equal(await send(other, 'SELECT', 'orders'), 'OK');
  assert.equal(await send(other, 'GET', 'who'), 'orders');
  other.close();
});

test('SELECT switches between authenticated tables by name and by ID', async () => {
  const { tables } = await status();
  const ids = Object.fromEntries(tables.map(({ name, tableId }) => [name, `${tableId}`]));
  const client = await cluster.connect(3);
  assert.equal(await send(client, 'AUTH', 'orders', 'secret of orders'), 'OK');
  assert.equal(await send(client, 'AUTH', 'drafts', 'secret of drafts'), 'OK');
  await waitForReply(/^OK$/, () => send(client, 'SET', 'who', 'drafts'));
  assert.equal(await send(client, 'SELECT', ids.orders!), 'OK');
  assert.equal(await send(client, 'GET', 'who'), 'orders');
  assert.equal(await send(client, 'SELECT', 'drafts'), 'OK');
  assert.equal(await send(client, 'GET', 'who'), 'drafts');
  assert.equal(await send(client, 'SELECT', '0'), 'OK');
  assert.equal(await send(client, 'GET', 'who'), '(nil)');
  assert.equal(await send(client, 'SELECT', '99'), '(error) ERR DB index is out of range');
  assert.equal(await send(client, 'SELECT', 'nosuchtable'), '(error) ERR invalid DB index');
  client.close();
});

test('a password sent without a table name applies to the next SELECT', async () => {
  const client = await cluster.connect(1);
  assert.equal(await send(client, 'AUTH', 'secret of drafts'), 'OK');
  assert.equal(await send(client, 'SELECT', 'orders'), '(error) NOAUTH Authentication required.');
  assert.equal(await send(client, 'SELECT', 'drafts'), 'OK');
  assert.equal(await send(client, 'GET', 'who'), 'drafts');
  client.close();
});

test('KEYS, DBSIZE and FLUSHALL affect only the current table', async () => {
  const [orders, drafts, plain] = await Promise.all([
    cluster.connect(1),
    cluster.connect(2),
    cluster.connect(3),
  ]);
  await send(orders, 'AUTH', 'orders', 'secret of orders');
  await send(drafts, 'AUTH', 'drafts', 'secret of drafts');
  for (let i = 0; i < 10; i++) assert.equal(await send(orders, 'SET', `order:${i}`, `${i}`), 'OK');
  assert.equal(await send(plain, 'SET', 'plain', '1'), 'OK');
  assert.equal(await send(orders, 'DBSIZE'), '11');
  assert.equal(await send(drafts, 'KEYS', '*'), 'who');
  assert.equal(await send(plain, 'KEYS', '*'), 'plain');
  assert.equal(await send(drafts, 'FLUSHALL'), 'OK');
  assert.equal(await send(drafts, 'DBSIZE'), '0');
  assert.equal(await send(orders, 'FLUSHDB'), 'OK');
  assert.equal(await send(orders, 'DBSIZE'), '0');
  assert.equal(await send(plain, 'GET', 'plain'), '1');
  for (const client of [orders, drafts, plain]) client.close();
});

test('a dropped table is deleted, and a new table with the same name is empty', async () => {
  const client = await cluster.connect(1);
  await send(client, 'AUTH', 'orders', 'secret of orders');
  assert.equal(await send(client, 'SET', 'who', 'orders'), 'OK');
  const unconfirmed = await cluster.talus('table', 'drop', 'orders');
  assert.match(unconfirmed.stderr, /--yes/);
  assert.equal(unconfirmed.code, 1);
  assert.equal(await cluster.talusOutput('table', 'drop', 'orders', '--yes'), 'table orders dropped\n');
  assert.deepEqual(
    (await status()).tables.map(({ name }) => name),
    ['default', 'drafts'],
  );
  await waitForReply(/^\(error\) /, () => send(client, 'GET', 'who'));
  const reply = await send(client, 'GET', 'who');
  assert.equal(reply, '(error) ERR the selected table was dropped; SELECT another table');
  // 16 slots of `default` with three replicas each, plus the single replica of `drafts`.
  const isCleared = async (): Promise<boolean> =>
    (await Promise.all([1, 2, 3].map((node) => cluster.metric(node, 'talus_replicas')))).reduce(
      (sum, count) => sum + count,
    ) === 49;
  assert.ok(await waitUntil(isCleared, 30_000), 'the replicas of the dropped table are removed');
  await cluster.talusOutput('table', 'create', 'orders', '--slots', '2');
  const again = await cluster.connect(2);
  await waitForReply(/^OK$/, () => send(again, 'SELECT', 'orders'));
  await waitForReply(/^\(nil\)$/, () => send(again, 'GET', 'who'));
  assert.equal(await send(again, 'DBSIZE'), '0');
  assert.match(
    await send(client, 'GET', 'who'),
    /^\(error\) /,
    'a connection to the old table cannot read the new one',
  );
  client.close();
  again.close();
});
