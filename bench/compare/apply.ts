/**
 * The `apply` suite: the CPU time that a replica spends applying writes to collections, per element.
 *
 * `--profile` leaves out Redis, for use with `node --cpu-prof dist/bench/main.js apply --profile`.
 */
import { startRedis } from '../servers/standalone-redis.js';
import { type CpuMeter, RedisMeter, TalusMeter } from './cpu-meters.js';
import { adding, type Case, type Command, type Suite, scramble, times } from './suite.js';

const KEY = 'k';
const CALLS = 20_000;
const FILL_BATCH = 1000;

/** The commands that create the collection before a case runs, and the arguments of element `n`. */
const FILLS = {
  sadd: (n) => [`old:${n}`],
  hset: (n) => [`old:${n}`, `value:${n}`],
  zadd: (n) => [scramble(n), `old:${n}`],
  rpush: (n) => [`old:${n}`],
  'bf.madd': (n) => [`old:${n}`],
} satisfies Record<string, (n: number) => Command>;
type Fill = keyof typeof FILLS;

export interface ApplyCase extends Case {
  readonly fill: Fill;
  /** The number of elements in the collection at the start. */
  readonly size: number;
  readonly calls: number;
  readonly elementsPerCall: number;
  command(index: number): Command;
}

const member = (n: number): Command => [`member:${scramble(n)}`];
const scored = (n: number): Command => [scramble(n) % 1e6, ...member(n)];

const INSERTS: readonly [name: string, Fill, calls: number, elements: number, (n: number) => Command][] = [
  ['hset', 'hset', 400, 50, (n) => [...member(n), n]],
  ['zadd', 'zadd', 200, 100, scored],
  ['rpush', 'rpush', 50, 1000, member],
  ['sadd', 'sadd', 1, 100_000, member],
  ['sadd', 'sadd', CALLS, 1, member],
  ['hset', 'hset', CALLS, 1, (n) => [...member(n), 'value']],
  ['zadd', 'zadd', CALLS, 1, scored],
  ['lpush', 'rpush', CALLS, 1, member],
  ['rpush', 'rpush', CALLS, 1, member],
  ['bf.add', 'bf.madd', CALLS, 1, member],
  ['hincrby', 'hset', CALLS, 1, (n) => [`n${scramble(n) % 1000}`, 1]],
];
const POPS = { lpop: 'rpush', rpop: 'rpush', spop: 'sadd', zpopmin: 'zadd' } as const;

const SINGLE = { calls: CALLS, elementsPerCall: 1 };
const set = (n: number): Command => ['set', ...member(n), 'value'];
const CASES: readonly ApplyCase[] = [
  { name: 'SET', isReference: true, fill: 'sadd', size: 0, ...SINGLE, command: set },
  ...[0, 1000, 1_000_000].flatMap((size) =>
    INSERTS.map(([verb, fill, calls, elementsPerCall, element]) => {
      const name = `${verb.toUpperCase()}${elementsPerCall > 1 ? ` of ${elementsPerCall}` : ''} into ${size}`;
      return {
        name,
        fill,
        size,
        calls,
        elementsPerCall,
        command: adding([verb, KEY], elementsPerCall, element),
      };
    }),
  ),
  ...Object.entries(POPS).map(([verb, fill]) => {
    return {
      name: `${verb.toUpperCase()} from 1000000`,
      fill,
      size: 1e6,
      ...SINGLE,
      command: () => [verb, KEY],
    };
  }),
];

export const apply: Suite<ApplyCase, { profile: boolean }> = {
  defaults: { profile: false },
  columns: ['Case', 'Talus', 'Redis', 'Ratio', 'Relative to SET'],
  notes: () => ['CPU time per element in µs. The time for Redis comes from `INFO commandstats`.'],
  cases: () => CASES,
  async *measure(cases, { options, report, manage }) {
    const redis = options.profile ? undefined : await RedisMeter.connect(manage(await startRedis()));
    let setUs = Number.NaN;
    for (const one of cases) {
      const { name, elementsPerCall } = one;
      const talusUs = await measureElement(new TalusMeter(), one);
      await redis?.execute([['flushall']]);
      // Debian's Redis has no Bloom filters.
      const redisUs = redis && one.fill !== 'bf.madd' ? await measureElement(redis, one) : Number.NaN;
      if (one.isReference) setUs = talusUs;
      else if (one.calls === 1) report.below(name, (talusUs * elementsPerCall) / 1000, 300, 'ms');
      else if (elementsPerCall === 1) report.below(`${name}, relative to SET`, talusUs / setUs, 3, 'times');
      else if (redis) report.below(`${name}, relative to Redis`, talusUs / redisUs, 5, 'times');
      const numbers = [talusUs, redisUs, talusUs / redisUs, talusUs / setUs];
      yield [name, ...numbers.map((n) => (Number.isNaN(n) ? '' : n.toFixed(2)))];
    }
  },
};

async function measureElement(meter: CpuMeter, one: ApplyCase): Promise<number> {
  const fill = adding([one.fill, KEY], FILL_BATCH, FILLS[one.fill]);
  for (let index = 0; index < one.size / FILL_BATCH; index++) await meter.execute([fill(index)]);
  return (await meter.measureExecution(times(one.calls, one.command))) / (one.calls * one.elementsPerCall);
}
