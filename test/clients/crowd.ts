/**
 * All clients at once on one cluster of three nodes, while a leader dies: each library's way through it is judged by itself.
 */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { clusterForTest } from '../../testkit/fixtures.js';
import { signal } from '../../testkit/processes.js';
import { SEVERAL_SLOTS, type TalusCluster } from '../../testkit/talus-cluster.js';
import { within } from '../../testkit/wait.js';
import { NODE_CLIENTS, startNodeClient } from './node-clients.js';
import { type Mode, PROGRAMS, startProgram } from './programs.js';
import { STOP_KEY, type Worker } from './worker.js';

/** How long the node is away: node-redis' cluster clients wait for its address, so whoever looks after the node starts it again. */
const AWAY_MS = 5000;

export interface Started {
  readonly name: string;
  readonly worker: Worker | undefined;
  /** Why there is none. */
  readonly missing: string | undefined;
}

/** Single clients know node 1 only, which lives; cluster clients find the others from it. */
export function startAll(cluster: TalusCluster): readonly Started[] {
  const portOf = (mode: Mode): number => cluster.port + (mode === 'cluster' ? 100 : 0);
  const programs = PROGRAMS.flatMap((program) =>
    program.modes.map((mode): Started => {
      const name = `${program.library}, ${mode}`;
      try {
        const worker = startProgram(program, mode, portOf(mode), cluster.directory);
        return { name, worker, missing: undefined };
      } catch (error) {
        return { name, worker: undefined, missing: (error as Error).message };
      }
    }),
  );
  const ours = Object.keys(NODE_CLIENTS).flatMap((library) =>
    (['single', 'cluster'] as const).map((mode): Started => {
      const worker = startNodeClient(library, mode, portOf(mode));
      return { name: `${library}, ${mode}`, worker, missing: undefined };
    }),
  );
  return [...programs, ...ours];
}

/** Waits for all; one that has a problem is judged later. */
function every(does: string, workers: readonly Worker[], holds: (worker: Worker) => boolean): Promise<void> {
  return within(`every client ${does}`, () => {
    const behind = workers.filter((worker) => worker.problem === '' && !holds(worker));
    if (behind.length === 0) return true;
    throw new Error(behind.map(({ name, errors }) => `${name} ${errors.slice(-2).join(', ')}`).join('; '));
  });
}

/** Kills a node that leads some of the slots; then everything is looked at. */
export async function survive(context: TestContext): Promise<void> {
  const cluster = await clusterForTest(context, { args: SEVERAL_SLOTS });
  const started = startAll(cluster);
  const workers = started.flatMap(({ worker }) => worker ?? []);
  context.after(() => {
    for (const worker of workers) worker.dismiss();
  });
  await every('writes', workers, ({ acked }) => acked.length > 10);
  const acked = new Map(workers.map((worker) => [worker, worker.acked.length]));
  signal(cluster.pidOf('node-2'), 'SIGKILL');
  await sleep(AWAY_MS);
  cluster.startAgain('node-2');
  await every('writes on', workers, (worker) => worker.acked.length > acked.get(worker)! + 10);
  const client = await cluster.connect();
  await client.call('SET', STOP_KEY, '1');
  await every('stops', workers, ({ isDone }) => isDone);
  for (const { name, worker, missing } of started) {
    await context.test(name, async (one) => {
      if (worker === undefined) return one.skip(missing);
      worker.check(acked.get(worker)!);
      const keys = worker.acked.map((number) => `${worker.name}:${number}`);
      const outcome = await client.call('MGET', ...keys);
      assert.ok(outcome.kind === 'ok' && outcome.reply.kind === 'array', JSON.stringify(outcome));
      const held = outcome.reply.items.map((item) => ('text' in item ? Number(item.text) : undefined));
      assert.deepEqual(held, worker.acked, 'an acknowledged write is lost');
    });
  }
  client.close();
}
