/**
 * Databases, passwords and the cluster token as users and operators meet them, on one cluster that lives through the file, in order.
 * At its end the placement manager is gone.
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

/** What redis-cli prints, a line a reply. */
async function cli(node: number, commands: string, ...options: readonly string[]): Promise<string> {
  const { stdout } = await run(redisCli, ['-p', `${cluster.respPort(node)}`, ...options], {
    input: commands,
  });
  return stdout.replace(/\n+/g, '\n').trim();
}

/** By a URL with user, password and database, as applications are configured. */
function client(node: number, place: string): Redis {
  const [credentials, database] = place.split('/');
  const url = `redis://${credentials === '' ? '' : `${credentials}@`}127.0.0.1:${cluster.respPort(node)}/${database}`;
  const made = new Redis(url, { retryStrategy: () => null, maxRetriesPerRequest: 0 });
  made.on('error', () => {});
  clients.push(made);
  return made;
}

async function password(input: string, ...options: readonly string[]): Promise<string> {
  const words = ['table', 'password', 'default', ...options, '--pm', cluster.pmAddress];
  const { code, stdout, stderr } = await run(process.execPath, [TALUS, ...words], { input });
  assert.equal(code, 0, stderr);
  return stdout;
}

test('databases are there when they are selected: through any node, by many at once, each with its keys', async () => {
  const made = Array.from({ length: 12 }, (_, i) => client(1 + (i % 3), '/5'));
  const counts = await Promise.all(made.map((one) => one.incr('count')));
  assert.deepEqual(
    counts.sort((a, b) => a - b),
    made.map((_, i) => i + 1),
  );
  const said = await cli(
    1,
    'get count\nselect 16\nselect 0\nexists count\nconfig get databases\n',
    '-n',
    '5',
  );
  assert.equal(said, '12\nERR DB index is out of range\nOK\n0\ndatabases\n16');
});

test('a transaction on keys of one slot is done whole', async () => {
  const replies = await client(1, '/0').multi().incr('m').expire('m', 100).get('m').exec();
  assert.deepEqual(replies, [
    [null, 1],
    [null, 1],
    [null, '1'],
  ]);
  assert.equal(await cli(2, 'get m\n'), '1');
});

test('a table and a user are there at every node once whoever made them is answered', async () => {
  const create = [TALUS, 'table', 'create', 'events', '--pm', cluster.pmAddress];
  const { code, stderr } = await run(process.execPath, create);
  assert.equal(code, 0, stderr);
  for (const node of [1, 2, 3])
    assert.equal(await cli(node, `select events\nincr seen\n`), `OK\n${node}`, `node ${node}`);
  assert.equal(await cli(1, 'acl setuser ann on >pw ~* +@all\n'), 'OK');
  for (const node of [2, 3]) assert.equal(await cli(node, 'auth ann pw\nacl whoami\n'), 'OK\nann');
});

test('a password is set and changed while clients work: two are valid, and no other opens anything', async () => {
  await password('first\n');
  assert.equal(await cli(3, 'get a\n'), 'NOAUTH Authentication required.');
  const early = client(2, 'default:first/5');
  assert.equal(await early.get('count'), '12');
  assert.match(
    await password('second'),
    /the previous password remains valid until you run: talus table password default --drop-old/,
  );
  assert.equal(await cli(1, 'auth default second\n'), 'OK');
  assert.equal(await client(1, 'default:first/5').get('count'), '12');
  assert.match(await password('', '--drop-old'), /no other password is valid/);
  assert.match(await cli(2, 'auth first\n'), /^WRONGPASS /);
  assert.match(
    await cli(2, 'auth default bad\nauth bad\nselect 5\nget count\n'),
    /^(WRONGPASS [^\n]*\n){2}(NOAUTH [^\n]*\n?){2}$/,
  );
  assert.equal(await early.get('count'), '12', 'who is in stays in');
});

let marksBefore = '';

/** Writes the token's file and waits until every process has taken it: its log says so, with marks by which they are compared. */
async function tokens(...lines: readonly string[]): Promise<void> {
  await writeFile(join(cluster.dataDir, 'cluster-token'), `${lines.join('\n')}\n`);
  const lastMarks = (name: string): string => {
    const log = readFileSync(join(cluster.dataDir, name, 'log'), 'utf8').split('\n');
    const line = log.findLast((one) => one.includes('"cluster token changed"'));
    return line === undefined ? '' : (JSON.parse(line) as { tokens: string }).tokens;
  };
  let marks: readonly string[] = [];
  await within('all have the tokens', () => {
    marks = cluster.names.map(lastMarks);
    return marks.every((one) => one === marks[0] && one !== marksBefore);
  });
  marksBefore = marks[0]!;
  assert.equal(marksBefore.split(' ').length, lines.length);
}

test('the cluster token is changed by the steps of docs/guides/operations.md, and no write fails', async () => {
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
  // Who comes anew shows the new one, and is let in by all.
  await cluster.kill('node-3');
  cluster.startAgain('node-3');
  await within('node-3 is back', () => cluster.isReady(3));
  assert.equal(await client(3, 'default:second/5').get('count'), '12');
});

test('without the placement manager databases and passwords go on; a new one fails, and nothing is flushed for it', async () => {
  await cluster.kill('pm-1');
  const said = await cli(1, 'auth second\nselect 9\nflushdb\nflushall\nselect 5\nget count\n');
  assert.match(said, /^OK\nERR database 9 [^\n]*\n(ERR no database is selected[^\n]*\n){2}OK\n12$/);
});
