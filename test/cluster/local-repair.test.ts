/** Tests on three real nodes that corruption in each kind of engine file costs no more than it must. */
import assert from 'node:assert/strict';
import { existsSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { runTalus } from '../../testkit/admin.js';
import { waitUntil } from '../../testkit/processes.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { filesIn, flipByte, flipValue, textOf } from './bit-flips.js';

const WAIT_MS = 90_000;
/** The two hash tags are in different slots. */
const DATA = new Map<string, string>(
  ['{a}', '{b}'].flatMap((tag) =>
    Array.from(
      { length: 200 },
      (_, at) => [`${tag}${at}`, textOf(`${tag}${at}`, at < 5 ? 5000 : 80)] as const,
    ),
  ),
);
let cluster: TalusCluster;

before(async () => {
  cluster = await TalusCluster.start({ args: ['--slots', '2'] });
  const client = await cluster.connect();
  await Promise.all([...DATA].map(([key, value]) => client.query('SET', key, value)));
  client.close();
});
after(() => cluster.stop());

const logOf = (node: number): string => readFileSync(join(cluster.nodeDirectory(node), 'log'), 'utf8');
const countRemoved = (node: number): number =>
  logOf(node).match(/removed corrupt replica|destroying a replica/g)?.length ?? 0;

/** Runs `corrupt`, and checks that each node then has exactly the given number of replicas rebuilt. */
async function assertRebuilds(expected: readonly number[], corrupt: () => Promise<void>): Promise<void> {
  assert.equal((await cluster.talus('compact')).code, 0);
  const earlier = cluster.numbers.map(countRemoved);
  const removed = (): number[] => cluster.numbers.map((node, at) => countRemoved(node) - earlier[at]!);
  await corrupt();
  const isRepaired = async (): Promise<boolean> =>
    removed().every((count, at) => count >= expected[at]!) &&
    (await cluster.metrics('talus_replicas_damaged')).every((count) => count === 0) &&
    (await cluster.metrics('talus_keys')).every((count) => count === DATA.size) &&
    (await cluster.talus('verify')).code === 0;
  assert.ok(await waitUntil(() => isRepaired().catch(() => false), WAIT_MS, 300), `rebuilt: ${removed()}`);
  assert.deepEqual(removed(), expected);
  const client = await cluster.connect();
  assert.deepEqual(await client.query('MGET', ...DATA.keys()), [...DATA.values()]);
  client.close();
}

async function whileStopped(node: number, change: (directory: string) => void): Promise<void> {
  await cluster.kill(`node-${node}`);
  change(cluster.nodeDirectory(node));
  cluster.startAgain(`node-${node}`);
}

test('flipped bits in different slots on two nodes cost one replica each, and no process', async () => {
  const pids = cluster.pids();
  await assertRebuilds([1, 1, 0], async () => {
    flipValue(cluster.nodeDirectory(1), /\.vlog$/, '{a}1');
    flipValue(cluster.nodeDirectory(2), /\.vlog$/, '{b}1');
    await cluster.talus('verify');
  });
  assert.equal((await cluster.talus('compact')).code, 0);
  assert.deepEqual(cluster.pids(), pids);
});

test('a bad block in a LevelDB table costs only the replica whose rows it held', () =>
  assertRebuilds([0, 0, 1], () =>
    whileStopped(3, (directory) => flipValue(directory, /^engine\/\d+\.ldb$/, '{a}100')),
  ));

test('a node without its MANIFEST is rebuilt, and then frees the space of its old engine', async () => {
  await assertRebuilds([0, 2, 0], () =>
    whileStopped(2, (directory) => rmSync(filesIn(directory, /^engine\/MANIFEST/)[0]!)),
  );
  assert.match(logOf(2), /moved the corrupt storage engine/);
  assert.ok(await waitUntil(() => !existsSync(join(cluster.nodeDirectory(2), 'engine.damaged-1')), WAIT_MS));
});

test('a corrupt topology and run history cost nothing', async () => {
  await assertRebuilds([0, 0, 0], () =>
    whileStopped(3, (directory) => {
      const topology = join(directory, 'topology.json');
      flipByte(topology, readFileSync(topology).indexOf('default'));
      flipByte(join(directory, 'runs.json'), 0);
    }),
  );
  assert.match(logOf(3), /the stored topology is corrupt/);
});

test('a backup that meets a bad block continues on the next leader', async () => {
  const [{ leaderNodeId }] = JSON.parse(await cluster.talusOutput('status', '--json')).tables[0].slots;
  const isLeader = (node: number): boolean =>
    JSON.parse(readFileSync(join(cluster.nodeDirectory(node), 'identity.json'), 'utf8')).nodeId ===
    leaderNodeId;
  await assertRebuilds(cluster.numbers.map(isLeader).map(Number), async () => {
    flipValue(cluster.nodeDirectory(cluster.numbers.find(isLeader)!), /\.vlog$/, '{b}2');
    const token = join(cluster.dataDir, 'cluster-token');
    assert.equal(
      (await cluster.talus('backup', join(cluster.directory, 'backup'), '--cluster-token-file', token)).code,
      0,
    );
    // The leadership may have moved before the backup began.
    await cluster.talus('verify');
  });
});

test('a salvaged replica that has peers is used only with --unsafe, and then survives them', async () => {
  assert.equal((await cluster.talus('compact')).code, 0);
  for (const node of cluster.numbers) await cluster.kill(`node-${node}`);
  const [directory, output] = [cluster.nodeDirectory(1), join(cluster.directory, 'salvaged')];
  flipValue(directory, /\.vlog$/, '{a}3');
  assert.match((await runTalus('salvage', directory)).stdout, /it will be rebuilt from the other replicas/);
  assert.equal((await runTalus('salvage', directory, '--output', output, '--unsafe')).code, 2);
  renameSync(directory, join(cluster.directory, 'corrupt'));
  renameSync(output, directory);
  cluster.startAgain('node-1');
  const isRecovered = async (): Promise<boolean> => {
    await cluster.talus('slot', 'recover', 'default', '--unsafe', '--yes');
    return cluster.isReady(1);
  };
  assert.ok(await waitUntil(isRecovered, WAIT_MS, 1000));
  const client = await cluster.connect();
  const values = await client.query('MGET', ...DATA.keys());
  client.close();
  assert.deepEqual(
    values,
    [...DATA].map(([key, value]) => (key === '{a}3' ? null : value)),
  );
});
