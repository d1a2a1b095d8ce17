/**
 * Checks that JSON documents, filters and sketches behave like any other key in a cluster. Each type is
 * tested both as a small value and as a paged one.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, before, type TestContext, test } from 'node:test';
import type { Argv } from '../../src/import-export/client/command-encoding.js';
import { sendWithRetries } from '../../src/import-export/client/command-runner.js';
import type { ReconnectingClient } from '../../src/import-export/client/reconnecting-client.js';
import {
  replyBytes,
  replyNumber,
  replyStrings,
  replyText,
} from '../../src/import-export/client/reply-accessors.js';
import { listKeys, readValue } from '../../src/pm/dashboard/key-browser.js';
import type { Reply } from '../../src/resp/reply.js';
import { MODULE_KINDS, type ModuleKind } from '../../src/util/data-types.js';
import { runTalus } from '../../testkit/admin.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { RawSocket } from '../../testkit/raw-socket.js';
import { realEnv } from '../../testkit/real-env.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { eventually } from '../../testkit/wait.js';
import { withRestoredCluster } from '../backup/bank.js';
import { clientOf } from '../import-export/servers.js';

/**
 * The commands for one type, with arguments separated by spaces. `K` stands for the key and `N` for a size.
 */
interface TypeCommands {
  readonly category: string;
  readonly create: string;
  readonly change: string;
  readonly read: string;
  /** A row that the dashboard shows for the small value. */
  readonly row?: readonly string[];
}

const KINDS: Readonly<Record<ModuleKind, TypeCommands>> = {
  'ReJSON-RL': {
    category: 'json',
    create: 'json.set K $ N',
    change: 'json.numincrby K $.n 1',
    read: 'json.get K $.n',
    row: ['n', '1'],
  },
  'MBbloom--': {
    category: 'bloom',
    create: 'bf.reserve K 0.01 N',
    change: 'bf.add K new',
    read: 'bf.exists K new',
    row: ['Capacity', '16'],
  },
  MBbloomCF: {
    category: 'cuckoo',
    create: 'cf.reserve K N',
    change: 'cf.add K new',
    read: 'cf.count K new',
    row: ['Number of buckets', '8'],
  },
  'CMSk-TYPE': {
    category: 'cms',
    create: 'cms.initbydim K N 3',
    change: 'cms.incrby K new 2',
    read: 'cms.query K new',
    row: ['width', '16'],
  },
  'TopK-TYPE': {
    category: 'topk',
    // With a decay below 1 a collision is decided by chance, and copies would differ after the same change.
    create: 'topk.reserve K N N 3 1',
    change: 'topk.add K new',
    read: 'topk.query K new',
    row: ['k', '16'],
  },
  trietype0: {
    category: 'suggestion',
    create: 'ft.sugadd K first N',
    change: 'ft.sugadd K new 1 incr',
    read: 'ft.sugget K ne',
  },
  'TDIS-TYPE': {
    category: 'tdigest',
    create: 'tdigest.create K compression N',
    change: 'tdigest.add K 9999',
    read: 'tdigest.max K',
    row: ['Compression', '16'],
  },
};

const ADDS: Readonly<Partial<Record<ModuleKind, (n: number) => readonly (string | number)[]>>> = {
  'MBbloom--': (n) => ['bf.madd', n],
  MBbloomCF: (n) => ['cf.add', n],
  'CMSk-TYPE': (n) => ['cms.incrby', n, 1],
  'TopK-TYPE': (n) => ['topk.add', n],
  trietype0: (n) => ['ft.sugadd', n, 1],
  'TDIS-TYPE': (n) => ['tdigest.add', n],
};

const [SMALL, LARGE] = [16, 4000];
/** The year 2100. */
const LATER_MS = 4_102_444_800_000;

let cluster: TalusCluster;
let client: ReconnectingClient;

before(async () => {
  cluster = await TalusCluster.start({ nodes: 2, args: ['--slots', '4'] });
  client = await clientOf(cluster.port);
  await send('config', 'set', 'notify-keyspace-events', 'KA');
});

after(async () => {
  client?.close();
  await cluster?.stop();
});

const ACCESS = { table: 'default', user: '', password: '' };
const node = () => ({ host: '127.0.0.1', respPort: cluster.port });
const commandFor = (line: string, key: string): string[] =>
  line.split(' ').map((arg) => (arg === 'K' ? key : arg));
