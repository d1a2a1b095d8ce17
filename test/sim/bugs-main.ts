/**
 * Entry point of `npm run sim:bugs [-- NAME ...]`. Runs mutation testing and prints the table for
 * `test/sim/mutants/README.md`.
 */
import { availableParallelism } from 'node:os';
import { formatRow, readMutants, testAllMutants } from './mutation-testing.js';

const wanted = process.argv.slice(2);
const mutants = readMutants().filter(({ name }) => wanted.length === 0 || wanted.includes(name));
const results = await testAllMutants(mutants, Math.min(availableParallelism(), mutants.length), (result) => {
  console.log(formatRow(result));
  if (result.seed !== undefined) console.log(`    seed ${result.seed}: ${result.message}`);
});
console.log('\n| mutant | seeds until detected | detected by | time |\n|---|---|---|---|');
for (const result of results) console.log(formatRow(result));
const undetected = results.filter(({ seed }) => seed === undefined);
console.log(`${results.length} mutants, ${undetected.length} not detected`);
process.exitCode = undetected.length === 0 && results.length > 0 ? 0 : 1;
