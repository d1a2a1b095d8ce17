/**
 * A live import accepts whatever Redis 8.8 and Valkey 9.1 replicate. The servers' own COMMAND DOCS say which
 * write commands and options exist, so a newer server makes this test fail until replicated-writes.ts covers
 * what it has added.
 */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import type { Argv } from '../../src/import-export/client/command-encoding.js';
import { sendWithRetries } from '../../src/import-export/client/command-runner.js';
import type { ReconnectingClient } from '../../src/import-export/client/reconnecting-client.js';
import { replyItems, replyText } from '../../src/import-export/client/reply-accessors.js';
import { scanKeys } from '../../src/import-export/client/scan-keys.js';
import type { Reply } from '../../src/resp/reply.js';
import { hash14 } from '../../src/slot/model/hash-slot.js';
import { spawnTalus } from '../../testkit/admin.js';
import { freePorts } from '../../testkit/ports.js';
import { realEnv } from '../../testkit/real-env.js';
import { type CondaServer, startServer } from '../../testkit/redis-server.js';
import type { TalusCluster } from '../../testkit/talus-cluster.js';
import { eventually } from '../../testkit/wait.js';
import { show } from '../commands/harness.js';
import { CASES, FIXTURES, NOT_RUN, SERVER_WIDE } from './replicated-writes.js';
import { clientOf, startTalus } from './servers.js';

const SERVERS: readonly CondaServer[] = ['redis-8', 'valkey-9'];
const DATABASES = ['0', '1', '2', '3'];
const LIBRARY = "#!lua name=lib\nredis.register_function('f', function() return 1 end)";
const NO_SYNC_DELAY = ['--repl-diskless-sync-delay', '0'];

let talus: TalusCluster;
let target: ReconnectingClient;

before(async () => {
  talus = await startTalus();
  target = await clientOf(talus.port);
});

after(async () => {
  target?.close();
  await talus?.stop();
});

function expandChoices(line: string): readonly string[] {
  const [group, choices] = /\(([^()]*)\)/.exec(line) ?? [];
  if (group === undefined) return [line];
  return choices!.split('|').flatMap((choice) => expandChoices(line.replace(group, () => choice)));
}

/** The commands of all cases for this server, each case after its fixtures. */
function commandsOf(cases: string, server: CondaServer): readonly string[][] {
  const lines = cases
    .trim()
    .split(/\s*\n\s*/)
    .flatMap((line) => {
      const [, only = '', rest] = /^(?:(redis|valkey): )?(.*)$/.exec(line)!;
      return server.startsWith(only) ? expandChoices(rest!) : [];
    });
  return lines.flatMap((line, number) => {
    const fixtures = [...new Set(line.match(/@\w+/g))].flatMap((name) => FIXTURES[name.slice(1)] ?? []);
    const digest = line.includes('DIGEST') ? ['digest @a'] : [];
    const commands = [...fixtures, ...digest, line].join(';').replaceAll('@', `${number}:`);
    return commands.split(';').map((command) => command.trim().split(' '));
  });
}

async function runAll(source: ReconnectingClient, commands: readonly string[][]): Promise<void> {
  const placeholders = new Map<string, Buffer | string>([['LIBRARY', LIBRARY]]);
  for (const command of commands) {
    const [reply] = await source.sendAll([command.map((arg) => placeholders.get(arg) ?? arg)]);
    assert.notEqual(reply!.kind, 'error', `${command.join(' ')}: ${show(reply!)}`);
    if (reply!.kind !== 'bulk') continue;
    if (command.includes('dump')) placeholders.set('PAYLOAD', reply!.bytes);
    if (command[0] === 'digest') placeholders.set('DIGEST', reply!.bytes);
  }
}

/** A map in RESP2. */
function fieldsOf(reply: Reply | undefined): Map<string, Reply> {
  const items = replyItems(reply);
  return new Map(
    items.flatMap((name, at) => (at % 2 === 0 ? [[replyText(name)!, items[at + 1]!] as const] : [])),
  );
}

