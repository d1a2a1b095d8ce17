/** Runs a sample of the crash matrix (see crash-matrix.ts), with crashes of one node and of all nodes. */
import { test } from 'node:test';
import { crashMatrix, formatTallies, type MatrixOptions } from './crash-matrix.js';

/** crash-matrix.long.ts covers the remaining combinations. */
const SAMPLES: readonly MatrixOptions[] = [
  { who: 'one', mode: 'torn', every: 23 },
  { who: 'all', mode: 'drop', every: 29 },
];

for (const sample of SAMPLES) {
  test(`recovers when ${sample.who === 'one' ? 'one node crashes' : 'all nodes crash'} at one in ${sample.every} disk operations: ${sample.mode}`, async (context) => {
    const tallies = await crashMatrix(sample);
    for (const line of formatTallies(tallies)) context.diagnostic(line);
  });
}
