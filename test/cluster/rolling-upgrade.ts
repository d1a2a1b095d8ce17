/**
 * Helpers for the rolling upgrade tests: clients that write through every node, and the replacement of one
 * process.
 */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type { RespClient } from '../../testkit/resp-client.js';
import { type ClusterOptions, TalusCluster } from '../../testkit/talus-cluster.js';
import { eventually } from '../../testkit/wait.js';

export const WAIT_MS = 60_000;
/** Without pauses, the writers would starve a starting process of CPU time on a small machine. */
const PAUSE_MS = 10;
const RECONNECT_MS = 100;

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
  const writers = Array.from({ length: cluster.nodes }, (_, at) => new Writer(cluster, at + 1));
  context.after(async () => {
    await Promise.all(writers.map((writer) => writer.stop()));
    await cluster.stop();
  });
  return { cluster, writers };
}

export async function replace(cluster: TalusCluster, name: string, program: string): Promise<void> {
  await cluster.kill(name, 'SIGTERM');
  const child = cluster.startAgain(name, program);
  if (!name.startsWith('node')) return;
  const node = Number(name.slice('node-'.length));
  await child.waitFor(() => cluster.isReady(node));
}

/** Stops the writers and checks that every acknowledged write is present. Closes `client`. */
export async function assertNothingLost(writers: readonly Writer[], client: RespClient): Promise<void> {
  await eventually('enough acknowledged writes', () => writers.every(({ members }) => members.size > 100));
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
