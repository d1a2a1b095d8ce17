/**
 * Compares generated commands with Redis, seed by seed: `node dist/test/conformance/everything-main.js
 * --commands 1000000 --seed 1000`.
 *
 * It runs outside the test runner, whose promise tracking takes as long as the commands themselves. After a
 * difference is printed, the run continues with the next seed. The exit code reports whether there were any
 * differences.
 */
import { parseArgs } from 'node:util';
import { compareEverything } from './everything.js';

const { values } = parseArgs({
  options: {
    commands: { type: 'string', default: '100000' },
    seed: { type: 'string', default: '100' },
    // Starting a seed takes as long as thousands of commands.
    'per-seed': { type: 'string', default: '25000' },
    // Generate only JSON, filter and sketch commands, which need no Redis.
    modules: { type: 'boolean', default: false },
  },
});
const [commands, first, perSeed] = [values.commands, values.seed, values['per-seed']].map(Number);

// Exit normally on a signal, so that the exit handler stops the running Redis.
for (const name of ['SIGINT', 'SIGTERM'] as const) process.once(name, () => process.exit(1));

const startedMs = Date.now();
let differences = 0;
for (let done = 0, seed = first!; done < commands!; seed++) {
  const count = Math.min(perSeed!, commands! - done);
  try {
    await compareEverything(seed, count, values.modules);
  } catch (thrown) {
    differences++;
    console.log(`seed ${seed}: ${(thrown as Error).stack}`);
  }
  done += count;
  const perSecond = Math.round((done / (Date.now() - startedMs)) * 1000);
  console.log(`seeds ${first} to ${seed}: ${done} commands, ${differences} differences, ${perSecond}/s`);
}
process.exitCode = differences > 0 ? 1 : 0;
