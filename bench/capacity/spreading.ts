/**
 * `npm run bench -- spreading`: gives each of three nodes a CPU quota, as if it had a small machine of its own, and
 * saturates a table's home node with single-key commands. PM must spread the table, and the rate must rise. Needs root.
 */
import { existsSync, mkdirSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { OptionValues, parseArgs } from '../arguments.js';
import { quantile, Report, type Verdict } from '../report.js';
import { ServerPool } from '../servers/server-pool.js';
import type { System } from '../servers/system.js';
import { compare, fill, type LoadSpec, STANDARD_LOAD } from '../throughput/comparison.js';

const SLOTS = 16;
const PERIOD_US = 10_000;
const ROUND_SECONDS = 4;
const ROUNDS_AFTER = 5;
const ROUNDS_MAX = 30;
const GAIN_MIN = 1.1;

const OPTIONS = {
  mix: { type: 'string', default: 'get' },
  /** `cluster` sends each command to its leader, and `all` to any node. */
  via: { type: 'string', default: 'cluster' },
  connections: { type: 'string', default: '200' },
  /** The percentage of a core that each node may use. */
  quota: { type: 'string', default: '30' },
} as const;

export async function runSpreading(args: readonly string[]): Promise<Verdict> {
  const { values } = parseArgs({ args: [...args], options: OPTIONS });
  const options = new OptionValues(values);
  const report = new Report('spreading');
  const load: LoadSpec = {
    ...STANDARD_LOAD,
    mix: values.mix,
    connections: options.count('connections'),
    via: options.list('via', ['cluster', 'all'] as const)[0]!,
    generator: 'own',
    seconds: ROUND_SECONDS,
  };
  const pool = new ServerPool({ nodes: 3, slots: SLOTS, leaders: 'home', useDefaultSettings: true });
  const groups: string[] = [];
  try {
    const [system] = (await pool.systems(['talus'])) as [System];
    const { cluster } = pool.talus;
    await fill(system, load.keys, load.valueBytes);
    await compare(load, [system], 2);
    for (const node of cluster.numbers)
      groups.push(limitCpu(cluster.pidOf(`node-${node}`), options.count('quota')));
    const rates = { together: [] as number[], apart: [] as number[] };
    const mostLed = async (): Promise<number> => Math.max(...(await cluster.metrics('talus_slots_led')));
    for (let round = 1; round <= ROUNDS_MAX && rates.apart.length < ROUNDS_AFTER; round++) {
      const before = await mostLed();
      // Without servers to wait for, the rounds follow each other closely, and PM sees a sustained load.
      const { perSecond, rounds } = (await compare(load, [system], 1, [])).systems[0]!;
      const after = await mostLed();
      report.line(`round ${round}: ${perSecond.toFixed(0)}/s, and the busiest node leads ${after} slots`);
      // The load generator does not follow redirections.
      if (before !== after) continue;
      if (rounds[0]!.errors > 0) report.check(`round ${round}: ${rounds[0]!.firstError}`, false);
      if (after === SLOTS) rates.together.push(perSecond);
      else if (before <= Math.ceil(SLOTS / cluster.nodes)) rates.apart.push(perSecond);
    }
    report.check('PM has spread the leaders', rates.apart.length > 0);
    const gain = quantile(rates.apart, 0.5) / quantile(rates.together, 0.5);
    report.ratioAtLeast(
      'rate after spreading to rate before',
      { value: gain, isUpperBound: false },
      GAIN_MIN,
    );
  } finally {
    await pool.stop();
    for (const group of groups) rmdirSync(group);
  }
  return report.finish();
}

/** Moves the process into a control group of its own, and returns the group's directory. */
function limitCpu(pid: number, percent: number): string {
  const isVersion1 = existsSync('/sys/fs/cgroup/cpu');
  const group = join('/sys/fs/cgroup', isVersion1 ? 'cpu' : '', `talus-bench-${pid}`);
  const quotaUs = (PERIOD_US * percent) / 100;
  const limits = isVersion1
    ? { 'cpu.cfs_period_us': PERIOD_US, 'cpu.cfs_quota_us': quotaUs }
    : { 'cpu.max': `${quotaUs} ${PERIOD_US}` };
  mkdirSync(group);
  for (const [name, value] of Object.entries({ ...limits, 'cgroup.procs': pid }))
    writeFileSync(join(group, name), `${value}`);
  return group;
}
