/** An import of any kind either stores every key of its source, or says which keys it has left out. */
import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseAddress } from '../../src/import-export/client/server-address.js';
import { MasterMonitor } from '../../src/import-export/source/master-monitor.js';
import { encodeDumpPayload } from '../../src/rdb/dump-payload.js';
import { encodeFileHeader, encodeKey } from '../../src/rdb/file-writer.js';
import { writeModuleId } from '../../src/rdb/module-value.js';
import { ByteWriter } from '../../src/util/bytes.js';
import { TALUS, withAdmin } from '../../testkit/admin.js';
import { Child } from '../../testkit/child.js';
import { reasonMissing } from '../../testkit/debian.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { clusterForFile } from '../../testkit/fixtures.js';
import { type CliOutcome, runCli } from '../../testkit/in-process-cli.js';
import { freePort } from '../../testkit/ports.js';
import { startRedis } from '../../testkit/redis-server.js';
import { RespClient } from '../../testkit/resp-client.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { eventually } from '../../testkit/wait.js';
import { rdbFile } from '../rdb/files.js';
import { ScriptedSource } from './scripted-source.js';

const KINDS = ['file', 'live', 'scan'] as const;
const KEYS = 1000;
const VALUE = 'v'.repeat(1000);

const cluster = await clusterForFile({ nodes: 1 });
const to = `127.0.0.1:${cluster.port}`;
const skip = reasonMissing('redis-server');
let tables = 0;

interface Migration {
  readonly url: string;
  readonly source: RespClient;
  readonly target: RespClient;
  readonly table: string;
  readonly stateDirectory: string;
  run(kind: (typeof KINDS)[number], ...flags: readonly string[]): Promise<CliOutcome>;
}

/** Starts a Redis server with about 1 MB of keys, and creates a table that evicts at the given size. */
async function prepare(context: TestContext, sizeLimitBytes = 0): Promise<Migration> {
  const directory = temporaryDirectory(context);
  const { port } = await startRedis(context, ['--dir', directory, '--repl-diskless-sync-delay', '0']);
  const source = await RespClient.connect({ host: '127.0.0.1', port }, 60_000);
  await source.query('MSET', ...Array.from({ length: KEYS }, (_, at) => [`key:${at}`, VALUE]).flat());
  const table = `t${tables++}`;
  await withAdmin(cluster.pmAddress, async (admin) => {
    await admin.createTable({
      name: table,
      slots: 1,
      replicas: 1,
      mode: 'TABLE_MODE_QUORUM',
      password: '',
      byRange: false,
    });
    await admin.setTableLimit({ name: table, sizeLimitBytes, evictionPolicy: 'allkeys-lru' });
  });
  const target = await cluster.connect(1, 60_000);
  context.after(() => target.close());
  await target.query('SELECT', table);
  const url = `redis://127.0.0.1:${port}`;
  const stateDirectory = join(directory, 'state');
  const args = {
    file: [join(directory, 'dump.rdb')],
    live: [url, '--cut-over'],
    scan: [url, '--scan', '--state-dir', stateDirectory],
  };
  const run: Migration['run'] = async (kind, ...flags) => {
    await source.query('SAVE');
    return runCli('import', ...args[kind], '--to', to, '--table', table, ...flags);
  };
  return { url, source, target, table, stateDirectory, run };
}

/** Starts a live import in its own process, and waits for the end of the initial sync. */
async function follow(
  context: TestContext,
  args: readonly string[],
  nodeArgs: readonly string[] = [],
): Promise<Child> {
  const importer = new Child([process.execPath, ...nodeArgs, TALUS, 'import', ...args, '--to', to]);
  context.after(() => importer.signal('SIGKILL'));
  await importer.waitFor(/replication lag/);
  return importer;
}