function optionsIn(documentation: Reply | undefined): readonly string[] {
  const fields = fieldsOf(documentation);
  const token = replyText(fields.get('token'));
  return [...(token ? [token.toLowerCase()] : []), ...replyItems(fields.get('arguments')).flatMap(optionsIn)];
}

/** The server's write commands with their options. */
async function writeCommands(source: ReconnectingClient): Promise<ReadonlyMap<string, readonly string[]>> {
  const [all] = await sendWithRetries(source, realEnv, [['COMMAND']]);
  const names = replyItems(all)
    .flatMap((command) => [command, ...replyItems(replyItems(command)[9])])
    .filter((command) => replyItems(replyItems(command)[2]).some((flag) => replyText(flag) === 'write'))
    .map((command) => replyText(replyItems(command)[0])!);
  const [docs] = await sendWithRetries(source, realEnv, [['COMMAND', 'DOCS', ...names]]);
  return new Map(names.map((name) => [name.toLowerCase(), optionsIn(fieldsOf(docs).get(name))]));
}

function findUncovered(
  writes: ReadonlyMap<string, readonly string[]>,
  commands: readonly string[][],
): string[] {
  return [...writes].flatMap(([name, options]) => {
    if (name in NOT_RUN) return [];
    const calls = commands.filter((args) => args[0] === name || `${args[0]}|${args[1]}` === name);
    const used = new Set(calls.flat());
    return calls.length === 0
      ? [name]
      : options.filter((option) => !used.has(option)).map((option) => `${name} ${option}`);
  });
}

/**
 * Everything that a client can see of the key, except what depends on a server's clock or internal structure.
 */
async function describeKey(client: ReconnectingClient, key: Buffer): Promise<string> {
  const call = async (...argv: Argv): Promise<Reply> => (await client.sendAll([argv]))[0]!;
  const type = replyText(await call('TYPE', key));
  const parts = [type, show(await call('PEXPIRETIME', key))];
  if (type === 'stream')
    parts.push(show(await call('XRANGE', key, '-', '+')), ...(await describeGroups(client, key)));
  else if (type === 'zset') {
    // Distances may differ in their last digits.
    const args = replyItems(await call('ZRANGE', key, 0, -1, 'WITHSCORES')).map((arg) => replyText(arg)!);
    parts.push(
      ...args.map((arg, at) => (at % 2 === 1 && arg.includes('.') ? Number(arg).toPrecision(9) : arg)),
    );
  } else if (type === 'hash') {
    const names = replyItems(await call('HKEYS', key))
      .map((name) => replyText(name)!)
      .sort();
    parts.push(
      ...names,
      show(await call('HMGET', key, ...names)),
      show(await call('HPEXPIRETIME', key, 'FIELDS', names.length, ...names)),
    );
  } else if (type === 'string') {
    // The header of a HyperLogLog caches the last count, which PFCOUNT does not update in Talus.
    const isSketch = replyText(await call('GETRANGE', key, 0, 3)) === 'HYLL';
    parts.push(show(await call('GETRANGE', key, isSketch ? 16 : 0, -1)));
  } else parts.push(replyText(replyItems(await call('DEBUG', 'DIGEST-VALUE', key))[0])!);
  return parts.join(' ');
}

async function describeGroups(client: ReconnectingClient, key: Buffer): Promise<readonly string[]> {
  const [reply] = await client.sendAll([['XINFO', 'STREAM', key, 'FULL', 'COUNT', 0]]);
  const pick = (fields: Map<string, Reply>, names: string): string[] =>
    names.split(' ').map((name) => `${name}=${show(fields.get(name)!)}`);
  const stream = fieldsOf(reply);
  return [
    ...pick(stream, 'last-generated-id max-deleted-entry-id entries-added'),
    ...replyItems(stream.get('groups'))
      .map(fieldsOf)
      .flatMap((group) => [
        ...pick(group, 'name last-delivered-id entries-read pending'),
        ...replyItems(group.get('consumers')).flatMap((consumer) => pick(fieldsOf(consumer), 'name pending')),
      ]),
  ];
}

