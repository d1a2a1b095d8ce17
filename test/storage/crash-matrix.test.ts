/** A crash at many effects on a disk, of one machine and of all (crash-matrix.ts); the long form takes every one. */
import { test } from 'node:test';
import { crashMatrix, linesOf, type MatrixPart } from './crash-matrix.js';

/** The rest is left to crash-matrix.long.ts. */
const PARTS: readonly MatrixPart[] = [
  { who: 'one', mode: 'torn', every: 11 },
  { who: 'all', mode: 'drop', every: 13 },
];

for (const part of PARTS) {
  test(`a crash of ${part.who} at one effect in ${part.every}: ${part.mode}`, async (context) => {
    const tallies = await crashMatrix(part);
    for (const line of linesOf(tallies)) context.diagnostic(line);
  });
}
