/**
 * A row that is changed in one replica's engine, with a valid checksum, is found and repaired while clients
 * work without an error.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { readStoredStates } from '../../src/slot/checkpoint/stored-states.js';
import { keyHashesOf, recordKey } from '../../src/slot/model/key-encoding.js';
import { encodeRecord } from '../../src/slot/state/record-codec.js';
import { ROW_LAYOUT } from '../../src/slot/state/row-layout.js';
import { withChecksums } from '../../src/storage/engine/checksum-engine.js';
import { openLevelEngine } from '../../src/storage/engine/level-engine.js';
import { nodeFiles } from '../../src/storage/node-files.js';
import { VALUE_LOG_SETTINGS } from '../../src/storage/values/options.js';
import { openValueLogEngine } from '../../src/storage/values/value-log-engine.js';
import { callOnce } from '../../testkit/resp-client.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { within } from '../../testkit/wait.js';
import { immediateEnv } from '../storage/values/harness.js';
import { KeyWriters } from './key-writers.js';

const NODES = [1, 2, 3];
const WAIT_MS_MAX = 180_000;
const POLL_MS = 1000;
const KEYS = 3000;
const VICTIM = 'key:1234';
// Both values are in the value log and have the same length, so only their contents tell them apart.
const CORRECT_VALUE = 'right'.padEnd(VALUE_LOG_SETTINGS.valueBytesMin, '.');
const WRONG_VALUE = 'wrong'.padEnd(CORRECT_VALUE.length, '.');

let cluster: TalusCluster;

before(async () => {
  cluster = await TalusCluster.start({
    args: ['--slots', '1', '--leader', 'node-1'],
    environment: { TALUS_VERIFY_BYTES_PER_SECOND: '0', TALUS_VERIFY_INTERVAL_SECONDS: '1' },
  });
  await call(1, ['MSET', ...Array.from({ length: KEYS }, (_, at) => [`key:${at}`, CORRECT_VALUE]).flat()]);
  await call(1, ['SET', 'large', 'x'.repeat(1 << 20), 'EX', '3600']);
});

after(() => cluster?.stop());

/** Sends the commands on one connection, and returns the text of the last reply. */
async function call(node: number, ...commands: readonly (readonly string[])[]): Promise<string | undefined> {
  const outcome = await callOnce(cluster.addresses[node - 1]!, WAIT_MS_MAX, ...commands);
  assert.ok(outcome.kind === 'ok', JSON.stringify(outcome));
  return outcome.reply.kind === 'bulk' ? outcome.reply.text : undefined;
}

function valueOn(node: number): Promise<string | undefined> {
  return call(node, ['READONLY'], ['GET', VICTIM]);
}

const until = (what: string, holds: () => Promise<boolean>) => within(what, holds, WAIT_MS_MAX, POLL_MS);

async function sumOf(metric: string): Promise<number> {
  const values = await Promise.all(NODES.map((node) => cluster.metric(node, metric)));
  return values.reduce((sum, value) => sum + value);
}

/** Stops the node, changes the value in its engine, and starts it again. Node 1 is the preferred leader. */
async function corrupt(node: number): Promise<void> {
  const name = `node-${node}`;
  await cluster.kill(name, 'SIGTERM');
  const root = join(cluster.dataDir, name);
  const engine = await openValueLogEngine(withChecksums(await openLevelEngine(join(root, 'engine'))), {
    env: immediateEnv,
    files: nodeFiles(root),
    settings: VALUE_LOG_SETTINGS,
    layout: ROW_LAYOUT,
  });
  const [stored] = (await readStoredStates(engine)).byReplica.values();
  const key = recordKey(stored!.stateId, keyHashesOf(Buffer.from(VICTIM)), Buffer.from(VICTIM));
  assert.deepEqual(await engine.get(key), encodeRecord(CORRECT_VALUE));
  await engine.write([{ kind: 'put', key, value: encodeRecord(WRONG_VALUE) }], { sync: true });
  await engine.close();
  cluster.startAgain(name);
  await until('the start', async () => (await valueOn(node)) === WRONG_VALUE);
  await until('node 1 to lead', async () => (await cluster.metric(1, 'talus_slots_led')) === 1);
}

async function withWriters(work: (writers: KeyWriters) => Promise<void>): Promise<void> {
  await call(1, ['EVAL', "for _, k in ipairs(redis.call('keys', 'w*')) do redis.call('del', k) end", '0']);
  const writers = new KeyWriters(cluster.addresses);
  try {
    await writers.progress(100, WAIT_MS_MAX);
    await work(writers);
    await writers.progress(100, WAIT_MS_MAX);
  } finally {
    await writers.stop();
  }
  assert.deepEqual([...writers.rejections], []);
  await writers.assertAllThere(cluster.addresses[0]!);
}

test('verify succeeds on equal replicas, and rejects an unknown table', async () => {
  const { code, stdout, stderr } = await cluster.talus('verify');
  assert.equal(code, 0, stderr);
  assert.match(stdout, /^checked 1 slot, 3066 rows \(1\.\d MiB\): all replicas are consistent\n$/);
  const unknown = await cluster.talus('verify', 'nothing');
  assert.deepEqual([unknown.code, unknown.stderr], [1, 'talus: table "nothing" does not exist\n']);
});

test('verify finds a changed row on a follower, and status shows it until the repair is confirmed', async () => {
  await corrupt(3);
  await withWriters(async () => {
    const { code, stdout } = await cluster.talus('verify', 'default');
    assert.equal(code, 2, stdout);
    assert.match(
      stdout,
      /table default, slot 0: the data on node-3 \(\d\) differed from the majority of replicas/,
    );
    await until('the risk', async () =>
      /AT RISK[\s\S]*the data on node-3/.test((await cluster.talus('status')).stdout),
    );
    assert.equal(await sumOf('talus_verify_mismatches_total'), 1);
    assert.match(readFileSync(join(cluster.dataDir, 'node-1', 'log'), 'utf8'), /replicas have diverged/);
    await until('the repair', async () => (await cluster.talus('verify')).code === 0);
    await until('the risk to end', async () => !/AT RISK/.test((await cluster.talus('status')).stdout));
  });
  assert.equal(await valueOn(3), CORRECT_VALUE);
});

test('the background check finds a changed row on the leader, which transfers leadership and is rebuilt', async () => {
  await corrupt(1);
  await withWriters(async (writers) => {
    for (const node of NODES) await call(node, ['CONFIG', 'SET', 'verify-bytes-per-second', '1mb']);
    await until('the mismatch', async () => (await cluster.metric(1, 'talus_verify_mismatches_total')) === 1);
    await until(
      'the repair',
      async () => (await valueOn(1)) === CORRECT_VALUE && (await sumOf('talus_replicas')) === 3,
    );
    // A background pass runs in the time that clients leave, and at full speed the writers saturate a slow machine.
    writers.pauseMs = 500;
    await until('a clean pass', async () => !/AT RISK/.test((await cluster.talus('status')).stdout));
  });
  for (const node of NODES) assert.equal(await valueOn(node), CORRECT_VALUE);
  assert.equal(await sumOf('talus_replicas_damaged'), 0);
  assert.equal((await cluster.talus('verify')).code, 0);
});
