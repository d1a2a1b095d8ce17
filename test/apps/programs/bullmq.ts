/** BullMQ with default options. `add` adds jobs and `work` processes them. Any error ends the program. */
import { appendFileSync } from 'node:fs';
import { Queue, Worker } from 'bullmq';

const { REDIS_URL, FIRST, JOBS, DONE } = process.env as Readonly<Record<string, string>>;
const { hostname, port } = new URL(REDIS_URL!);
const connection = { host: hostname, port: Number(port) };

function exitWith(error: Error): void {
  console.error(error);
  process.exit(1);
}

if (process.argv[2] === 'add') {
  const queue = new Queue('parcels', { connection }).on('error', exitWith);
  for (let number = Number(FIRST); number < Number(JOBS); number++) await queue.add('double', { number });
  await queue.close();
} else {
  const worker = new Worker<{ readonly number: number }>(
    'parcels',
    ({ data }) => {
      appendFileSync(DONE!, `${data.number}\n`);
      return Promise.resolve(data.number * 2);
    },
    { connection },
  ).on('error', exitWith);
  process.on('SIGTERM', () => void worker.close());
}