async function contentsOf(
  client: ReconnectingClient,
  databases: readonly string[],
): Promise<Record<string, string>> {
  const contents: Record<string, string> = {};
  for (const database of databases)
    for await (const keys of scanKeys(client, realEnv, database))
      for (const key of keys) contents[`${database} ${key}`] = await describeKey(client, key);
  return contents;
}

function differences(imported: Record<string, string>, source: Record<string, string>): readonly string[] {
  return Object.keys({ ...imported, ...source })
    .filter((key) => imported[key] !== source[key])
    .map((key) => `${key} is ${imported[key]} instead of ${source[key]}`);
}

/** Imports the server into an empty Talus while `change` runs. */
async function importDuring(port: number, change: () => Promise<unknown>): Promise<void> {
  for (const database of DATABASES)
    await sendWithRetries(target, realEnv, [['SELECT', database], ['FLUSHDB'], ['FUNCTION', 'FLUSH']]);
  const running = spawnTalus(
    'import',
    `redis://127.0.0.1:${port}`,
    '--to',
    `127.0.0.1:${talus.port}`,
    '--all-databases',
  );
  try {
    await eventually('the import follows', () => /replication lag/.test(running.stderr));
    await change();
  } finally {
    running.signal('SIGINT');
  }
  const { code, stderr } = await running.done;
  assert.equal(code, 0, stderr);
}

for (const server of SERVERS) {
  test(`every write of ${server} arrives, as a replicated command and in a snapshot`, async (context) => {
    const started = await startServer(context, server, ['--enable-debug-command', 'yes', ...NO_SYNC_DELAY]);
    if (started === undefined) return;
    const source = await clientOf(started.port);
    context.after(() => source.close());
    const [serverWide, cases] = [commandsOf(SERVER_WIDE, server), commandsOf(CASES, server)];
    const writes = await writeCommands(source);
    assert.ok(writes.get('xadd')?.includes('nomkstream'));
    assert.deepEqual(findUncovered(writes, [...serverWide, ...cases]), []);

    await importDuring(started.port, async () => {
      await runAll(source, serverWide);
      // SWAPDB restarts the import. The cases must not arrive in that snapshot.
      await eventually('the import has restarted', async () => {
        const [, swapped] = await sendWithRetries(target, realEnv, [
          ['SELECT', 3],
          ['GET', 'swapped'],
        ]);
        return replyText(swapped) === '1';
      });
      await runAll(source, cases);
    });
    const [stats] = await sendWithRetries(source, realEnv, [['INFO', 'stats']]);
    assert.match(replyText(stats)!, /sync_full:2\r/);
    const expected = await contentsOf(source, DATABASES);
    assert.deepEqual(differences(await contentsOf(target, DATABASES), expected), []);
    assert.equal(show((await sendWithRetries(target, realEnv, [['FCALL', 'f', 0]]))[0]!), ':1');

    await importDuring(started.port, async () => {});
    assert.deepEqual(differences(await contentsOf(target, DATABASES), expected), []);
  });

  test(`a hash slot that a cluster node of ${server} flushes is deleted`, async (context) => {
    const busPort = String(await freePorts([0]));
    const started = await startServer(context, server, [
      '--cluster-enabled',
      'yes',
      '--cluster-port',
      busPort,
      ...NO_SYNC_DELAY,
    ]);
    if (started === undefined) return;
    const source = await clientOf(started.port);
    context.after(() => source.close());
    await sendWithRetries(source, realEnv, [['CLUSTER', 'ADDSLOTSRANGE', 0, 16383]]);
    await eventually(
      'the cluster is up',
      async () => (await source.sendAll([['SET', 'gone', 1]]))[0]!.kind !== 'error',
    );
    await sendWithRetries(source, realEnv, [['SET', 'kept', 1]]);
    const slot = hash14(Buffer.from('gone'));
    const flush: Argv[] =
      server === 'valkey-9'
        ? [['CLUSTER', 'FLUSHSLOT', slot]]
        : [
            ['CLUSTER', 'DELSLOTS', slot],
            ['TRIMSLOTS', 'RANGES', 1, slot, slot],
          ];
    await importDuring(started.port, () => sendWithRetries(source, realEnv, flush));
    assert.deepEqual(Object.keys(await contentsOf(target, ['0'])), ['0 kept']);
  });
}

