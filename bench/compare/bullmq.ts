/** Measures how fast BullMQ adds and processes jobs that do nothing. */
import { Queue, Worker } from 'bullmq';
import { totalCpuMs } from '../probes/cpu.js';
import { times } from './suite.js';
import { summarize } from './throughput.js';

/** The number of jobs in flight, over all connections. */
export const JOB_CONCURRENCY = 20;
const QUEUE = 'letters';

export type JobResults = Awaited<ReturnType<typeof runJobs>>;

/**
 * Adds all jobs and then processes them, with one producer and one worker for each port. The latency of
 * processing is the time between completions. `pids` are the servers whose CPU time is measured.
 */
export async function runJobs(
  ports: readonly number[],
  jobs: number,
  prefix: string,
  pids: readonly number[] = [],
) {
  const optionsFor = (port: number) => ({
    connection: { host: '127.0.0.1', port, maxRetriesPerRequest: null },
    prefix,
  });
  const errors: string[] = [];
  const record = (error: Error): void => void errors.push(error.message);
  const queues = ports.map((port) => new Queue(QUEUE, optionsFor(port)).on('error', record));
  // The first job of each connection loads the scripts.
  for (const queue of queues) await queue.add('first', {});
  let left = jobs;
  const added = await timeLoops(JOB_CONCURRENCY, pids, async (lap, loop) => {
    for (; left-- > 0; lap()) await queues[loop % queues.length]!.add('send', { left });
  });
  const workers = ports.map((port, at) => {
    const concurrency = Math.ceil((JOB_CONCURRENCY - at) / ports.length);
    return new Worker(QUEUE, async () => {}, { ...optionsFor(port), concurrency, autorun: false });
  });
  for (const worker of workers) await worker.waitUntilReady();
  const processed = await timeLoops(1, pids, (lap) => {
    const { promise, resolve } = Promise.withResolvers<void>();
    let pending = jobs + queues.length;
    for (const worker of workers) {
      worker.on('completed', () => {
        lap();
        if (--pending === 0) resolve();
      });
      // After an error, a job may never complete.
      worker.on('error', (error) => {
        record(error);
        resolve();
      });
      worker.run().catch(() => {});
    }
    return promise;
  });
  // Closing interrupts a worker's commands.
  for (const worker of workers) worker.removeAllListeners('error').on('error', () => {});
  await Promise.all([
    ...workers.map((worker) => worker.close(true)),
    ...queues.map((queue) => queue.close()),
  ]);
  return { added, processed, errors };
}

/** Runs `count` loops concurrently. Each loop calls `lap` after every operation. */
async function timeLoops(
  count: number,
  pids: readonly number[],
  loop: (lap: () => void, index: number) => Promise<void>,
) {
  const latencies: number[] = [];
  const [startMs, startCpuMs] = [performance.now(), totalCpuMs(pids)];
  const start = (index: number): Promise<void> => {
    let lastMs = performance.now();
    const lap = (): void => {
      latencies.push(performance.now() - lastMs);
      lastMs = performance.now();
    };
    return loop(lap, index);
  };
  await Promise.all(times(count, start));
  const cpuUs = ((totalCpuMs(pids) - startCpuMs) * 1000) / latencies.length;
  return { ...summarize(latencies, (performance.now() - startMs) / 1000), cpuUs };
}
