/**
 * `npm run bench -- scale`: checks that the throughput, memory usage and restart time of one node do not
 * depend on the size of its data. A small node and a large one take turns, so that both see the same machine.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { sumOf } from '../../src/util/lists.js';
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
import { exitOnSignals, settleAfterLoad, TalusServer } from './servers.js';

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
  stretch: { type: 'string', default: '2GB' },
  rounds: { type: 'string', default: '3' },
  'value-bytes': { type: 'string', default: `${KILOBYTE_STRINGS.valueBytes}` },
  'pool-bytes': { type: 'string', default: '256MiB' },
  'page-cache-bytes': { type: 'string' },
  'split-bytes': { type: 'string' },
  'load-with': { type: 'string', default: 'mset' },
  seconds: { type: 'string', default: '15' },
  'warm-seconds': { type: 'string', default: '5' },
  'write-seconds': { type: 'string', default: '5' },
  'settle-seconds': { type: 'string', default: '60' },
} as const;

interface Plan {
  readonly rounds: number;
  readonly stretchKeys: number;
  readonly pageCacheBytes: number | undefined;
  readonly seconds: number;
  readonly warmSeconds: number;
  /** The duration of the random writes before each restart. */
  readonly writeSeconds: number;
  readonly settleSeconds: number;
}

interface SizedNode {
  readonly server: TalusServer;
  readonly clients: Clients;
  readonly keys: number;
}

interface Measurement {
  readonly load: Pick<Throughput, 'perSecond'>;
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
  const plan: Plan = {
    rounds: options.count('rounds'),
    stretchKeys: Math.min(dataset.countKeys(options.bytes('stretch')), smallKeys),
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
  const failures = new Failures();
  const nodes: SizedNode[] = [];
  try {
    for (const keys of [largeKeys, smallKeys]) {
      const server = await TalusServer.startSingle({ poolBytes, splitBytes });
      const clients = new Clients([server.address], dataset, failures);
      nodes.unshift({ server, clients, keys });
      await server.takeTurn(() => clients.load({ from: 0, to: keys - plan.stretchKeys }));
    }
    const measurements = await measure(report, plan, nodes);
    const addRow = startTable(report, {
      name: 'scale',
      notes: [
        `One node, \`pool-bytes\` ${formatMib(poolBytes)}. The load rate is that of the last ${plan.stretchKeys} keys. Reads are the median of ${plan.rounds} rounds.`,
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
    for (const [at, { keys }] of nodes.entries())
      addRow([formatMb(keys * dataset.recordBytes), ...formatCells(measurements[at]!)]);
    checkThresholds(report, measurements[0]!, measurements[1]!);
    failures.check(report, 'clients');
  } finally {
    for (const { server } of nodes) await server.stop();
  }
  return report.finish();
}

async function measure(report: Report, plan: Plan, nodes: readonly SizedNode[]): Promise<Measurement[]> {
  /** Returns the rounds of each node. */
  const alternate = async (
    name: string,
    cacheFactor: number,
    work: (node: SizedNode, round: number) => Promise<Throughput>,
  ): Promise<Throughput[][]> => {
    const cacheBytes = plan.pageCacheBytes && cacheFactor * plan.pageCacheBytes;
    const results = new Map(nodes.map((node) => [node, [] as Throughput[]]));
    for (let round = 0; round < plan.rounds; round++)
      for (const node of round % 2 === 0 ? nodes : nodes.toReversed()) {
        const result = await node.server.takeTurn(() =>
          withPageCacheLimit(node.server, cacheBytes, () => work(node, round)),
        );
        report.line(`${name}, ${node.keys} keys, round ${round + 1}: ${result.perSecond.toFixed(0)}/s`);
        results.get(node)!.push(result);
      }
    return [...results.values()];
  };
  const monitors = nodes.map(({ server: { pid } }) => new MemoryMonitor(() => [pid]));
  const keysLeft = (round: number): number => Math.round(plan.stretchKeys * (1 - round / plan.rounds));
  const loads = await alternate('load', 1, ({ clients, keys }, round) =>
    clients.load({ from: keys - keysLeft(round), to: keys - keysLeft(round + 1) }),
  );
  for (const { server } of nodes) await server.takeTurn(() => settleAfterLoad(server, plan.settleSeconds));
  const read = (node: SizedNode): Promise<Throughput> => measureReads(plan, node);
  const reads = await alternate('read', 1, read);
  const betterCachedReads =
    plan.pageCacheBytes === undefined
      ? reads
      : await alternate('better cached read', LARGER_CACHE_FACTOR, read);
  const peaks = monitors.map((monitor) => monitor.take());
  for (const monitor of monitors) monitor.stop();
  const measurements: Measurement[] = [];
  for (const [at, node] of nodes.entries())
    measurements.push({
      // A median could omit the round in which the writers waited for a compaction.
      load: { perSecond: plan.rounds / sumOf(loads[at]!, ({ perSecond }) => 1 / perSecond) },
      read: medianOf(reads[at]!),
      betterCachedRead: medianOf(betterCachedReads[at]!),
      memory: peaks[at]!,
      ...(await node.server.takeTurn(() => inspectAndRestart(plan, node))),
    });
  return measurements;
}

function medianOf(rounds: readonly Throughput[]): Throughput {
  return rounds.toSorted((a, b) => a.perSecond - b.perSecond)[rounds.length >> 1]!;
}

function measureReads({ warmSeconds, seconds }: Plan, { clients, keys }: SizedNode): Promise<Throughput> {
  const reads = { connections: RANDOM_CONNECTIONS, writeShare: 0, chooseKey: uniformKeys(keys) };
  return clients.runRandom(reads, async (take) => {
    await sleep(warmSeconds * 1000);
    take();
    await sleep(seconds * 1000);
    return take();
  });
}

async function inspectAndRestart(
  plan: Plan,
  node: SizedNode,
): Promise<Pick<Measurement, 'disk' | 'slots' | 'restartSeconds'>> {
  const { server, clients, keys } = node;
  const disk = await readDiskUsage(server.directory);
  const restartSeconds = {
    SIGTERM: await measureRestart(plan, node, 'SIGTERM'),
    SIGKILL: await measureRestart(plan, node, 'SIGKILL'),
  };
  await clients.verify(sampleKeys(keys, VERIFIED_KEYS), () => 0);
  return { disk, slots: (await fetchSlots(server.cluster, 'default')).length, restartSeconds };
}

/** Returns the seconds from the start of the new process until reads succeed. */
async function measureRestart(
  plan: Plan,
  { server, clients, keys }: SizedNode,
  signal: NodeJS.Signals,
): Promise<number> {
  // The writes give the node a log to replay. They store the original values, which can then be verified.
  const writes = {
    connections: RANDOM_CONNECTIONS,
    writeShare: 1,
    chooseKey: uniformKeys(keys),
    nextVersion: () => 0,
  };
  await clients.runRandom(writes, () => sleep(plan.writeSeconds * 1000));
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