const sendAll = (...commands: readonly Argv[]) => sendWithRetries(client, realEnv, commands);
const send = async (...argv: Argv): Promise<Reply> => (await sendAll(argv))[0]!;
const dump = async (key: string): Promise<Buffer | undefined> => replyBytes(await send('dump', key));

async function create(kind: ModuleKind, key: string, size: number): Promise<void> {
  const numbers = Array.from({ length: size / 8 }, (_, n) => n);
  const document = JSON.stringify({ n: 1, 'é"': numbers.map((n) => ({ n, text: 'x'.repeat(40) })) });
  const sized = commandFor(KINDS[kind].create, key).map((arg) =>
    arg !== 'N' ? arg : kind === 'ReJSON-RL' ? document : size,
  );
  const adds = numbers.flatMap((n) => {
    const [name, ...args] = ADDS[kind]?.(n) ?? [];
    return name === undefined ? [] : [[name, key, ...args]];
  });
  await sendAll(sized, ...adds);
}

/**
 * Connects to the other node, sends the inline commands and waits for their replies. Returns a function that
 * waits for further text.
 */
async function connectListener(
  context: TestContext,
  ...lines: readonly string[]
): Promise<(text: string) => Promise<unknown>> {
  const socket = await RawSocket.connect(cluster.respPort(2));
  context.after(() => socket.destroy());
  const waitForText = (text: string) =>
    eventually(`the client receives ${text}`, () => socket.text.includes(text));
  socket.write(`${['hello 3', ...lines, 'ping ready'].join('\r\n')}\r\n`);
  await waitForText('ready');
  return waitForText;
}

async function talus(...args: readonly string[]): Promise<void> {
  const token = join(cluster.dataDir, 'cluster-token');
  const { code, stderr } = await runTalus(...args, '--pm', cluster.pmAddress, '--cluster-token-file', token);
  assert.equal(code, 0, stderr);
}

for (const kind of MODULE_KINDS) {
  const { category, change, read, row } = KINDS[kind];

  for (const size of [SMALL, LARGE]) {
    test(`${kind} of size ${size} works with TYPE, MEMORY USAGE, COPY, RENAME, MULTI, scripts and expiry`, async () => {
      const name = `${category}:${size}`;
      await create(kind, name, size);
      const [unchanged, reply] = [await dump(name), await send(...commandFor(read, name))];
      assert.equal(replyText(await send('type', name)), kind);
      assert.ok(replyNumber(await send('memory', 'usage', name))! > size);
      await send('pexpireat', name, LATER_MS);

      // Most of these keys belong to a different slot than the original. The last one belongs to the same
      // slot.
      const copies = [`${name}:a`, `${name}:b`, `${name}:c`, `{${name}}d`] as const;
      for (const copy of copies) await sendAll(['copy', name, `${copy}~`], ['rename', `${copy}~`, copy]);
      for (const copy of copies) assert.deepEqual(await dump(copy), unchanged, copy);
      const [plain, first, second, scripted] = copies;
      await send(...commandFor(change, plain));
      const changed = await dump(plain);
      assert.notDeepEqual(await send(...commandFor(read, plain)), reply);
      await sendAll(['multi'], commandFor(change, first), commandFor(change, second), ['exec']);
      await send('eval', 'return redis.call(unpack(ARGV))', 1, scripted, ...commandFor(change, scripted));
      for (const copy of copies) {
        assert.deepEqual(await dump(copy), changed, copy);
        assert.equal(replyNumber(await send('pexpiretime', copy)), LATER_MS, 'a change keeps the expiry');
      }
      assert.deepEqual(await dump(name), unchanged, 'copies share nothing with their original');

      await send('pexpire', plain, 1);
      await eventually('the key expires', async () => replyText(await send('type', plain)) === 'none');
      await create(kind, plain, size);
      assert.deepEqual(await dump(plain), unchanged, 'nothing is left of the value that expired');
    });
  }

  test(`${kind}: a change reaches subscribers, tracking clients and WATCH`, async (context) => {
    const key = `${category}:heard`;
    await create(kind, key, LARGE);
    const subscriber = await connectListener(context, `subscribe __keyspace@0__:${key}`);
    const tracking = await connectListener(context, 'client tracking on', commandFor(read, key).join(' '));
    const watching = await clientOf(cluster.respPort(2));
    context.after(() => watching.close());
    await watching.sendAll([['watch', key]]);
    await send(...commandFor(change, key));
    await subscriber(`\r\n${change.split(' ')[0]}\r\n`);
    await tracking(`invalidate\r\n*1\r\n$${key.length}\r\n${key}\r\n`);
    assert.equal((await watching.sendAll([['multi'], commandFor(change, key), ['exec']]))[2]!.kind, 'null');
    await send('pexpire', key, 1);
    await subscriber('\r\nexpired\r\n');
  });

  test(`${kind}: its ACL category allows its commands and no others`, async (context) => {
    const key = `${category}:guarded`;
    await create(kind, key, SMALL);
    await send('acl', 'setuser', category, 'on', '>secret', `~${key}`, `+@${category}`, '-@write');
    const user = await clientOf(cluster.port);
    context.after(() => user.close());
    const others = MODULE_KINDS.filter((other) => other !== kind).map((other) =>
      commandFor(KINDS[other].read, key),
    );
    const [, allowed, ...rejected] = await user.sendAll([
      ['auth', category, 'secret'],
      commandFor(read, key),
      commandFor(read, 'other'),
      commandFor(change, key),
      ...others,
    ]);
    assert.deepEqual(allowed, await send(...commandFor(read, key)));
    for (const reply of rejected) assert.match(reply.kind === 'error' ? reply.text : reply.kind, /^NOPERM/);
  });

  test(`${kind}: the dashboard finds the key by type and displays its value`, async () => {
    const key = `board:${category}`;
    await sendAll(['set', 'board:text', 1]);
    await create(kind, key, SMALL);
    const request = { ...ACCESS, pattern: 'board:*', type: kind, cursor: '0' };
    assert.deepEqual((await listKeys(node(), request)).keys, [{ key, type: kind, ttlMs: -1 }]);
    const { rows } = await readValue(node(), { ...ACCESS, key, cursor: '0' });
    assert.deepEqual(
      rows.find(([name]) => name === row?.[0]),
      row,
    );
  });
}

