/** The `commands` suite: the CPU time of each command in Talus and in Redis, on a small and a large value. */
import { isRead, lookupCommand } from '../../src/commands/core/command-table.js';
import { quantile } from '../report.js';
import { startRedis } from '../servers/standalone-redis.js';
import {
  type CommandCase,
  commandCases,
  createValue,
  instantiate,
  type Keys,
  KINDS,
} from './command-cases.js';
import { type CpuMeter, RedisMeter, TalusMeter } from './cpu-meters.js';
import { type Suite, times } from './suite.js';

const SMALL_SIZE = 10;
const SMALL_KEYS = times(100, (i): Keys => ({ K: `small:${i}`, S: `other:${i}`, T: `missing:${i}` }));
const LARGE_KEYS: Keys = { K: 'large', S: 'other', T: 'missing' };
/** Five calls per small value. The values are then recreated, because some commands remove elements. */
const CALLS_PER_ROUND = 5 * SMALL_KEYS.length;
const ROUNDS = { min: 3, max: 25, counted: 10 };
/** The minimum CPU time per case. Talus needs more, so that the JIT compiler can optimize the command. */
const MIN_US = { talus: 150_000, redis: 1000 };
/** A low quantile of the rounds ignores those that other processes disturbed. */
const QUANTILE = 0.3;
const UNEXPLAINED_RATIO_MAX = 10;

export const commands: Suite<CommandCase, { kind: string; size: number }> = {
  defaults: { kind: KINDS.join(), size: 1_000_000 },
  columns: [
    'Command',
    'Talus, small',
    'Redis, small',
    'Ratio',
    'Talus, large',
    'Redis, large',
    'Ratio',
    'Reason',
  ],
  notes: ({ size }) => [
    `CPU time per call in µs. Small values have ${SMALL_SIZE} elements, large ones ${size}.`,
  ],
  cases: ({ kind }) => KINDS.filter((one) => kind.split(',').includes(one)).flatMap(commandCases),
  async *measure(cases, { options, report, manage }) {
    const sizes = [SMALL_SIZE, options.size];
    for (const kind of new Set(cases.map((one) => one.kind))) {
      const selected = cases.filter((one) => one.kind === kind);
      const server = manage(await startRedis());
      const [talus, redis] = [new TalusMeter(), await RedisMeter.connect(server)];
      for (const meter of [talus, redis]) await meter.execute(createValue(kind, LARGE_KEYS.K, options.size));
      // Warm up the code that all commands share, so that the first case does not pay for compiling it.
      const warmUpCases = selected.filter((one) => !one.isFullScan).slice(0, 4);
      for (const size of sizes)
        for (const one of warmUpCases) await measureCall(talus, MIN_US.talus, one, size);
      for (const one of selected) {
        const cells: string[] = [];
        let isSlow = false;
        for (const size of sizes) {
          const talusUs = await measureCall(talus, MIN_US.talus, one, size);
          const redisUs = await measureCall(redis, MIN_US.redis, one, size);
          cells.push(...[talusUs, redisUs, talusUs / redisUs].map((n) => n.toFixed(n < 100 ? 1 : 0)));
          isSlow ||= talusUs / redisUs >= UNEXPLAINED_RATIO_MAX;
        }
        const reason = one.reason ?? 'unknown';
        if (isSlow) report.check(`${one.name} is slow; reason: ${reason}`, one.reason !== undefined);
        yield [one.name, ...cells, isSlow ? reason : ''];
      }
      await server.stop();
    }
  },
};

/** Returns the CPU time of one call, in microseconds. */
async function measureCall(meter: CpuMeter, minUs: number, one: CommandCase, size: number): Promise<number> {
  const isLarge = size > SMALL_SIZE;
  const keySets = isLarge ? [LARGE_KEYS] : SMALL_KEYS;
  const calls = isLarge && one.isFullScan ? 1 : CALLS_PER_ROUND;
  const spec = lookupCommand(one.template.map((word) => Buffer.from(word)));
  const resetsEachRound = isLarge || spec === undefined || !isRead(spec);
  const reset = keySets.flatMap(({ K, S, T }) => {
    const recreated = isLarge ? [S] : [K, S];
    return [
      ['del', T, ...recreated],
      ...recreated.flatMap((key) => [...createValue(one.kind, key, SMALL_SIZE)]),
    ];
  });
  const rounds: number[] = [];
  for (let totalUs = 0; rounds.length < ROUNDS.min || (totalUs < minUs && rounds.length < ROUNDS.max);) {
    const batch = times(calls, (i) => {
      const isRenamed = Math.floor(i / keySets.length) % 2 === 1;
      return instantiate(one, rounds.length * calls + i, keySets[i % keySets.length]!, size, isRenamed);
    });
    if (resetsEachRound || rounds.length === 0) await meter.execute(reset);
    const us = await meter.measureRequests(batch);
    totalUs += us;
    rounds.push(us / calls);
  }
  return quantile(rounds.slice(-ROUNDS.counted), QUANTILE);
}
