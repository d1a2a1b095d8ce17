/**
 * End-to-end tests of databases, passwords and the cluster token. The tests run in order on one cluster, and
 * the last one kills PM.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { Redis } from 'ioredis';
import { TALUS } from '../../testkit/admin.js';
import { run } from '../../testkit/child.js';
import { requireDebian } from '../../testkit/debian.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { within } from '../../testkit/wait.js';

let cluster: TalusCluster;
let redisCli: string;
const clients: Redis[] = [];

before(async () => {
  redisCli = requireDebian('redis-tools');
  cluster = await TalusCluster.start();
});

after(async () => {
  for (const client of clients) client.disconnect();
  await cluster?.stop();
});

/** Runs the commands with redis-cli and returns its output, one line per reply. */
async function cli(node: number, commands: string, ...options: readonly string[]): Promise<string> {
  const { stdout } = await run(redisCli, ['-p', `${cluster.respPort(node)}`, ...options], {
    input: commands,
  });
  return stdout.replace(/\n+/g, '\n').trim();
}

/** Connects with a URL that contains user, password and database, as applications do. */
function client(node: number, credentialsAndDb: string): Redis {
  const [credentials, database] = credentialsAndDb.split('/');
  const url = `redis://${credentials === '' ? '' : `${credentials}@`}127.0.0.1:${cluster.respPort(node)}/${database}`;
  const created = new Redis(url, { retryStrategy: () => null, maxRetriesPerRequest: 0 });
  created.on('error', () => {});
  clients.push(created);
  return created;
}

async function setPassword(input: string, ...options: readonly string[]): Promise<string> {
  const args = ['table', 'password', 'default', ...options, '--pm', cluster.pmAddress];
  const { code, stdout, stderr } = await run(process.execPath, [TALUS, ...args], { input });
  assert.equal(code, 0, stderr);
  return stdout;
}

test('a database is created on first use, even by many clients on different nodes at once, and has its own keys', async () => {
  const created = Array.from({ length: 12 }, (_, i) => client(1 + (i % 3), '/5'));
  const counts = await Promise.all(created.map((item) => item.incr('count')));
  assert.deepEqual(
    counts.sort((a, b) => a - b),
    created.map((_, i) => i + 1),
  );
  const output = await cli(
    1,
    'get count\nselect 16\nselect 0\nexists count\nconfig get databases\n',
    '-n',
    '5',
  );
  assert.equal(output, '12\nERR DB index is out of range\nOK\n0\ndatabases\n16');
});

test('a single-slot transaction is applied completely', async () => {
  const replies = await client(1, '/0').multi().incr('m').expire('m', 100).get('m').exec();
  assert.deepEqual(replies, [
    [null, 1],
    [null, 1],
    [null, '1'],
  ]);
  assert.equal(await cli(2, 'get m\n'), '1');
});

test('a new table or user exists on every node as soon as its creation is acknowledged', async () => {
  const create = [TALUS, 'table', 'create', 'events', '--pm', cluster.pmAddress];
  const { code, stderr } = await run(process.execPath, create);
  assert.equal(code, 0, stderr);
  for (const node of [1, 2, 3])
    assert.equal(await cli(node, `select events\nincr seen\n`), `OK\n${node}`, `node ${node}`);
  assert.equal(await cli(1, 'acl setuser ann on >pw ~* +@all\n'), 'OK');
  for (const node of [2, 3]) assert.equal(await cli(node, 'auth ann pw\nacl whoami\n'), 'OK\nann');
});

test('during a password rotation the old and the new password are valid, and no other is', async () => {
  await setPassword('first\n');
  assert.equal(await cli(3, 'get a\n'), 'NOAUTH Authentication required.');
  const early = client(2, 'default:first/5');
  assert.equal(await early.get('count'), '12');
  assert.match(
    await setPassword('second'),
    /the previous password remains valid until you run: talus table password default --drop-old/,
  );
  assert.equal(await cli(1, 'auth default second\n'), 'OK');
  assert.equal(await client(1, 'default:first/5').get('count'), '12');
  assert.match(await setPassword('', '--drop-old'), /no other password is valid/);
  assert.match(await cli(2, 'auth first\n'), /^WRONGPASS /);
  assert.match(
    await cli(2, 'auth default bad\nauth bad\nselect 5\nget count\n'),
    /^(WRONGPASS [^\n]*\n){2}(NOAUTH [^\n]*\n?){2}$/,
  );
  assert.equal(await early.get('count'), '12', 'an authenticated connection stays authenticated');
});

let previousFingerprints = '';

/** Writes the token file and waits until every process has logged the same new token fingerprints. */
async function tokens(...lines: readonly string[]): Promise<void> {
  await writeFile(join(cluster.dataDir, 'cluster-token'), `${lines.join('\n')}\n`);
  const lastFingerprints = (name: string): string => {
    const log = readFileSync(join(cluster.dataDir, name, 'log'), 'utf8').split('\n');
    const line = log.findLast((item) => item.includes('"cluster token changed"'));
    return line === undefined ? '' : (JSON.parse(line) as { tokens: string }).tokens;
  };
  let fingerprints: readonly string[] = [];
  await within('all processes have loaded the tokens', () => {
    fingerprints = cluster.names.map(lastFingerprints);
    return fingerprints.every((item) => item === fingerprints[0] && item !== previousFingerprints);
  });
  previousFingerprints = fingerprints[0]!;
  assert.equal(previousFingerprints.split(' ').length, lines.length);
}

test('the cluster token is rotated as described in docs/guides/security.md, and no write fails', async () => {
  const old = readFileSync(join(cluster.dataDir, 'cluster-token'), 'utf8').trim();
  const writer = client(1, 'default:second/0');
  let writing = true;
  const written = (async () => {
    while (writing) await writer.incr('written');
  })();
  await tokens(old, 'new-token');
  await tokens('new-token', old);
  await tokens('new-token');
  writing = false;
  await written;
  // A restarted node presents the new token, and all other nodes accept it.
  await cluster.kill('node-3');
  cluster.startAgain('node-3');
  await within('node-3 is back', () => cluster.isReady(3));
  assert.equal(await client(3, 'default:second/5').get('count'), '12');
});

test('without PM, existing databases and passwords work, and a failed SELECT of a new database causes no flush', async () => {
  await cluster.kill('pm-1');
  const output = await cli(1, 'auth second\nselect 9\nflushdb\nflushall\nselect 5\nget count\n');
  assert.match(output, /^OK\nERR database 9 [^\n]*\n(ERR no database is selected[^\n]*\n){2}OK\n12$/);
});
