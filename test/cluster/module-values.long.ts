/** Documents, filters and sketches are keys like any other: each kind, small and in pages, goes through what a cluster does with keys. */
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
import { MODULE_KINDS, type ModuleKind } from '../../src/util/module-kinds.js';
import { runTalus } from '../../testkit/admin.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { RawSocket } from '../../testkit/raw-socket.js';
import { realEnv } from '../../testkit/real-env.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { eventually } from '../../testkit/wait.js';
import { restored } from '../backup/bank.js';
import { clientOf } from '../transfer/servers.js';

/** Commands are words between blanks; `K` is the key and `N` a size. */
interface Kind {
  readonly category: string;
  readonly make: string;
  readonly change: string;
  readonly read: string;
  /** A row that the board shows of the small value. */
  readonly row: readonly string[];
}

const KINDS: Readonly<Record<ModuleKind, Kind>> = {
  'ReJSON-RL': {
    category: 'json',
    make: 'json.set K $ N',
    change: 'json.numincrby K $.n 1',
    read: 'json.get K $.n',
    row: ['n', '1'],
  },
  'MBbloom--': {
    category: 'bloom',
    make: 'bf.reserve K 0.01 N',
    change: 'bf.add K new',
    read: 'bf.exists K new',
    row: ['Capacity', '16'],
  },
  MBbloomCF: {
    category: 'cuckoo',
    make: 'cf.reserve K N',
    change: 'cf.add K new',
    read: 'cf.count K new',
    row: ['Number of buckets', '8'],
  },
  'CMSk-TYPE': {
    category: 'cms',
    make: 'cms.initbydim K N 3',
    change: 'cms.incrby K new 2',
    read: 'cms.query K new',
    row: ['width', '16'],
  },
  'TopK-TYPE': {
    category: 'topk',
    // With a decay below 1 a collision is decided by chance, and copies would differ after the same change.
    make: 'topk.reserve K N N 3 1',
    change: 'topk.add K new',
    read: 'topk.query K new',
    row: ['k', '16'],
  },
  'TDIS-TYPE': {
    category: 'tdigest',
    make: 'tdigest.create K compression N',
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
  await one('config', 'set', 'notify-keyspace-events', 'KA');
});

after(async () => {
  client?.close();
  await cluster?.stop();
});

const ACCESS = { table: 'default', user: '', password: '' };
const node = () => ({ host: '127.0.0.1', respPort: cluster.port });
const call = (line: string, key: string): string[] =>
  line.split(' ').map((word) => (word === 'K' ? key : word));
const all = (...commands: readonly Argv[]) => sendWithRetries(client, realEnv, commands);
const one = async (...argv: Argv): Promise<Reply> => (await all(argv))[0]!;
const dump = async (key: string): Promise<Buffer | undefined> => replyBytes(await one('dump', key));

async function make(kind: ModuleKind, key: string, size: number): Promise<void> {
  const numbers = Array.from({ length: size / 8 }, (_, n) => n);
  const document = JSON.stringify({ n: 1, 'é"': numbers.map((n) => ({ n, text: 'x'.repeat(40) })) });
  const sized = call(KINDS[kind].make, key).map((word) =>
    word !== 'N' ? word : kind === 'ReJSON-RL' ? document : size,
  );
  const adds = numbers.flatMap((n) => {
    const [name, ...words] = ADDS[kind]?.(n) ?? [];
    return name === undefined ? [] : [[name, key, ...words]];
  });
  await all(sized, ...adds);
}

/** A connection to the other node that has sent these inline commands and has heard their replies. */
async function listener(
  context: TestContext,
  ...lines: readonly string[]
): Promise<(text: string) => Promise<unknown>> {
  const socket = await RawSocket.connect(cluster.respPort(2));
  context.after(() => socket.destroy());
  const hears = (text: string) => eventually(`the client hears ${text}`, () => socket.text.includes(text));
  socket.write(`${['hello 3', ...lines, 'ping ready'].join('\r\n')}\r\n`);
  await hears('ready');
  return hears;
}

async function talus(...words: readonly string[]): Promise<void> {
  const token = join(cluster.dataDir, 'cluster-token');
  const { code, stderr } = await runTalus(...words, '--pm', cluster.pmAddress, '--cluster-token-file', token);
  assert.equal(code, 0, stderr);
}

