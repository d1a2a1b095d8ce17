/** Moves a slot of TALUS_SLOT_GIB gibibytes to another node while clients keep writing to it. */
import assert from 'node:assert/strict';
import test from 'node:test';
import { sendWithRetries } from '../../src/import-export/client/command-runner.js';
import { seededRandom } from '../../src/runtime/random.js';
import { runTalus, spawnTalus } from '../../testkit/admin.js';
import { clusterForTest } from '../../testkit/fixtures.js';
import { realEnv } from '../../testkit/real-env.js';
import { eventually } from '../../testkit/wait.js';
import { clientOf } from '../import-export/servers.js';

const GIB = Number(process.env.TALUS_SLOT_GIB ?? 1);
const VALUE_BYTES = 1 << 20;
const BATCH_SIZE = 8;

test(`a ${GIB} GiB slot can be moved while it receives writes`, async (context) => {
  const cluster = await clusterForTest(context, { nodes: 4, args: ['--slots', '1', '--replicas', '3'] });
  const client = await clientOf(cluster.port);
  context.after(() => client.close());
  // Random data, so that neither the disk nor the engine can compress it.
  const random = seededRandom(1);
  const value = Buffer.from(Array.from({ length: VALUE_BYTES }, () => random.below(256)));
  const keys = GIB * 1024;
  for (let at = 0; at < keys; at += BATCH_SIZE) {
    const batch = Array.from({ length: BATCH_SIZE }, (_, i) => {
      value.writeUInt32BE(at + i);
      return ['SET', `large:${at + i}`, Buffer.from(value)] as const;
    });
    const replies = await sendWithRetries(client, realEnv, batch);
    assert.ok(
      replies.every(({ kind }) => kind === 'simple'),
      JSON.stringify(replies[0]),
    );
  }
  const pm = ['--pm', cluster.pmAddress, '--cluster-token-file', `${cluster.dataDir}/cluster-token`];
  const status = JSON.parse((await runTalus('status', '--json', ...pm)).stdout) as Status;
  const [slot] = status.tables.find(({ name }) => name === 'default')!.slots;
  const holders = slot!.replicas.map(({ nodeId }) => nodeId);
  const empty = [1, 2, 3, 4].find((nodeId) => !holders.includes(nodeId))!;
  const startedMs = performance.now();
  const move = spawnTalus(
    'slot',
    'move',
    'default',
    '0',
    `id:${holders[0]}`,
    `id:${empty}`,
    '--wait',
    '--timeout',
    '3600',
    ...pm,
  );
  let isMoveDone = false;
  void move.done.then(() => {
    isMoveDone = true;
  });
  let writes = 0;
  let longestMs = 0;
  while (!isMoveDone) {
    const sentMs = performance.now();
    const [reply] = await sendWithRetries(client, realEnv, [['SET', `small:${writes % 10_000}`, writes]]);
    assert.equal(reply!.kind, 'simple', JSON.stringify(reply));
    longestMs = Math.max(longestMs, performance.now() - sentMs);
    writes++;
  }
  const { code, stderr } = await move.done;
  assert.equal(code, 0, stderr);
  const seconds = (performance.now() - startedMs) / 1000;
  context.diagnostic(
    `${seconds.toFixed(0)} s; ${writes} writes meanwhile, the longest ${longestMs.toFixed(0)} ms`,
  );
  await eventually('every key is there', async () => {
    const [size] = await sendWithRetries(client, realEnv, [['DBSIZE']]);
    return size?.kind === 'integer' && Number(size.value) === keys + Math.min(writes, 10_000);
  });
});

interface Status {
  readonly tables: readonly {
    readonly name: string;
    readonly slots: readonly { readonly replicas: readonly { readonly nodeId: number }[] }[];
  }[];
}
