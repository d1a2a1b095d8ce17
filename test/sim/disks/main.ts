/**
 * Entry point of `npm run sim:disks [-- SEEDS [FIRST]]`, which runs the disk loss simulation
 * (`lost-disks.ts`).
 */
import { simulateDiskLoss } from './lost-disks.js';

const [seeds = 500, first = 1] = process.argv.slice(2).map(Number);
let failures = 0;
for (let seed = first; seed < first + seeds; seed++)
  await simulateDiskLoss(seed).catch((reason: Error) => {
    failures++;
    console.log(`seed ${seed} failed: ${seeds === 1 ? reason.stack : reason.message}`);
  });
console.log(`${seeds - failures} passed, ${failures} failed`);
process.exitCode = failures === 0 ? 0 : 1;
