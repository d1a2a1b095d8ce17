/** `npm run bench -- throughput`: GET and SET on data that fits in memory, compared with Redis, Kvrocks and etcd. */
import { OptionValues, parseArgs } from '../arguments.js';
import { Report, type Verdict } from '../report.js';
import { startTable } from '../results.js';
import { ServerPool } from '../servers/server-pool.js';
import { compare, fill, isLowerBound, type LoadSpec, STANDARD_LOAD, warmUp } from './comparison.js';
import { formatLoad } from './format.js';

const TITLES: Readonly<Record<string, string>> = {
  talus: 'Talus',
  'redis-wait': 'Redis with WAIT 1',
  'redis-async': 'Redis',
  kvrocks: 'Kvrocks',
  etcd: 'etcd',
};
const CASES: readonly (readonly [Partial<LoadSpec>, ...peers: string[]])[] = [
  [{}, 'redis-wait', 'kvrocks', 'etcd'],
  [{ connections: 1 }, 'redis-wait'],
  [{ pipeline: 16 }, 'redis-async'],
  [{ mix: 'get' }, 'redis-async', 'kvrocks'],
  [{ mix: 'get', pipeline: 16 }, 'redis-async'],
];

export async function runThroughput(args: readonly string[]): Promise<Verdict> {
  const defaults = {
    seconds: { type: 'string', default: '2' },
    rounds: { type: 'string', default: '3' },
  } as const;
  const options = new OptionValues(parseArgs({ args: [...args], options: defaults }).values);
  const [seconds, rounds] = [options.count('seconds'), options.count('rounds')];
  const report = new Report('throughput');
  const addRow = startTable(report, {
    name: 'throughput',
    notes: [
      `Three replicas, one slot, ${STANDARD_LOAD.keys} random keys with ${STANDARD_LOAD.valueBytes}-byte values, median of ${rounds} rounds of ${seconds} s. Clients connect to the leader.`,
    ],
    columns: ['Workload', 'System', 'Commands/s', 'p50 ms', 'p99 ms'],
  });
  const pool = new ServerPool({ slots: 1, nodes: 3, leaders: 'one' });
  try {
    const all = await pool.systems(Object.keys(TITLES));
    for (const reason of pool.skipped) report.skipped(reason);
    for (const system of all)
      if (system.protocol === 'resp') await fill(system, STANDARD_LOAD.keys, STANDARD_LOAD.valueBytes);
    await warmUp({ ...STANDARD_LOAD, seconds }, all);
    for (const [overrides, ...peers] of CASES) {
      const load = { ...STANDARD_LOAD, seconds, ...overrides };
      const { systems } = await compare(
        load,
        all.filter(({ name }) => name === 'talus' || peers.includes(name)),
        rounds,
        all,
      );
      const [workload, talusRate] = [formatLoad(load), systems[0]!.perSecond];
      for (const system of systems) {
        const { name, perSecond, p50Ms, p99Ms } = system;
        const rate = `${isLowerBound(system) ? 'at least ' : ''}${perSecond.toFixed(0)}`;
        addRow([workload, TITLES[name]!, rate, p50Ms.toFixed(1), p99Ms.toFixed(1)]);
        report.check(
          `${workload}: no errors from ${TITLES[name]}`,
          system.rounds.every(({ errors }) => errors === 0),
        );
        if (name !== 'talus')
          report.headlines.push({
            workload,
            peer: TITLES[name]!,
            talusRate,
            peerRate: perSecond,
            isPeerLimited: isLowerBound(system),
          });
      }
    }
  } finally {
    await pool.stop();
  }
  return report.finish();
}
