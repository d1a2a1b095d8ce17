/**
 * Runs BullMQ with default options, the default table and no hash tags. Its scripts touch a dozen keys in
 * different slots and compute some key names. Every job must run exactly once although a node is killed.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Queue, type QueueOptions, Worker } from 'bullmq';
import { clusterForFile } from '../../testkit/fixtures.js';
import { signal } from '../../testkit/processes.js';
import { SEVERAL_SLOTS } from '../../testkit/talus-cluster.js';
import { within } from '../../testkit/wait.js';

const JOBS = 60;
/** Number of jobs that the two workers process at a time. */
const CONCURRENCY = 8;

const cluster = await clusterForFile({ args: SEVERAL_SLOTS });

function optionsFor(node: number): QueueOptions {
  return { connection: { host: '127.0.0.1', port: cluster.respPort(node), maxRetriesPerRequest: null } };
}

test('queues are cleaned while the table is full', async (context) => {
  const client = await cluster.connect(1);
  const queues = ['spread', '{tagged}'].map((name) => new Queue(name, optionsFor(1)));
  context.after(async () => {
    await client.query('CONFIG', 'SET', 'maxmemory', '0');
    client.close();
    await within('the limit is lifted', () =>
      queues[0]!.add('send', {}).then(
        () => true,
        () => false,
      ),
    );
    await Promise.all(queues.map((queue) => queue.close()));
  });
  for (const queue of queues)
    for (let number = 0; number < 10; number++) await queue.add('send', { number }, { delay: 1e6 });
  await client.query('CONFIG', 'SET', 'maxmemory', '1');
  for (const queue of queues) {
    await within('the table is full', () =>
      queue.add('send', {}).then(
        () => false,
        (error) => /OOM/.test(error.message),
      ),
    );
    // Cleaning waiting jobs starts with LSET, which Redis rejects too.
    assert.equal((await queue.clean(0, 1000, 'delayed')).length, 10);
    assert.equal(await queue.getDelayedCount(), 0);
  }
});

test('every job runs once, including delayed ones, while a node is killed', {
  timeout: 240_000,
}, async () => {
  const done = new Map<number, number>();
  const work = async ({ data }: { readonly data: { readonly number: number } }): Promise<number> => {
    done.set(data.number, (done.get(data.number) ?? 0) + 1);
    return data.number * 2;
  };
  const queue = new Queue('letters', optionsFor(1));
  const workers = [1, 2].map(
    (node) => new Worker('letters', work, { ...optionsFor(node), concurrency: CONCURRENCY / 2 }),
  );
  const errors: Error[] = [];
  queue.on('error', (error) => errors.push(error));
  for (const worker of workers) worker.on('error', (error) => errors.push(error));
  try {
    for (let number = 0; number < JOBS; number++) {
      if (number === JOBS / 2) signal(cluster.pidOf('node-3'), 'SIGKILL');
      await queue.add('send', { number }, { delay: number % 5 === 0 ? 200 : 0 });
    }
    await within('all are done', async () => (await queue.getCompletedCount()) === JOBS);
    assert.equal(done.size, JOBS);
    const duplicates = [...done].filter(([, times]) => times > 1);
    assert.deepEqual(duplicates, []);
    assert.deepEqual(errors, []);
    assert.equal(await queue.getFailedCount(), 0);
  } finally {
    // Force the close, so that a failed test does not wait for active jobs.
    await Promise.all([queue.close(), ...workers.map((worker) => worker.close(true))]);
  }
});
