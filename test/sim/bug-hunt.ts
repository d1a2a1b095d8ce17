/**
 * Child process of mutation testing. `bug-hunt LAST KIND [FIRST]` runs a range of seeds on the build that it
 * belongs to. At the first failure it prints `found SEED MESSAGE` and exits.
 *
 * KIND is one of:
 * - `long`: the long form.
 * - `members`: the long form with many membership changes.
 * - `carried`: the short form with the built-in PM.
 * - `routing`: the short form with many splits, merges and misrouted requests.
 * - `failover`: leader failures that clients must not notice (`failover-scenario.ts`).
 * - `everything`: all features at once (`everything-scenario.ts`).
 * - `disks`: disk loss (`disks/lost-disks.ts`).
 * - The name of a focused scenario (`focused/scenarios.ts`).
 */
import { createJobs, runBatch } from './batch.js';
import { simulateDiskLoss } from './disks/lost-disks.js';
import { FOCUSED_SCENARIOS } from './focused/scenarios.js';

const [first, last] = [Number(process.argv[4] ?? 1), Number(process.argv[2])];
const scenarioKind = process.argv[3]!;

if (scenarioKind === 'disks') {
  for (let seed = first; seed <= last; seed++)
    await simulateDiskLoss(seed).catch((reason: Error) => {
      console.log(`found ${seed} lost disks: ${reason.message.split('\n')[0]}`);
      process.exit();
    });
} else {
  const form =
    scenarioKind === 'carried' || scenarioKind === 'routing'
      ? ({
          form: 'short',
          isCarried: scenarioKind === 'carried',
          misroutes: scenarioKind === 'routing',
        } as const)
      : ({ form: 'long', changesMembers: scenarioKind === 'members' } as const);
  const options =
    scenarioKind === 'failover'
      ? { failsOver: true }
      : { ...form, testsEverything: scenarioKind === 'everything' };
  await runBatch({
    jobs: createJobs(
      first,
      last - first + 1,
      FOCUSED_SCENARIOS.has(scenarioKind) ? { focus: scenarioKind } : options,
      0,
    ),
    workers: 1,
    onReport: (report) => {
      if (report.kind === 'ran') return false;
      console.log(`found ${report.seed} ${report.message.split('\n')[0]}`);
      return true;
    },
  });
}
