/** Bull with default options. `add` adds jobs and `work` processes them. */
import { appendFileSync } from 'node:fs';
import Queue from 'bull';

const { REDIS_URL, FIRST, JOBS, DONE } = process.env as Readonly<Record<string, string>>;
const queue = new Queue<{ readonly number: number }>('letters', REDIS_URL!);
queue.on('error', (error) => console.error(error));

if (process.argv[2] === 'add') {
  for (let number = Number(FIRST); number < Number(JOBS); number++) await queue.add({ number });
  await queue.close();
} else {
  void queue.process(({ data }) => {
    appendFileSync(DONE!, `${data.number}\n`);
    return Promise.resolve(data.number * 2);
  });
  process.on('SIGTERM', () => void queue.close());
}