for (const kind of MODULE_KINDS) {
  const { category, change, read, row } = KINDS[kind];

  for (const size of [SMALL, LARGE]) {
    test(`${kind} of ${size}: TYPE, MEMORY USAGE, COPY, RENAME, MULTI, scripts and expiry`, async () => {
      const name = `${category}:${size}`;
      await make(kind, name, size);
      const [unchanged, reply] = [await dump(name), await one(...call(read, name))];
      assert.equal(replyText(await one('type', name)), kind);
      assert.ok(replyNumber(await one('memory', 'usage', name))! > size);
      await one('pexpireat', name, LATER_MS);

      // Most of these names lie in other slots than the original, and the last one in the same.
      const copies = [`${name}:a`, `${name}:b`, `${name}:c`, `{${name}}d`] as const;
      for (const copy of copies) await all(['copy', name, `${copy}~`], ['rename', `${copy}~`, copy]);
      for (const copy of copies) assert.deepEqual(await dump(copy), unchanged, copy);
      const [plain, first, second, scripted] = copies;
      await one(...call(change, plain));
      const changed = await dump(plain);
      assert.notDeepEqual(await one(...call(read, plain)), reply);
      await all(['multi'], call(change, first), call(change, second), ['exec']);
      await one('eval', 'return redis.call(unpack(ARGV))', 1, scripted, ...call(change, scripted));
      for (const copy of copies) {
        assert.deepEqual(await dump(copy), changed, copy);
        assert.equal(replyNumber(await one('pexpiretime', copy)), LATER_MS, 'a change keeps the expiry');
      }
      assert.deepEqual(await dump(name), unchanged, 'copies share nothing with their original');

      await one('pexpire', plain, 1);
      await eventually('the key expires', async () => replyText(await one('type', plain)) === 'none');
      await make(kind, plain, size);
      assert.deepEqual(await dump(plain), unchanged, 'nothing is left of the value that expired');
    });
  }

  test(`${kind}: a change reaches subscribers, tracking clients and WATCH`, async (context) => {
    const key = `${category}:heard`;
    await make(kind, key, LARGE);
    const subscriber = await listener(context, `subscribe __keyspace@0__:${key}`);
    const tracking = await listener(context, 'client tracking on', call(read, key).join(' '));
    const watching = await clientOf(cluster.respPort(2));
    context.after(() => watching.close());
    await watching.sendAll([['watch', key]]);
    await one(...call(change, key));
    await subscriber(`\r\n${change.split(' ')[0]}\r\n`);
    await tracking(`invalidate\r\n*1\r\n$${key.length}\r\n${key}\r\n`);
    assert.equal((await watching.sendAll([['multi'], call(change, key), ['exec']]))[2]!.kind, 'null');
    await one('pexpire', key, 1);
    await subscriber('\r\nexpired\r\n');
  });

  test(`${kind}: its ACL category allows its commands and no others`, async (context) => {
    const key = `${category}:guarded`;
    await make(kind, key, SMALL);
    await one('acl', 'setuser', category, 'on', '>secret', `~${key}`, `+@${category}`, '-@write');
    const user = await clientOf(cluster.port);
    context.after(() => user.close());
    const others = MODULE_KINDS.filter((other) => other !== kind).map((other) =>
      call(KINDS[other].read, key),
    );
    const [, allowed, ...rejected] = await user.sendAll([
      ['auth', category, 'secret'],
      call(read, key),
      call(read, 'other'),
      call(change, key),
      ...others,
    ]);
    assert.deepEqual(allowed, await one(...call(read, key)));
    for (const reply of rejected) assert.match(reply.kind === 'error' ? reply.text : reply.kind, /^NOPERM/);
  });

  test(`${kind}: the board finds it by SCAN with its type, and shows it`, async () => {
    const key = `board:${category}`;
    await all(['set', 'board:text', 1]);
    await make(kind, key, SMALL);
    const request = { ...ACCESS, pattern: 'board:*', type: kind, cursor: '0' };
    assert.deepEqual((await listKeys(node(), request)).keys, [{ key, type: kind, ttlMs: -1 }]);
    const { rows } = await readValue(node(), { ...ACCESS, key, cursor: '0' });
    assert.deepEqual(
      rows.find(([name]) => name === row[0]),
      row,
    );
  });
}

test('the board shows a document page by page, and only the types in a large one', async () => {
  const shown = async (value: unknown, cursor = '0') => {
    await one('json.set', 'shown', '$', JSON.stringify(value));
    const page = await readValue(node(), { ...ACCESS, key: 'shown', cursor });
    return [page.size, page.cursor, page.rows.at(-1)!.map((cell) => Buffer.from(cell, 'latin1').toString())];
  };
  const numbers = Array.from({ length: 102 }, (_, n) => -n);
  assert.deepEqual(await shown(numbers), [102, '100', ['99', '-99']]);
  assert.deepEqual(await shown(numbers, '100'), [102, '', ['101', '-101']]);
  assert.deepEqual(await shown({ 'é"\\\n]': ['ü'] }), [1, '', ['é"\\\n]', '["ü"]']]);
  assert.deepEqual(await shown('alone'), [1, '', ['"alone"']]);
  assert.deepEqual(await shown({ text: 'x'.repeat(1_100_000) }), [1, '', ['text', '(string)']]);
  await one('del', 'shown');
});

test('all kinds come through splits and a backup unchanged', async (context) => {
  for (const kind of MODULE_KINDS)
    for (const size of [SMALL, LARGE])
      for (const n of [1, 2, 3]) await make(kind, `kept:${kind}:${size}:${n}`, size);
  const questions = replyStrings(await one('keys', 'kept:*')).map((key) => ['dump', key]);
  assert.equal(questions.length, 6 * MODULE_KINDS.length);
  const dumps = await all(...questions);
  await talus('table', 'slots', 'default', '8', '--wait');
  assert.deepEqual(await all(...questions), dumps);
  const directory = temporaryDirectory(context);
  await talus('backup', join(directory, 'backup'));
  const fromBackup = await restored(join(directory, 'backup'), join(directory, 'restored'), [], (other) =>
    sendWithRetries(other, realEnv, questions),
  );
  assert.deepEqual(fromBackup, dumps);
});