for (const kind of KINDS) {
  test(`a ${kind} import that does not fit fails before any key is evicted`, { skip }, async (context) => {
    const { run } = await prepare(context, 600_000);
    const evicted = await cluster.metric(1, 'talus_evicted_keys_total');
    const { code, stdout, stderr } = await run(kind);
    assert.deepEqual([code, stdout], [1, '']);
    assert.match(
      stderr,
      /does not fit into table t\d+, whose policy allkeys-lru evicts keys at 600000 bytes/,
    );
    assert.equal(await cluster.metric(1, 'talus_evicted_keys_total'), evicted);
  });

  test(`a ${kind} import that fits succeeds, and warns about other databases`, { skip }, async (context) => {
    const { source, target, run } = await prepare(context, 1_300_000);
    await source.query('SELECT', '3');
    await source.query('MSET', 'a', '1', 'b', '2');
    const { code, stdout, stderr } = await run(kind);
    assert.equal(code, 0, stderr);
    assert.equal(await target.query('DBSIZE'), KEYS);
    assert.match(stdout + stderr, / 2 keys in .*--all-databases/);
  });
}

test('--all-databases never writes a high database into the named table with that ID', {
  skip,
}, async (context) => {
  const { target, table } = await prepare(context);
  const { tables } = await withAdmin(cluster.pmAddress, (admin) => admin.getCluster());
  const { tableId } = tables.find(({ name }) => name === table)!;
  const directory = temporaryDirectory(context);
  const { port } = await startRedis(context, ['--dir', directory, '--databases', `${tableId + 1}`]);
  const source = await RespClient.connect({ host: '127.0.0.1', port }, 60_000);
  context.after(() => source.close());
  await source.query('SELECT', `${tableId}`);
  await source.query('SET', 'key', 'value');
  await source.query('SAVE');
  const url = `redis://127.0.0.1:${port}`;
  const scan = [url, '--scan', '--state-dir', join(directory, 'state')];
  for (const args of [[join(directory, 'dump.rdb')], [url, '--cut-over'], scan]) {
    const { code, stderr } = await runCli('import', ...args, '--all-databases', '--merge', '--to', to);
    assert.equal(code, 1);
    assert.match(stderr, new RegExp(`the source uses database ${tableId}, but Talus has only 16`));
    assert.equal(await target.query('DBSIZE'), 0);
  }
});

test('a repeated scan of all databases includes those that have become empty', { skip }, async (context) => {
  const { url, source, target, stateDirectory } = await prepare(context);
  const scan = (...flags: readonly string[]): Promise<CliOutcome> =>
    runCli('import', url, '--scan', '--all-databases', '--state-dir', stateDirectory, '--to', to, ...flags);
  for (const databases of [['11', '12'], ['13']]) {
    await source.query('FLUSHALL');
    for (const database of databases) {
      for (const client of [source, target]) await client.query('SELECT', database);
      await source.query('SET', 'key', 'value');
    }
    assert.equal((await scan('--copy-only')).code, 0);
    await source.query('FLUSHDB');
    // The checkpoints cannot replace INFO, because the source may have new databases.
    await source.query('ACL', 'SETUSER', 'default', '-info');
    assert.match((await scan()).stderr, /INFO keyspace on the source failed/);
    await source.query('ACL', 'SETUSER', 'default', '+info');
    const { code, stderr } = await scan();
    assert.equal(code, 0, stderr);
    assert.deepEqual(await target.query('KEYS', '*'), []);
    assert.ok(!existsSync(stateDirectory), 'the state is deleted');
  }
});

