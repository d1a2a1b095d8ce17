/** `npm run sim:disks [-- SEEDS [FIRST]]`: clusters whose machines lose their disks, and an operator who does what the program advises. */
import { loseDisks } from './lost-disks.js';

const [seeds = 500, first = 1] = process.argv.slice(2).map(Number);
let failures = 0;
for (let seed = first; seed < first + seeds; seed++)
  await loseDisks(seed).catch((reason: Error) => {
    failures++;
    console.log(`seed ${seed} failed: ${seeds === 1 ? reason.stack : reason.message}`);
  });
console.log(`${seeds - failures} passed, ${failures} failed`);
process.exitCode = failures === 0 ? 0 : 1;
