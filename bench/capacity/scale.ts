/**
 * `npm run bench -- scale`: checks that the throughput, memory usage and restart time of one node do not
 * depend on the size of its data. The node is measured at a small size, and again at a large one.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { invalidOption, OptionValues, parseArgs } from '../arguments.js';
import { type DiskUsage, formatMb, readDiskUsage } from '../probes/disk-usage.js';
import { formatMib, MemoryMonitor, type MemoryUsage } from '../probes/memory-monitor.js';
import { withPageCacheLimit } from '../probes/page-cache.js';
import { Report, type Verdict } from '../report.js';
import { startTable } from '../results.js';
import { fetchSlots } from '../servers/cluster-queries.js';
import { Clients, Failures, RANDOM_CONNECTIONS, type Throughput } from './clients.js';
import { Dataset, KILOBYTE_STRINGS, LOAD_COMMANDS } from './dataset.js';
import { sampleKeys, uniformKeys } from './distributions.js';
import { exitOnSignals, settle, TalusServer } from './servers.js';

const THROUGHPUT_RATIO_MIN = 0.7;
/** Memory usage counts as unchanged up to this ratio. */
const MEMORY_RATIO_MAX = 1.1;
const RESTART_SECONDS_MAX = 10;
/** A large table has several slots, and a restart is complete only when all of them serve reads. */
const RESTART_KEYS = 32;
/** A larger page cache helps the small size more, so reads are measured with two limits. */
const LARGER_CACHE_FACTOR = 4;
const VERIFIED_KEYS = 1000;

const OPTIONS = {
  small: { type: 'string', default: '3GB' },
  large: { type: 'string', default: '30GB' },
  stretch: { type: 'string', default: '1GB' },
  'value-bytes': { type: 'string', default: `${KILOBYTE_STRINGS.valueBytes}` },
  'pool-bytes': { type: 'string', default: '256MiB' },
  'page-cache-bytes': { type: 'string' },
  'split-bytes': { type: 'string' },
  'load-with': { type: 'string', default: 'mset' },
  seconds: { type: 'string', default: '30' },
  'warm-seconds': { type: 'string', default: '5' },
  'write-seconds': { type: 'string', default: '5' },
  'settle-seconds': { type: 'string', default: '60' },
} as const;

interface Context {
  readonly server: TalusServer;
  readonly clients: Clients;
  readonly stretchKeys: number;
  readonly pageCacheBytes: number | undefined;
  readonly seconds: number;
  readonly warmSeconds: number;
  /** The duration of the random writes before each restart. */
  readonly writeSeconds: number;
  readonly settleSeconds: number;
}

interface Measurement {
  readonly load: Throughput;
  readonly read: Throughput;
  readonly betterCachedRead: Throughput;
  readonly memory: MemoryUsage;
  readonly disk: DiskUsage;
  readonly slots: number;
  readonly restartSeconds: Readonly<Record<'SIGTERM' | 'SIGKILL', number>>;
}

export async function runScale(args: readonly string[]): Promise<Verdict> {
  const { values } = parseArgs({ args: [...args], options: OPTIONS });
  const options = new OptionValues(values);
  const shape = { valueBytes: options.bytes('value-bytes') };
  const dataset = new Dataset(shape, options.choice('load-with', LOAD_COMMANDS));
  const [smallKeys, largeKeys] = [
    dataset.countKeys(options.bytes('small')),
    dataset.countKeys(options.bytes('large')),
  ];
  if (largeKeys <= smallKeys) throw invalidOption('large', values.large, 'a larger size than --small');
  const plan = {
    stretchKeys: Math.min(dataset.countKeys(options.bytes('stretch')), smallKeys, largeKeys - smallKeys),
    pageCacheBytes: options.optionalBytes('page-cache-bytes'),
    seconds: options.number('seconds', 0.1),
    warmSeconds: options.number('warm-seconds'),
    writeSeconds: options.number('write-seconds'),
    settleSeconds: options.number('settle-seconds'),
  };
  const poolBytes = options.bytes('pool-bytes');
  const splitBytes = options.optionalBytes('split-bytes');
  const report = new Report('scale');
  exitOnSignals();
  const server = await TalusServer.startSingle({ poolBytes, splitBytes });
  try {
    const clients = new Clients([server.address], dataset, new Failures());
    const addRow = startTable(report, {
      name: 'scale',
      notes: [
        `One node, \`pool-bytes\` ${formatMib(poolBytes)}. The load rate is that of the last ${plan.stretchKeys} keys.`,
      ],
      columns: [
        ...[
          'Data MB',
          'Loaded keys/s',
          'GETs/s',
          'GET p99 ms',
          `GETs/s with ${LARGER_CACHE_FACTOR} times the page cache`,
          'Anonymous RSS MB',
          'RSS MB',
          'Disk MB',
        ],
        ...['Files', 'Slots', 'Restart after SIGTERM, s', 'After SIGKILL, s'],
      ],
    });
    const grow = async (from: number, to: number): Promise<Measurement> => {
      const measurement = await growAndMeasure({ server, clients, ...plan }, from, to);
      addRow([formatMb(to * dataset.recordBytes), ...formatCells(measurement)]);
      return measurement;
    };
    checkThresholds(report, await grow(0, smallKeys), await grow(smallKeys, largeKeys));
    clients.failures.check(report, 'clients');
  } finally {
    await server.stop();
  }
  return report.finish();
}