test('a scan import names a key that the source cannot send, and copies the others', {
  skip,
}, async (context) => {
  const { source, target, stateDirectory, run } = await prepare(context);
  await source.query('HSET', 'oversized', 'field', 'x'.repeat(2_000_000));
  await source.query('CONFIG', 'SET', 'client-output-buffer-limit', 'normal 1mb 0 0');
  const { code, stderr } = await run('scan');
  assert.equal(code, 1);
  assert.match(stderr, /cannot import key "oversized" of type hash: .* drops the connection/);
  assert.match(
    readFileSync(join(stateDirectory, 'not-imported-0.jsonl'), 'utf8'),
    /^\{"key":"oversized".*\n$/,
  );
  assert.equal((await run('scan', '--skip-modules')).code, 0);
  assert.equal(await target.query('DBSIZE'), KEYS);
});

test('a scan of Talus reads the table that the user name selects, and otherwise warns about it', {
  skip,
}, async (context) => {
  const { target, table, stateDirectory } = await prepare(context);
  await target.query('SET', 'key', 'value');
  const scan = (url: string, database: string): Promise<CliOutcome> =>
    runCli('import', url, '--scan', '--state-dir', stateDirectory, '--to', to, '--table', database);
  const { stdout, stderr } = await scan(`redis://${table}@${to}`, '1');
  assert.match(stdout, /imported and verified 1 key\n/);
  assert.doesNotMatch(stderr, /not imported: table/);
  assert.match((await scan(`redis://${to}`, '2')).stderr, new RegExp(`not imported: table ${table} `));
});

test('a live import that fails its final size check restores the expiry times', { skip }, async (context) => {
  const { source, target, run } = await prepare(context, 1_000_000);
  await target.query('SET', 'existing', 'x'.repeat(930_000));
  await source.query('FLUSHALL');
  for (const key of ['a', 'b', 'c']) await source.query('SET', key, 'x'.repeat(9000), 'EX', '3600');
  const { code, stderr } = await run('live', '--merge');
  assert.equal(code, 1);
  assert.match(stderr, /does not fit/);
  assert.equal(await target.query('PEXPIRETIME', 'a'), await source.query('PEXPIRETIME', 'a'), stderr);
  assert.equal(await target.query('DBSIZE'), 4);
});

test('a scan of Talus as an ACL user warns about named tables', { skip }, async (context) => {
  const { target, table, stateDirectory } = await prepare(context);
  await target.query('SET', 'key', 'value');
  await target.query('ACL', 'SETUSER', 'mover', 'on', '>secret', '+@all', '~*');
  const flags = ['--scan', '--state-dir', stateDirectory, '--to', to, '--table', '3'];
  const { stderr } = await runCli('import', `redis://mover:secret@${to}`, ...flags);
  assert.match(stderr, new RegExp(`not imported: table ${table} `));
});

test('a scan of all databases does not take the table of its user for database 0', async (context) => {
  const other = await TalusCluster.start({ nodes: 1, args: ['--manager'] });
  context.after(() => other.stop());
  assert.equal((await runCli('table', 'create', 'orders', '--pm', other.pmAddress)).code, 0);
  const [source, target] = [await other.connect(), await cluster.connect()];
  for (const client of [source, target]) context.after(() => client.close());
  await source.query('SET', 'origin', 'database 0');
  await source.query('SELECT', 'orders');
  await source.query('SET', 'origin', 'orders');
  const flags = ['--scan', '--all-databases', '--state-dir', temporaryDirectory(context), '--to', to];
  const { code, stderr } = await runCli('import', `redis://orders@127.0.0.1:${other.port}`, ...flags);
  assert.equal(code, 0, stderr);
  assert.equal(await target.query('GET', 'origin'), 'database 0');
  assert.match(stderr, /not imported: table orders /);
});

test('export and import use the table that the user name selects, unless --table is given', async (context) => {
  const client = await cluster.connect();
  context.after(() => client.close());
  for (const table of ['exported', 'imported'])
    assert.equal((await runCli('table', 'create', table, '--pm', cluster.pmAddress)).code, 0);
  await client.query('ACL', 'SETUSER', 'exporter', 'on', '>secret', '+@all', '~*');
  await client.query('SET', 'owner', 'database 0');
  await client.query('SELECT', 'exported');
  await client.query('SET', 'owner', 'exported');
  await client.query('SELECT', 'imported');
  const file = join(temporaryDirectory(context), 'copy.rdb');
  const copy = async (user: string, ...flags: readonly string[]): Promise<unknown> => {
    await client.query('FLUSHDB');
    const exported = await runCli('export', '--rdb', file, '--from', `redis://${user}@${to}`, ...flags);
    const imported = await runCli('import', file, '--merge', '--to', `redis://imported@${to}`);
    assert.deepEqual([exported.code, imported.code], [0, 0], exported.stderr + imported.stderr);
    return client.query('GET', 'owner');
  };
  assert.equal(await copy('exported'), 'exported');
  assert.equal(await copy('exported', '--table', '0'), 'database 0');
  assert.equal(await copy('exporter:secret'), 'database 0');
});

test('a Ctrl-C that arrives twice, as under npx, completes a live import', { skip }, async (context) => {
  const { url, source, target, table } = await prepare(context);
  await source.query('EXPIRE', 'key:0', '3600');
  const repeat = `process.once('SIGINT', () => process.nextTick(() => process.kill(process.pid, 'SIGINT')))`;
  const importer = await follow(
    context,
    [url, '--table', table],
    ['--import', `data:text/javascript,${repeat}`],
  );
  const { code, stderr } = await importer.stop('SIGINT');
  assert.equal(code, 0, stderr);
  assert.equal(await target.query('PEXPIRETIME', 'key:0'), await source.query('PEXPIRETIME', 'key:0'));
});

test('a cutover without INFO succeeds, and warns that it is unconfirmed', { skip }, async (context) => {
  const { source, target, run } = await prepare(context);
  await source.query('ACL', 'SETUSER', 'default', '-info');
  const { code, stdout, stderr } = await run('live');
  assert.equal(code, 0, stderr);
  assert.match(stderr, /warning: cannot confirm that all changes were imported: .* did not answer INFO/);
  assert.doesNotMatch(stderr, /lag: 0/);
  assert.doesNotMatch(stdout, /all subsequent changes/);
  assert.equal(await target.query('DBSIZE'), KEYS);
});

test('a cutover without INFO does not take a stalled target for an idle source', {
  skip,
}, async (context) => {
  const { url, source, target, table } = await prepare(context);
  await source.query('ACL', 'SETUSER', 'default', '-info');
  await source.query('FLUSHALL');
  // These writes keep the import from finishing early.
  const writes = setInterval(() => void source.query('INCR', 'counter'), 200);
  context.after(() => clearInterval(writes));
  const importer = await follow(context, [url, '--table', table, '--cut-over']);
  await target.query('CLIENT', 'PAUSE', '6000', 'WRITE');
  // This is more than the import queues, so the last keys wait in the connection to the source.
  const count = 24;
  for (let at = 0; at < count; at++)
    await source.query('SETRANGE', `large:${at}`, '0', 'x'.repeat(1_000_000));
  clearInterval(writes);
  const { code, stderr } = await importer.waitForExit();
  assert.equal(code, 0, stderr);
  assert.equal(await target.query('DBSIZE'), count + 1);
});

const BLOCK_FOR_FIVE_SECONDS = `
  local function now() local time = redis.call('TIME') return time[1] + time[2] / 1e6 end
  local deadline = now() + 5
  while now() < deadline do end`;

for (const [symptom, busyAfterMs, permission] of [
  ['answers late', '60000', '+info'],
  ['answers BUSY', '10', '+info'],
  ['denies INFO', '10', '-info'],
] as const) {
  test(`a cutover waits for a stalled source that ${symptom}`, { skip }, async (context) => {
    const { url, source, target, table } = await prepare(context);
    await source.query(
      'CONFIG',
      'SET',
      'busy-reply-threshold',
      busyAfterMs,
      'repl-ping-replica-period',
      '60',
    );
    await source.query('ACL', 'SETUSER', 'default', permission);
    const writes = setInterval(() => void source.query('INCR', 'counter'), 200);
    context.after(() => clearInterval(writes));
    const importer = await follow(context, [url, '--table', table, '--cut-over']);
    clearInterval(writes);
    const counter = String(await source.query('INCR', 'counter'));
    await eventually(
      'the import has caught up',
      async () => (await target.query('GET', 'counter')) === counter,
    );
    await source.query('EVAL', BLOCK_FOR_FIVE_SECONDS, '0');
    // The import gets its delayed reply before the next write.
    await sleep(300);
    await source.query('SET', 'last', 'write');
    const { code, stderr } = await importer.waitForExit();
    assert.equal(code, 0, stderr);
    assert.equal(await target.query('GET', 'last'), 'write');
  });
}

test('a distant source counts as responsive while its latency is steady', { skip }, async (context) => {
  const { port } = await startRedis(context);
  const monitor = new MasterMonitor(parseAddress(`127.0.0.1:${port}`));
  context.after(() => monitor.close());
  let nowMs = 0;
  const responsiveFromMs = [];
  for (const latencyMs of [2000, 2200, 6000, 2000]) {
    const sampled = monitor.sample({ monotonicMs: () => nowMs });
    nowMs += latencyMs;
    await sampled;
    responsiveFromMs.push(monitor.responsive?.fromMs);
  }
  assert.deepEqual(responsiveFromMs, [0, 0, undefined, 10_200]);
});

test('a cutover after the source has stopped fails only if changes are known to be missing', async (context) => {
  for (const unsentBytes of [0, 100]) {
    const source = await ScriptedSource.start(await rdbFile(encodeFileHeader({})));
    context.after(() => source.stop());
    source.unsentBytes = unsentBytes;
    const importer = await follow(context, [`redis://127.0.0.1:${source.port}`, '--table', '5']);
    await importer.waitFor(new RegExp(`lag: ${unsentBytes} bytes`));
    source.stop();
    const { code, stderr } = await importer.stop('SIGINT');
    assert.equal(code, unsentBytes === 0 ? 0 : 1, stderr);
    assert.match(
      stderr,
      unsentBytes === 0 ? /warning: cannot confirm/ : /its last changes were not received/,
    );
  }
});

/** Starts two masters. `old` has the key `moved`, and `added` has at most one hash slot. */
async function startSourceCluster(context: TestContext, addedHasHashSlot = false) {
  const startNode = async () => {
    const bus = String(await freePort());
    const settings = ['--cluster-enabled', 'yes', '--cluster-port', bus, '--repl-diskless-sync-delay', '0'];
    const { port } = await startRedis(context, settings);
    const client = await RespClient.connect({ host: '127.0.0.1', port }, 60_000);
    return { port: String(port), bus, client, id: String(await client.query('CLUSTER', 'MYID')) };
  };
  const [old, added] = [await startNode(), await startNode()];
  await old.client.query('CLUSTER', 'ADDSLOTSRANGE', '1', '16383');
  await (addedHasHashSlot ? added : old).client.query('CLUSTER', 'ADDSLOTS', '0');
  await old.client.query('CLUSTER', 'MEET', '127.0.0.1', added.port, added.bus);
  for (const { client } of [old, added])
    await eventually('the cluster is up', async () =>
      /state:ok/.test(String(await client.query('CLUSTER', 'INFO'))),
    );
  await old.client.query('SET', 'moved', '1');
  const slot = String(await old.client.query('CLUSTER', 'KEYSLOT', 'moved'));
  return { old, added, slot };
}

test('a live import of a cluster fails if keys move to a master that it does not follow', {
  skip,
}, async (context) => {
  const { old, added, slot } = await startSourceCluster(context);
  const start = (table: string): Promise<Child> =>
    follow(context, [`redis://127.0.0.1:${old.port}`, '--cluster', '--table', table]);
  const [before, during, after] = await Promise.all([start('6'), start('7'), start('8')]);
  const unchanged = await before.stop('SIGINT');
  assert.equal(unchanged.code, 0, unchanged.stderr);
  assert.doesNotMatch(unchanged.stderr, /warning/);

  await added.client.query('CLUSTER', 'SETSLOT', slot, 'IMPORTING', old.id);
  await old.client.query('CLUSTER', 'SETSLOT', slot, 'MIGRATING', added.id);
  await old.client.query('MIGRATE', '127.0.0.1', added.port, 'moved', '0', '60000');
  const outcomes = [await during.stop('SIGINT')];
  for (const { client } of [added, old]) await client.query('CLUSTER', 'SETSLOT', slot, 'NODE', added.id);
  outcomes.push(await after.stop('SIGINT'));
  assert.deepEqual(
    outcomes.map(({ code }) => code),
    [1, 1],
  );
  for (const { stderr } of outcomes) assert.match(stderr, /keys may be missing: .*; partial data remains/);
});

for (const hasHashSlot of [false, true]) {
  test(`a scan import fails while keys move to a master ${hasHashSlot ? 'with' : 'without'} hash slots`, {
    skip,
  }, async (context) => {
    const { target, table, stateDirectory } = await prepare(context);
    const { old, added, slot } = await startSourceCluster(context, hasHashSlot);
    const args = [`redis://127.0.0.1:${old.port}`, '--cluster', '--to', to, '--table', table];
    const scan = (...flags: readonly string[]): Promise<CliOutcome> =>
      runCli('import', ...args, '--scan', '--state-dir', stateDirectory, ...flags);
    // The pause holds the import between discovering the masters and listing their keys.
    await target.query('CLIENT', 'PAUSE', '60000', 'WRITE');
    const running = scan();
    await eventually('the import has started', () => existsSync(stateDirectory));
    await added.client.query('CLUSTER', 'SETSLOT', slot, 'IMPORTING', old.id);
    // Without MIGRATING, the owner reports a moved key as missing instead of redirecting the read.
    if (!hasHashSlot) await old.client.query('CLUSTER', 'SETSLOT', slot, 'MIGRATING', added.id);
    await old.client.query('MIGRATE', '127.0.0.1', added.port, 'moved', '0', '60000');
    await target.query('CLIENT', 'UNPAUSE');
    for (const { code, stdout, stderr } of [await running, await scan('--copy-only')]) {
      assert.deepEqual([code, stdout], [1, '']);
      assert.match(stderr, /keys may be missing/);
    }

    for (const { client } of [added, old]) await client.query('CLUSTER', 'SETSLOT', slot, 'NODE', added.id);
    const { code, stderr } = await scan();
    assert.equal(code, 0, stderr);
    assert.deepEqual(await target.query('KEYS', '*'), ['moved']);
  });
}

test('an import reports the pending entries that a large stream loses', { skip }, async (context) => {
  const { source, target, run } = await prepare(context);
  for (const [key, bytes] of [
    ['small', 1],
    ['large', 600_000],
  ] as const) {
    for (const id of ['1', '2', '3', '4']) await source.query('XADD', key, id, 'field', 'x'.repeat(bytes));
    await source.query('XGROUP', 'CREATE', key, 'group', '0');
    await source.query('XREADGROUP', 'GROUP', 'group', 'consumer', 'STREAMS', key, '>');
    await source.query('XTRIM', key, 'MAXLEN', '3');
    await source.query('XDEL', key, '2');
  }
  const countPending = async (key: string): Promise<unknown> =>
    ((await target.query('XPENDING', key, 'group')) as readonly unknown[])[0];
  const { code, stderr } = await run('file');
  assert.equal(code, 0, stderr);
  assert.deepEqual([await countPending('small'), await countPending('large')], [4, 2]);
  assert.match(stderr, /skipped: .* deleted messages in the large stream "large" \(at most 2\).*--scan/);
  assert.doesNotMatch(stderr, /"small"/);
  assert.equal((await run('scan', '--merge')).code, 0);
  assert.equal(await countPending('large'), 4);
});

test('additions to a skipped Valkey Bloom filter do not create a partial filter', async (context) => {
  const writer = new ByteWriter().u8(7);
  writeModuleId(writer, { module: 'bloomfltr', version: 1 });
  const filter = writer.u8(0).finish();
  const target = await cluster.connect();
  context.after(() => target.close());
  const origins = [
    { table: '9', snapshot: encodeKey(Buffer.from('old'), undefined, filter), commands: [] },
    { table: '10', snapshot: [], commands: [['RESTORE', 'old', 0, encodeDumpPayload([filter])]] },
  ];
  for (const { table, snapshot, commands } of origins) {
    const source = await ScriptedSource.start(await rdbFile(encodeFileHeader({}), ...snapshot));
    context.after(() => source.stop());
    const importer = await follow(context, [
      `redis://127.0.0.1:${source.port}`,
      '--skip-modules',
      '--table',
      table,
    ]);
    const parameters = ['CAPACITY', 100, 'ERROR', '0.01'];
    source.send(
      ...commands,
      ['BF.ADD', 'old', 'a'],
      ['BF.INSERT', 'old', ...parameters, 'ITEMS', 'tightening', 'seed'],
      ['RENAME', 'old', 'renamed'],
      ['BF.MADD', 'renamed', 'b', 'c'],
      ['BF.INSERT', 'new', ...parameters, 'TIGHTENING', '0.5', 'SEED', Buffer.alloc(32), 'ITEMS', 'a'],
      ['BF.ADD', 'new', 'b'],
    );
    const { code, stderr } = await importer.stop('SIGINT');
    assert.equal(code, 0, stderr);
    await target.query('SELECT', table);
    assert.deepEqual(await target.query('KEYS', '*'), ['new']);
    assert.deepEqual(await target.query('BF.MEXISTS', 'new', 'a', 'b'), [1, 1]);
  }
});
