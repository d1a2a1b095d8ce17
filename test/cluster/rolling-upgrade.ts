/** Helpers for the upgrade tests: clients that write through every node, and the replacement of processes. */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { readTopology } from '../../src/node/topology/topology-file.js';
import { nodeFiles } from '../../src/storage/node-files.js';
import { TALUS } from '../../testkit/admin.js';
import type { RespClient } from '../../testkit/resp-client.js';
import { type ClusterOptions, TalusCluster } from '../../testkit/talus-cluster.js';
import { eventually } from '../../testkit/wait.js';

/** Without pauses, the writers would starve a starting process of CPU time on a small machine. */
const PAUSE_MS = 10;
const RECONNECT_MS = 100;
const VERIFY_MS_MAX = 300_000;

/** Adds members to sets through one node, and records the acknowledged ones. */
export class Writer {
  readonly members = new Set<string>();
  readonly rejected: string[] = [];
  private stopped = false;
  private readonly ended: Promise<void>;

  constructor(
    private readonly cluster: TalusCluster,
    private readonly node: number,
  ) {
    this.ended = this.run();
  }

  async stop(): Promise<void> {
    this.stopped = true;
    await this.ended;
  }

  private async run(): Promise<void> {
    for (let at = 0; !this.stopped;) {
      const client = await this.cluster.connect(this.node).catch(() => undefined);
      while (client !== undefined && !this.stopped) {
        const member = `${this.node}:${at++}`;
        const outcome = await client.call('SADD', `seen:${at % 7}`, member);
        if (outcome.kind === 'ok') this.members.add(member);
        if (outcome.kind === 'fail' && outcome.error.startsWith('ERR')) this.rejected.push(outcome.error);
        if (outcome.kind !== 'ok') break;
        await sleep(PAUSE_MS);
      }
      client?.close();
      await sleep(RECONNECT_MS);
    }
  }
}

/** Starts a cluster with a writer for each node. Both stop when the test ends, even if it fails. */
export async function startUnderLoad(
  context: TestContext,
  options: ClusterOptions,
): Promise<{ readonly cluster: TalusCluster; readonly writers: readonly Writer[] }> {
  const cluster = await TalusCluster.start(options);
  const writers = cluster.numbers.map((node) => new Writer(cluster, node));
  context.after(async () => {
    await Promise.all(writers.map((writer) => writer.stop()));
    await cluster.stop();
  });
  return { cluster, writers };
}

/** Waits until each writer has had another 100 writes acknowledged. */
export async function awaitWrites(writers: readonly Writer[]): Promise<void> {
  const before = writers.map(({ members }) => members.size);
  await eventually('enough acknowledged writes', () =>
    writers.every(({ members }, at) => members.size > before[at]! + 100),
  );
}

export async function featureLevelOf(cluster: TalusCluster): Promise<number | undefined> {
  return (await readTopology(nodeFiles(cluster.nodeDirectory(1))))?.featureLevel;
}

/** Starts stopped processes with the current build, and waits until the nodes among them are ready. */
export async function startUpgraded(cluster: TalusCluster, names: readonly string[]): Promise<void> {
  await Promise.all(names.map((name) => start(cluster, name, TALUS)));
}

export async function replace(cluster: TalusCluster, name: string, program: string): Promise<void> {
  await cluster.kill(name, 'SIGTERM');
  await start(cluster, name, program);
}

async function start(cluster: TalusCluster, name: string, program: string): Promise<void> {
  const child = cluster.startAgain(name, program);
  if (!name.startsWith('node')) return;
  const node = Number(name.slice('node-'.length));
  await child.waitFor(() => cluster.isReady(node));
}

/** Runs `talus verify` on all tables, and returns its summary. */
export async function assertReplicasEqual(cluster: TalusCluster): Promise<string> {
  // Exit code 3 means that a lagging replica could not be compared. Any divergence exits with 2.
  const { code, stdout, stderr } = await eventually(
    'all replicas are compared',
    () => cluster.talus('verify').then((outcome) => outcome.code !== 3 && outcome),
    VERIFY_MS_MAX,
  );
  assert.equal(code, 0, stdout + stderr);
  assert.match(stdout, /^checked [1-9]\d* slots, .*: all replicas are consistent\n$/);
  return stdout.trim();
}

/** Stops the writers and checks that every acknowledged write is present. Closes `client`. */
export async function assertNothingLost(writers: readonly Writer[], client: RespClient): Promise<void> {
  await awaitWrites(writers);
  for (const writer of writers) await writer.stop();
  const found = new Set<string>();
  for (let key = 0; key < 7; key++)
    for (const member of (await client.query('SMEMBERS', `seen:${key}`)) as string[]) found.add(member);
  client.close();
  for (const writer of writers) {
    assert.deepEqual(writer.rejected, []);
    assert.deepEqual(
      [...writer.members].filter((member) => !found.has(member)),
      [],
      'acknowledged writes were lost',
    );
  }
}