test('the dashboard paginates a document, and shows only the types of very large values', async () => {
  const dashboardPage = async (value: unknown, cursor = '0') => {
    await send('json.set', 'shown', '$', JSON.stringify(value));
    const page = await readValue(node(), { ...ACCESS, key: 'shown', cursor });
    return [page.size, page.cursor, page.rows.at(-1)!.map((cell) => Buffer.from(cell, 'latin1').toString())];
  };
  const numbers = Array.from({ length: 102 }, (_, n) => -n);
  assert.deepEqual(await dashboardPage(numbers), [102, '100', ['99', '-99']]);
  assert.deepEqual(await dashboardPage(numbers, '100'), [102, '', ['101', '-101']]);
  assert.deepEqual(await dashboardPage({ 'é"\\\n]': ['ü'] }), [1, '', ['é"\\\n]', '["ü"]']]);
  assert.deepEqual(await dashboardPage('alone'), [1, '', ['"alone"']]);
  assert.deepEqual(await dashboardPage({ text: 'x'.repeat(1_100_000) }), [1, '', ['text', '(string)']]);
  await send('del', 'shown');
});

test('values of all types are unchanged after splits and after backup and restore', async (context) => {
  for (const kind of MODULE_KINDS)
    for (const size of [SMALL, LARGE])
      for (const n of [1, 2, 3]) await create(kind, `kept:${kind}:${size}:${n}`, size);
  const dumpCommands = replyStrings(await send('keys', 'kept:*')).map((key) => ['dump', key]);
  assert.equal(dumpCommands.length, 6 * MODULE_KINDS.length);
  const dumps = await sendAll(...dumpCommands);
  await talus('table', 'slots', 'default', '8', '--wait');
  assert.deepEqual(await sendAll(...dumpCommands), dumps);
  const directory = temporaryDirectory(context);
  await talus('backup', join(directory, 'backup'));
  const fromBackup = await withRestoredCluster(
    join(directory, 'backup'),
    join(directory, 'restored'),
    [],
    (other) => sendWithRetries(other, realEnv, dumpCommands),
  );
  assert.deepEqual(fromBackup, dumps);
});
