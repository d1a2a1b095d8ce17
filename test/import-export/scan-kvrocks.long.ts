/**
 * Imports from a real Kvrocks. `TALUS_TEST_IMPORT_KEYS` sets the number of keys.
 */
import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import type { ReconnectingClient } from '../../src/import-export/client/reconnecting-client.js';
import { runTalus, spawnTalus } from '../../testkit/admin.js';
import { Child } from '../../testkit/child.js';
import { addToPath } from '../../testkit/conda.js';
import { removeDirectory, temporaryDirectory } from '../../testkit/directories.js';
import { freePort } from '../../testkit/ports.js';
import {
  assertSameKeys,
  bitmapKey,
  hashKey,
  jsonKey,
  listKey,
  setKey,
  sortedIntKey,
  sortedSetKey,
  streamKey,
  stringKey,
  type TestKey,
  toPlain,
  unusualKeys,
  withExpiry,
  writeKeys,
} from './scan-data.js';
import { clientOf, startTalus } from './servers.js';

const KEYS = Number(process.env.TALUS_TEST_IMPORT_KEYS ?? 100_000);
const TIMEOUT_MS = 3_600_000;
const options = { skip: addToPath('kvrocks', 'kvrocks'), timeout: TIMEOUT_MS };

/** Of every 40 keys, one has each of these types, and the others are strings. */
const TYPE_CYCLE = 40;
const GENERATORS: readonly ((key: string, seed: number) => TestKey)[] = [
  (key) => hashKey(key, 3),
  (key) => listKey(key, 3),
  (key) => setKey(key, 3),
  (key) => sortedSetKey(key, 2),
  (key) => streamKey(key, 3),
  (key) => sortedIntKey(key, 2),
  (key, seed) => bitmapKey(key, seed % 500),
  jsonKey,
];

function* allKeys(): Generator<TestKey> {
  const special = [
    ...unusualKeys(),
    bitmapKey('large:bitmap', 20_000_000),
    sortedIntKey('large:sortedint', 2500),
  ];
  yield* special;
  for (let at = special.length; at < KEYS; at++) {
    const name = `key:${at}`;
    const testKey = GENERATORS[at % TYPE_CYCLE]?.(name, at) ?? stringKey(name, `value ${at}`);
    yield at % 7 === 0 ? withExpiry(testKey, at) : testKey;
  }
}

interface Servers {
  readonly source: ReconnectingClient;
  readonly target: ReconnectingClient;
  readonly directory: string;
  readonly importArgs: readonly string[];
}

async function startServers(context: TestContext): Promise<Servers> {
  const [port, directory] = [await freePort(), temporaryDirectory()];
  const settings = ['--port', `${port}`, '--bind', '127.0.0.1', '--dir', directory, '--log-dir', 'stdout'];
  const child = new Child(['kvrocks', ...settings]);
  context.after(async () => {
    await child.stop('SIGKILL');
    removeDirectory(directory);
  });
  const talus = await startTalus();
  context.after(() => talus.stop());
  await child.waitFor(/ready to accept/i);
  const [source, target] = await Promise.all([clientOf(port), clientOf(talus.port)]);
  for (const client of [source, target]) context.after(() => client.close());
  return {
    source,
    target,
    directory,
    importArgs: ['import', `redis://127.0.0.1:${port}`, '--to', `127.0.0.1:${talus.port}`],
  };
}

test(
  'keys of all types are imported from Kvrocks, even if the import is killed halfway',
  options,
  async (context) => {
    const { source, target, directory, importArgs } = await startServers(context);
    await writeKeys(source, allKeys());
    await source.sendAll([
      ['PFADD', 'hll', 'a'],
      ['BF.ADD', 'bloom', 'a'],
      ['TDIGEST.CREATE', 'digest'],
    ]);
    assert.match((await runTalus(...importArgs)).stderr, /use --scan/);

    const state = join(directory, 'state');
    const checkpoint = join(state, 'checkpoint-0.json');
    const args = [...importArgs, '--scan', '--skip-modules', '--state-dir', state];
    const startMs = performance.now();
    const logTime = (event: string): void =>
      context.diagnostic(`${event} after ${((performance.now() - startMs) / 1000).toFixed(1)} s`);
    const copiedKeys = (): number =>
      existsSync(checkpoint) ? JSON.parse(readFileSync(checkpoint, 'utf8')).copied : 0;
    const killed = spawnTalus(...args);
    await killed.waitFor(() => copiedKeys() >= KEYS / 2, TIMEOUT_MS);
    await killed.stop('SIGKILL');
    const copied = copiedKeys();
    logTime(`killed at ${copied} of ${KEYS} keys`);

    const resumed = spawnTalus(...args);
    await resumed.waitFor(() => copiedKeys() >= KEYS || !existsSync(checkpoint), TIMEOUT_MS);
    logTime('copied');
    const { code, stdout, stderr } = await resumed.waitForExit(TIMEOUT_MS);
    logTime('verified');
    assert.equal(code, 0, stdout + stderr);
    assert.match(stderr, new RegExp(`resuming the import into table 0 after ${copied} keys`));
    assert.match(stdout, new RegExp(`imported and verified ${KEYS} keys`));
    assert.doesNotMatch(stdout, /again/, 'the resumed copy is complete without repairs');
    for (const type of ['hyperloglog', 'MBbloom--', 'TDIS-TYPE'])
      assert.match(stdout, new RegExp(`not imported: 1 key of type ${type}`));
    const report = readFileSync(join(state, 'not-imported-0.jsonl'), 'utf8').trim().split('\n');
    assert.deepEqual(report.map((line) => JSON.parse(line).key).sort(), ['bloom', 'digest', 'hll']);

    assert.equal(await assertSameKeys(source, target, allKeys()), KEYS);
    assert.deepEqual((await target.sendAll([['DBSIZE']])).map(toPlain), [KEYS]);
  },
);

test('CAS and CAD behave as in Kvrocks', options, async (context) => {
  const { source, target } = await startServers(context);
  const commands = `cas k a b | cad k a | set k a ex 100 | cas k x b | cas k a b | get k | ttl k
    cas k b c pxat 4000000000000 | pexpiretime k | cas k c d exat 4100000000 | pexpiretime k | cas k d e ex 0
    cas k d e ex 1 px 1 | cas k d e nx | cas k d e ex | cas k d e ex 10 ex 20 | cad k d | cad k e | exists k
    set k a | cas k a b exat 1 | exists k | sadd s m | cas s m n | cad s m | cad k a b`
    .split(/[|\n]/)
    .map((line) => line.trim().split(' '));
  const [expected, actual] = await Promise.all([source.sendAll(commands), target.sendAll(commands)]);
  for (const [at, argv] of commands.entries()) {
    assert.equal(actual[at]!.kind, expected[at]!.kind, argv.join(' '));
    assert.deepEqual(toPlain(actual[at]!), toPlain(expected[at]!), argv.join(' '));
  }
});
