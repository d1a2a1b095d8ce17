/** Runs the simulator with seeds that no other test uses. */
import { randomInt } from 'node:crypto';
import { test } from 'node:test';
import { assertPasses } from './program.js';

const RUNS = [
  '--seeds 500',
  '--seeds 100 --range',
  '--seeds 100 --members',
  '--seeds 100 --failover',
  '--seeds 500 --everything',
  '--seeds 50 --everything --focus indexes',
];

for (const options of RUNS)
  test(options, (context) =>
    assertPasses(context, `dist/test/sim/main.js ${options} --from ${randomInt(10_000_000, 2 ** 30)}`),
  );
