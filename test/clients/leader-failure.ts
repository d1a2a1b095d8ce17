/**
 * Runs all client libraries at once against a three-node cluster while a leader is killed. Each library is
 * checked separately.
 */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { reasonMissing } from '../../testkit/debian.js';
import { clusterForTest } from '../../testkit/fixtures.js';
import { signal } from '../../testkit/processes.js';
import { SEVERAL_SLOTS, type TalusCluster } from '../../testkit/talus-cluster.js';
import { within } from '../../testkit/wait.js';
import { NODE_CLIENTS, startNodeClient } from './node-clients.js';
import { type Mode, PROGRAMS, startProgram } from './programs.js';
import { STOP_KEY, type Worker } from './worker.js';

/**
 * How long the node stays down. It must be restarted, because the cluster clients of node-redis wait for its
 * address.
 */
const DOWNTIME_MS = 5000;

export interface StartedClient {
  readonly name: string;
  readonly worker: Worker | undefined;
  /** The reason why the worker could not be started. */
  readonly missing: string | undefined;
}

/**
 * Starts all clients. Standalone clients connect only to node 1, which is not killed. Cluster clients use it
 * as their seed.
 */
export function startAll(cluster: TalusCluster): readonly StartedClient[] {
  const portOf = (mode: Mode): number => cluster.port + (mode === 'cluster' ? 100 : 0);
  const programs = PROGRAMS.flatMap((program) =>
    program.modes.map((mode): StartedClient => {
      const name = `${program.library}, ${mode}`;
      const missing = reasonMissing(program.library);
      const worker = missing ? undefined : startProgram(program, mode, portOf(mode), cluster.directory);
      return { name, worker, missing };
    }),
  );
  const nodeClients = Object.keys(NODE_CLIENTS).flatMap((library) =>
    (['single', 'cluster'] as const).map((mode): StartedClient => {
      const worker = startNodeClient(library, mode, portOf(mode));
      return { name: `${library}, ${mode}`, worker, missing: undefined };
    }),
  );
  return [...programs, ...nodeClients];
}

/** Waits until the condition holds for all workers. Failed workers are skipped here and reported later. */
function waitForAll(
  action: string,
  workers: readonly Worker[],
  holds: (worker: Worker) => boolean,
): Promise<void> {
  return within(`every client ${action}`, () => {
    const behind = workers.filter((worker) => worker.problem === '' && !holds(worker));
    if (behind.length === 0) return true;
    throw new Error(behind.map(({ name, errors }) => `${name} ${errors.slice(-2).join(', ')}`).join('; '));
  });
}

/** Kills a node that leads some of the slots, and then checks every client. */
export async function runLeaderFailure(context: TestContext): Promise<void> {
  const cluster = await clusterForTest(context, { args: SEVERAL_SLOTS });
  const started = startAll(cluster);
  const workers = started.flatMap(({ worker }) => worker ?? []);
  context.after(() => {
    for (const worker of workers) worker.dismiss();
  });
  await waitForAll('writes', workers, ({ acked }) => acked.length > 10);
  const acked = new Map(workers.map((worker) => [worker, worker.acked.length]));
  signal(cluster.pidOf('node-2'), 'SIGKILL');
  await sleep(DOWNTIME_MS);
  cluster.startAgain('node-2');
  await waitForAll('continues to write', workers, (worker) => worker.acked.length > acked.get(worker)! + 10);
  const client = await cluster.connect();
  await client.call('SET', STOP_KEY, '1');
  await waitForAll('stops', workers, ({ isDone }) => isDone);
  for (const { name, worker, missing } of started) {
    await context.test(name, async (subtest) => {
      if (worker === undefined) return subtest.skip(missing);
      worker.check(acked.get(worker)!);
      const keys = worker.acked.map((number) => `${worker.name}:${number}`);
      const outcome = await client.call('MGET', ...keys);
      assert.ok(outcome.kind === 'ok' && outcome.reply.kind === 'array', JSON.stringify(outcome));
      const stored = outcome.reply.items.map((item) => ('text' in item ? Number(item.text) : undefined));
      assert.deepEqual(stored, worker.acked, 'an acknowledged write is lost');
    });
  }
  client.close();
}
