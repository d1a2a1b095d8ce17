/** Runs the fuzzers of `fuzz.test.ts` with many seeds. */
import { test } from 'node:test';
import { fuzzCommands, fuzzParsers } from './fuzzer.js';

for (let seed = 2; seed <= 4; seed++) {
  test(`parsers, seed ${seed}`, () => fuzzParsers(seed, 40_000));
  test(`commands, seed ${seed}`, () => fuzzCommands(seed, 50));
}
