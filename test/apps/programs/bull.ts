/** Bull with default options. `add` adds jobs and `work` processes them. */
import { appendFileSync } from 'node:fs';
import Queue from 'bull';

const { REDIS_URL, JOBS, DONE } = process.env as Readonly<Record<string, string>>;
const queue = new Queue<{ readonly number: number }>('letters', REDIS_URL!);
// The library reports a broken connection and reconnects automatically.
queue.on('error', (error) => console.error(error));

async function add(number: number): Promise<void> {
  try {
    await queue.add({ number }, { jobId: `letter-${number}` });
    console.log('added', number);
  } catch (error) {
    console.log('again', number, String(error));
    await add(number);
  }
}

if (process.argv[2] === 'add') {
  for (let number = 0; number < Number(JOBS); number++) await add(number);
  await queue.close();
} else {
  void queue.process(({ data }) => {
    appendFileSync(DONE!, `${data.number}\n`);
    return Promise.resolve(data.number * 2);
  });
  process.on('SIGTERM', () => void queue.close());
}