async function growAndMeasure(context: Context, from: number, to: number): Promise<Measurement> {
  const { server, clients } = context;
  await clients.load({ from, to: to - context.stretchKeys });
  const monitor = new MemoryMonitor(() => [server.pid]);
  const limited = <Result>(work: () => Promise<Result>): Promise<Result> =>
    withPageCacheLimit(server, context.pageCacheBytes, work);
  const load = await limited(() => clients.load({ from: to - context.stretchKeys, to }));
  await settle(server, context.settleSeconds);
  const reads = { connections: RANDOM_CONNECTIONS, writeShare: 0, chooseKey: uniformKeys(to) };
  const measureReads = (factor: number): Promise<Throughput> =>
    withPageCacheLimit(server, context.pageCacheBytes && factor * context.pageCacheBytes, () =>
      clients.runRandom(reads, async (take) => {
        await sleep(context.warmSeconds * 1000);
        take();
        await sleep(context.seconds * 1000);
        return take();
      }),
    );
  const read = await measureReads(1);
  const betterCachedRead =
    context.pageCacheBytes === undefined ? read : await measureReads(LARGER_CACHE_FACTOR);
  const memory = monitor.take();
  monitor.stop();
  const disk = await readDiskUsage(server.directory);
  const slots = (await fetchSlots(server.cluster, 'default')).length;
  const restartSeconds = {
    SIGTERM: await measureRestart(context, to, 'SIGTERM'),
    SIGKILL: await measureRestart(context, to, 'SIGKILL'),
  };
  await clients.verify(sampleKeys(to, VERIFIED_KEYS), () => 0);
  return { load, read, betterCachedRead, memory, disk, slots, restartSeconds };
}

/** Returns the seconds from the start of the new process until reads succeed. */
async function measureRestart(context: Context, keys: number, signal: NodeJS.Signals): Promise<number> {
  const { server, clients } = context;
  // The writes give the node a log to replay. They store the original values, which can then be verified.
  const writes = {
    connections: RANDOM_CONNECTIONS,
    writeShare: 1,
    chooseKey: uniformKeys(keys),
    nextVersion: () => 0,
  };
  await clients.runRandom(writes, () => sleep(context.writeSeconds * 1000));
  await server.cluster.kill('node-1', signal);
  const commands = sampleKeys(keys, RESTART_KEYS).map((key) => clients.dataset.readCommand(key));
  const startMs = performance.now();
  await server.startAndRun(commands);
  return (performance.now() - startMs) / 1000;
}

function formatCells({
  load,
  read,
  betterCachedRead,
  memory,
  disk,
  slots,
  restartSeconds,
}: Measurement): (string | number)[] {
  return [
    ...[
      load.perSecond.toFixed(0),
      read.perSecond.toFixed(0),
      read.p99Ms.toFixed(1),
      betterCachedRead.perSecond.toFixed(0),
    ],
    ...[memory.anonymousBytes, memory.totalBytes, disk.bytes].map(formatMb),
    ...[disk.files, slots, restartSeconds.SIGTERM.toFixed(1), restartSeconds.SIGKILL.toFixed(1)],
  ];
}

function checkThresholds(report: Report, small: Measurement, large: Measurement): void {
  for (const phase of ['load', 'read'] as const) {
    const ratio = { value: large[phase].perSecond / small[phase].perSecond, isUpperBound: false };
    report.ratioAtLeast(`${phase} throughput relative to the small size`, ratio, THROUGHPUT_RATIO_MIN);
  }
  const memoryRatio = large.memory.anonymousBytes / small.memory.anonymousBytes;
  report.ratioAtMost('anonymous memory relative to the small size', memoryRatio, MEMORY_RATIO_MAX);
  for (const [signal, seconds] of Object.entries(large.restartSeconds))
    report.below(`restart after ${signal} at the large size`, seconds, RESTART_SECONDS_MAX, 's');
}
