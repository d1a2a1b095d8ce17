/** Runs the fault harness on real processes, with a new seed. */
import { randomInt } from 'node:crypto';
import { test } from 'node:test';
import { assertPasses } from './program.js';

const RUNS = [
  ...['kill', 'pause', 'block', 'reset', 'part', 'power'].map(
    (nemesis) => `--workload all --nemesis ${nemesis}`,
  ),
  '--workload async --nemesis sever',
  ...['queue', 'append', 'moves'].map((workload) => `--workload ${workload} --nemesis mixed`),
  ...['together', 'apart'].map(
    (leaders) => `--workload strict --nemesis mixed --reshape --leaders ${leaders}`,
  ),
  '--workload bank --nemesis mixed --nodes 5 --reshape',
];

for (const options of RUNS) {
  const skip = options.endsWith('power') && process.getuid?.() !== 0 && 'power failures need root';
  // Almost all transactions of `bank` conflict, so it takes longer to complete enough of them for a valid run.
  const seconds = options.includes('bank') ? 360 : 120;
  test(options, { skip }, (context) =>
    assertPasses(
      context,
      `dist/jepsen-style/main.js --time ${seconds} ${options} --seed ${randomInt(2 ** 30)}`,
    ),
  );
}
