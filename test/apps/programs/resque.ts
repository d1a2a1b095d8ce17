/** Resque for Node with default options. `add` adds jobs and `work` processes them. */
import { appendFileSync } from 'node:fs';
import { Queue, Worker } from 'node-resque';

const { REDIS_URL, FIRST, JOBS, DONE } = process.env as Readonly<Record<string, string>>;
const { hostname, port } = new URL(REDIS_URL!);
const connection = { pkg: 'ioredis', host: hostname, port: Number(port), database: 0 };
const logError = (error: unknown): void => console.error(error);

if (process.argv[2] === 'add') {
  const queue = new Queue({ connection });
  queue.on('error', logError);
  await queue.connect();
  for (let number = Number(FIRST); number < Number(JOBS); number++)
    await queue.enqueue('letters', 'double', [number]);
  await queue.end();
} else {
  const perform = (number: number): Promise<number> => {
    appendFileSync(DONE!, `${number}\n`);
    return Promise.resolve(number * 2);
  };
  const worker = new Worker({ connection, queues: ['letters'] }, { double: { perform } });
  worker.on('error', logError);
  await worker.connect();
  void worker.start();
  process.on('SIGTERM', () => void worker.end().then(() => process.exit()));
}
