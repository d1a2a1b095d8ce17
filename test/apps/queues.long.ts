/**
 * BullMQ as its users have it: default options, default table, no hash tags. Its scripts touch a dozen keys in as many slots, and build the
 * names of some. Every job is done while a node dies; again only what was at work in that moment, as BullMQ promises.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Queue, type QueueOptions, Worker } from 'bullmq';
import { clusterForFile } from '../../testkit/fixtures.js';
import { signal } from '../../testkit/processes.js';
import { SEVERAL_SLOTS } from '../../testkit/talus-cluster.js';
import { within } from '../../testkit/wait.js';

const JOBS = 60;
/** Jobs at work at a time, of two workers. */
const AT_ONCE = 8;

const cluster = await clusterForFile({ args: SEVERAL_SLOTS });

function through(node: number): QueueOptions {
  return { connection: { host: '127.0.0.1', port: cluster.respPort(node), maxRetriesPerRequest: null } };
}

/** Who hears that an addition is uncertain says it again: a job with a name of its own is there once. */
async function added(queue: Queue, number: number): Promise<void> {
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

test('every job is done, those that wait too, while a node dies', { timeout: 240_000 }, async () => {
  const done = new Map<number, number>();
  const work = async ({ data }: { readonly data: { readonly number: number } }): Promise<number> => {
    done.set(data.number, (done.get(data.number) ?? 0) + 1);
    return data.number * 2;
  };
  const queue = new Queue('letters', through(1));
  const workers = [1, 2].map(
    (node) => new Worker('letters', work, { ...through(node), concurrency: AT_ONCE / 2 }),
  );
  // A broken connection is told of, and mended by the library itself.
  queue.on('error', () => {});
  for (const worker of workers) worker.on('error', () => {});
  try {
    for (let number = 0; number < JOBS; number++) {
      if (number === JOBS / 2) signal(cluster.pidOf('node-3'), 'SIGKILL');
      await added(queue, number);
    }
    await within('all are done', async () => (await queue.getCompletedCount()) === JOBS);
    assert.equal(done.size, JOBS);
    const again = [...done].filter(([, times]) => times > 1);
    assert.ok(again.length <= AT_ONCE, `done again: ${again.join(' ')}`);
    assert.equal(await queue.getFailedCount(), 0);
  } finally {
    // At once: what was at work in the node that died is nobody's to wait for.
    await Promise.all([queue.close(), ...workers.map((worker) => worker.close(true))]);
  }
});
