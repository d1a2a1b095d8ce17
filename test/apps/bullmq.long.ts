/**
 * Runs BullMQ with default options, the default table and no hash tags. Its scripts touch a dozen keys in
 * different slots and compute some key names. Every job must run although a node is killed. As BullMQ
 * promises, only jobs that were active at that moment may run twice.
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

/** Adds a job, retrying if the outcome is uncertain. The job ID makes the addition idempotent. */
async function addJob(queue: Queue, number: number): Promise<void> {
  const options = { jobId: `letter-${number}`, delay: number % 5 === 0 ? 200 : 0, attempts: 3 };
  await within(`letter ${number} is added`, async () =>
    queue.add('send', { number }, options).then(
      () => true,
      (reason) => {
        assert.match(String(reason), /UNCERTAIN|TRYAGAIN/);
        return false;
      },
    ),
  );
}

test('every job runs, including delayed ones, while a node is killed', { timeout: 240_000 }, async () => {
  const done = new Map<number, number>();
  const work = async ({ data }: { readonly data: { readonly number: number } }): Promise<number> => {
    done.set(data.number, (done.get(data.number) ?? 0) + 1);
    return data.number * 2;
  };
  const queue = new Queue('letters', optionsFor(1));
  const workers = [1, 2].map(
    (node) => new Worker('letters', work, { ...optionsFor(node), concurrency: CONCURRENCY / 2 }),
  );
  // The library reports a broken connection and reconnects automatically.
  queue.on('error', () => {});
  for (const worker of workers) worker.on('error', () => {});
  try {
    for (let number = 0; number < JOBS; number++) {
      if (number === JOBS / 2) signal(cluster.pidOf('node-3'), 'SIGKILL');
      await addJob(queue, number);
    }
    await within('all are done', async () => (await queue.getCompletedCount()) === JOBS);
    assert.equal(done.size, JOBS);
    const duplicates = [...done].filter(([, times]) => times > 1);
    assert.ok(duplicates.length <= CONCURRENCY, `done again: ${duplicates.join(' ')}`);
    assert.equal(await queue.getFailedCount(), 0);
  } finally {
    // Force the close, instead of waiting for requests that were in flight on the killed node.
    await Promise.all([queue.close(), ...workers.map((worker) => worker.close(true))]);
  }
});
