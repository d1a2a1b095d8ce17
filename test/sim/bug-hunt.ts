/**
 * `bug-hunt SEEDS WORLDS` runs seeds 1, 2, ... of the program that it was compiled with, each once, and ends at the first that fails: `found SEED WORDS`.
 * The worlds are `long`, `members` (long ones with many changes of members), `carried` (short ones whose nodes carry the placement manager),
 * `routing` (short ones with many splits, merges and misrouted requests) or `disks` (disks/lost-disks.ts).
 */
import { jobsOf, runBatch } from './batch.js';
import { loseDisks } from './disks/lost-disks.js';

const seeds = Number(process.argv[2]);
const worlds = process.argv[3];

if (worlds === 'disks') {
  for (let seed = 1; seed <= seeds; seed++)
    await loseDisks(seed).catch((reason: Error) => {
      console.log(`found ${seed} lost disks: ${reason.message.split('\n')[0]}`);
      process.exit();
    });
} else {
  const form =
    worlds === 'carried' || worlds === 'routing'
      ? ({ form: 'short', isCarried: worlds === 'carried', misroutes: worlds === 'routing' } as const)
      : ({ form: 'long', changesMembers: worlds === 'members' } as const);
  await runBatch({
    jobs: jobsOf(1, seeds, form, 0),
    workers: 1,
    take: (report) => {
      if (report.kind === 'ran') return false;
      console.log(`found ${report.seed} ${report.message.split('\n')[0]}`);
      return true;
    },
  });
}