test('a producer that retries after the import adds no duplicate, and a large stream keeps its released entries', async (context) => {
  const started = await startServer(context, 'redis-8', NO_SYNC_DELAY);
  if (started === undefined) return;
  const source = await clientOf(started.port);
  context.after(() => source.close());
  const add = (name: string): Argv => [
    'XADD',
    'x',
    'IDMP',
    'producer',
    name,
    '*',
    'f',
    Buffer.alloc(700_000),
  ];
  const send = async (client: ReconnectingClient, name: string): Promise<string> =>
    replyText((await sendWithRetries(client, realEnv, [['SELECT', 0], add(name)]))[1])!;
  await sendWithRetries(source, realEnv, [
    ['XGROUP', 'CREATE', 'x', 'g', 0, 'MKSTREAM'],
    ['XCFGSET', 'x', 'IDMP-DURATION', 9000],
  ]);
  const ids = [await send(source, 'first'), await send(source, 'second')];
  await sendWithRetries(source, realEnv, [
    ['XDEL', 'x', await send(source, 'deleted')],
    ['XNACK', 'x', 'g', 'FATAL', 'IDS', 1, ids[0]!, 'FORCE'],
  ]);
  await importDuring(started.port, async () => ids.push(await send(source, 'live')));
  assert.deepEqual(
    [await send(target, 'first'), await send(target, 'second'), await send(target, 'live')],
    ids,
  );
  assert.deepEqual(await contentsOf(target, ['0']), await contentsOf(source, ['0']));
});

test('the import of a cluster fails if a key moves between its primaries', async (context) => {
  const nodes: { readonly port: number; readonly busPort: number; readonly client: ReconnectingClient }[] =
    [];
  for (const slots of [
    [0, 8191],
    [8192, 16383],
  ]) {
    const busPort = await freePorts([0]);
    const settings = ['--cluster-enabled', 'yes', '--cluster-port', String(busPort), ...NO_SYNC_DELAY];
    const started = await startServer(context, 'redis-8', settings);
    if (started === undefined) return;
    const client = await clientOf(started.port);
    context.after(() => client.close());
    await sendWithRetries(client, realEnv, [['CLUSTER', 'ADDSLOTSRANGE', ...slots]]);
    nodes.push({ port: started.port, busPort, client });
  }
  const [from, to] = [nodes[0]!, nodes[1]!];
  await sendWithRetries(from.client, realEnv, [['CLUSTER', 'MEET', '127.0.0.1', to.port, to.busPort]]);
  for (const { client } of nodes)
    await eventually('the cluster is up', async () =>
      /cluster_state:ok/.test(replyText((await client.sendAll([['CLUSTER', 'INFO']]))[0])!),
    );
  const [, fromId] = await sendWithRetries(from.client, realEnv, [
    ['SET', 'b', 1],
    ['CLUSTER', 'MYID'],
  ]);
  const args = ['--to', `127.0.0.1:${talus.port}`, '--cluster', '--table', '4'];
  const running = spawnTalus('import', `redis://127.0.0.1:${from.port}`, ...args);
  context.after(() => running.signal('SIGINT'));
  await eventually('the import follows', () => /replication lag/.test(running.stderr));
  await sendWithRetries(to.client, realEnv, [
    ['CLUSTER', 'SETSLOT', hash14(Buffer.from('b')), 'IMPORTING', replyText(fromId)!],
  ]);
  await sendWithRetries(from.client, realEnv, [['MIGRATE', '127.0.0.1', to.port, 'b', 0, 60_000]]);
  const { code, stderr } = await running.done;
  assert.equal(code, 1);
  assert.match(
    stderr,
    /after its resharding has finished; partial data remains in table 4: delete the partial data/,
  );
});
