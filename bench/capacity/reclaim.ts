/**
 * `npm run bench -- reclaim`: checks that one node returns disk space by itself after keys have been deleted,
 * have expired or have been flushed, and that overwrites do not make its disk usage grow without limit.
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { RespClient } from '../../testkit/resp-client.js';
import { OptionValues, parseArgs } from '../arguments.js';
import { BYSTANDER_RATE, type BystanderStats, Bystanders } from '../load/bystanders.js';
import { PipelinedClient } from '../load/pipelined-client.js';
import { formatMb, readDiskUsage } from '../probes/disk-usage.js';
import { formatMib } from '../probes/memory-monitor.js';
import { Report, type Verdict } from '../report.js';
import { type Row, startTable } from '../results.js';
import { Clients, Failures, REPLY_TIMEOUT_MS } from './clients.js';
import { Dataset, KILOBYTE_STRINGS } from './dataset.js';
import { createPermutation, sampleKeys } from './distributions.js';
import { exitOnSignals, settle, TalusServer } from './servers.js';

const SCENARIOS = ['delete', 'expire', 'flush', 'overwrite'] as const;
type Scenario = (typeof SCENARIOS)[number];
type Removal = Exclude<Scenario, 'overwrite'>;

/** `delete` and `expire` keep the keys whose number is a multiple of this. */
const KEEP_EVERY = 10;
const SHRINK_PERCENT_MIN = 75;
const SHRINK_SECONDS_MAX = 300;
const P99_RATIO_MAX = 2;
const PEAK_RATIO_MAX = 2;
const BYSTANDER_CONNECTIONS = 9;
const VERIFIED_KEYS = 1000;

const OPTIONS = {
  only: { type: 'string', default: SCENARIOS.join() },
  size: { type: 'string', default: '3GB' },
  'overwrite-size': { type: 'string', default: '2GB' },
  'value-bytes': { type: 'string', default: `${KILOBYTE_STRINGS.valueBytes}` },
  passes: { type: 'string', default: '10' },
  'pool-bytes': { type: 'string', default: '256MiB' },
  'ttl-seconds': { type: 'string', default: '10' },
  'timeout-seconds': { type: 'string', default: `${SHRINK_SECONDS_MAX}` },
  'warm-seconds': { type: 'string', default: '20' },
  'baseline-seconds': { type: 'string', default: '20' },
  'sample-seconds': { type: 'string', default: '1' },
  'settle-seconds': { type: 'string', default: '60' },
} as const;

function parsePlan(args: readonly string[]) {
  const options = new OptionValues(parseArgs({ args: [...args], options: OPTIONS }).values);
  const dataset = new Dataset({ valueBytes: options.bytes('value-bytes') });
  return {
    dataset,
    scenarios: options.list('only', SCENARIOS),
    keys: dataset.countKeys(options.bytes('size')),
    overwriteKeys: dataset.countKeys(options.bytes('overwrite-size')),
    passes: options.count('passes'),
    poolBytes: options.bytes('pool-bytes'),
    ttlMs: Math.round(options.number('ttl-seconds', 0.001) * 1000),
    timeoutMs: options.number('timeout-seconds') * 1000,
    warmMs: options.number('warm-seconds') * 1000,
    baselineMs: options.number('baseline-seconds', 0.1) * 1000,
    sampleMs: options.number('sample-seconds', 0.01) * 1000,
    settleSeconds: options.number('settle-seconds'),
  };
}

interface Context {
  readonly report: Report;
  readonly plan: Readonly<ReturnType<typeof parsePlan>>;
  readonly server: TalusServer;
  readonly clients: Clients;
}

interface Size {
  /** The whole data directory, including the binlog. */
  readonly total: number;
  readonly binlog: number;
}

interface RemovalResult {
  readonly sizeBefore: Size;
  readonly sizeAfter: Size;
  readonly commandSeconds: number;
  /** Counted from the removal of the last key. Undefined if the directory did not shrink enough. */
  readonly shrinkSeconds: number | undefined;
  readonly bystanders: Readonly<Record<'before' | 'commands' | 'after', BystanderStats>>;
}

export async function runReclaim(args: readonly string[]): Promise<Verdict> {
  const plan = parsePlan(args);
  const report = new Report('reclaim');
  exitOnSignals();
  let addRow: ((row: Row) => void) | undefined;
  for (const scenario of plan.scenarios) {
    const server = await TalusServer.startSingle({ poolBytes: plan.poolBytes });
    try {
      const clients = new Clients([server.address], plan.dataset, new Failures());
      const context = { report, plan, server, clients };
      if (scenario === 'overwrite') await runOverwrite(context);
      else {
        addRow ??= startRemovalTable(context);
        addRow(await runRemoval(context, scenario));
      }
      clients.failures.check(report, scenario);
    } finally {
      await server.stop();
    }
  }
  return report.finish();
}

async function readSize({ directory }: TalusServer): Promise<Size> {
  const total = (await readDiskUsage(directory)).bytes;
  return { total, binlog: (await readDiskUsage(join(directory, 'binlog'))).bytes };
}

/** Samples the size of the data directory until `isDone` returns true, and returns the last sample. */
async function sampleUntil(
  { report, plan, server }: Context,
  isDone: (size: Size) => boolean,
): Promise<Size> {
  for (; ; await sleep(plan.sampleMs)) {
    const size = await readSize(server);
    report.detail(`  ${process.uptime().toFixed(1)} s: ${formatSize(size)} MB`);
    if (isDone(size)) return size;
  }
}

function formatSize({ total, binlog }: Size): string {
  return `${formatMb(total)} (${formatMb(binlog)})`;
}

function startRemovalTable({ report, plan }: Context): (row: Row) => void {
  const data = `${formatMb(plan.keys * plan.dataset.recordBytes)} MB of data`;
  return startTable(report, {
    name: 'reclaim',
    notes: [
      `One node, ${data}, \`pool-bytes\` ${formatMib(plan.poolBytes)}. Bystanders send ${BYSTANDER_RATE} requests/s.`,
    ],
    columns: [
      ...['Scenario', 'Disk before (binlog), MB', 'Disk after (binlog), MB', 'Removal commands, s'],
      ...[`Shrunk by ${SHRINK_PERCENT_MIN}% after, s`, 'Bystander p99 before, ms'],
      ...['p99 during the commands, ms', 'p99 while reclaiming, ms'],
    ],
    keepRows: true,
  });
}

async function runRemoval(context: Context, scenario: Removal): Promise<Row> {
  const { report, plan, server, clients } = context;
  await clients.load({ from: 0, to: plan.keys });
  await settle(server, plan.settleSeconds);
  const { sizeBefore, sizeAfter, commandSeconds, shrinkSeconds, bystanders } = await measureRemoval(
    context,
    scenario,
  );
  const isKept = (key: number): boolean => scenario !== 'flush' && key % KEEP_EVERY === 0;
  await clients.verify(sampleKeys(plan.keys, VERIFIED_KEYS), (key) => (isKept(key) ? 0 : undefined));
  const subject = `${scenario}, time to shrink by ${SHRINK_PERCENT_MIN}%`;
  const sizes = `${formatMb(sizeBefore.total)} MB before, ${formatMb(sizeAfter.total)} MB after`;
  if (shrinkSeconds !== undefined) report.below(subject, shrinkSeconds, SHRINK_SECONDS_MAX, 's');
  else report.check(`${subject}: more than ${plan.timeoutMs / 1000} s; ${sizes}`, false);
  const { before, commands, after } = bystanders;
  report.ratioAtMost(
    `${scenario}, bystander p99 while reclaiming`,
    after.p99Ms / before.p99Ms,
    P99_RATIO_MAX,
  );
  report.check(`${scenario}, bystander errors: ${after.errors || 'none'}`, after.errors === '');
  return [
    ...[scenario, formatSize(sizeBefore), formatSize(sizeAfter), commandSeconds.toFixed(1)],
    shrinkSeconds?.toFixed(0) ?? `> ${plan.timeoutMs / 1000}`,
    ...[before, commands, after].map(({ count, p99Ms }) => (count === 0 ? '-' : p99Ms.toFixed(1))),
  ];
}

async function measureRemoval(context: Context, scenario: Removal): Promise<RemovalResult> {
  const { report, plan, server } = context;
  const open = (): Promise<PipelinedClient> => PipelinedClient.open(server.address.port);
  const bystanders = new Bystanders(await Promise.all(Array.from({ length: BYSTANDER_CONNECTIONS }, open)));
  try {
    await sleep(plan.warmMs);
    bystanders.take();
    // Sampling takes CPU time from the server, so it also runs while the baseline is measured.
    const baselineEndMs = performance.now() + plan.baselineMs;
    const sizeBefore = await sampleUntil(context, () => performance.now() >= baselineEndMs);
    const before = bystanders.take();
    const startMs = performance.now();
    await removeKeys(context, scenario);
    const commands = bystanders.take();
    const sentMs = performance.now();
    report.detail(`  ${scenario}: all commands have been acknowledged`);
    const removedMs = sentMs + (scenario === 'expire' ? plan.ttlMs : 0);
    let shrinkSeconds: number | undefined;
    const sizeAfter = await sampleUntil(context, ({ total }) => {
      const elapsedMs = performance.now() - removedMs;
      if (total <= sizeBefore.total * (1 - SHRINK_PERCENT_MIN / 100))
        shrinkSeconds ??= Math.max(0, elapsedMs / 1000);
      // Even if the space is returned at once, the p99 needs as many samples as the baseline has.
      return elapsedMs >= (shrinkSeconds === undefined ? plan.timeoutMs : plan.baselineMs);
    });
    const commandSeconds = (sentMs - startMs) / 1000;
    return {
      sizeBefore,
      sizeAfter,
      commandSeconds,
      shrinkSeconds,
      bystanders: { before, commands, after: bystanders.take() },
    };
  } finally {
    await bystanders.stop();
  }
}

async function removeKeys({ plan, server, clients }: Context, scenario: Removal): Promise<void> {
  const { dataset, keys, ttlMs } = plan;
  if (scenario === 'flush') {
    const client = await RespClient.connect(server.address, REPLY_TIMEOUT_MS);
    await client.query('FLUSHALL').finally(() => client.close());
    return;
  }
  await clients.sendBulk({
    from: 0,
    to: keys - Math.ceil(keys / KEEP_EVERY),
    keyAt: (index) => index + 1 + Math.floor(index / (KEEP_EVERY - 1)),
    createRequest: (count) =>
      scenario === 'delete' ? dataset.createDelete(count) : dataset.createExpire(count, ttlMs),
  });
}

async function runOverwrite(context: Context): Promise<void> {
  const { report, plan, server, clients } = context;
  const { overwriteKeys: keys, passes } = plan;
  const peak = await measureOverwrites(context);
  const { code, stderr } = await server.cluster.talus('compact');
  await settle(server, plan.settleSeconds);
  const compacted = code === 0 ? await readSize(server) : undefined;
  await clients.verify(sampleKeys(keys, VERIFIED_KEYS), () => passes);
  const subject = 'overwrite, peak size relative to the compacted size';
  if (compacted === undefined)
    report.skipped(`${subject}: \`talus compact\` failed: ${stderr.trim().split('\n')[0]}`);
  else report.ratioAtMost(subject, peak.total / compacted.total, PEAK_RATIO_MAX);
  const data = `${formatMb(keys * plan.dataset.recordBytes)} MB of data`;
  const addRow = startTable(report, {
    name: 'reclaim-overwrite',
    notes: [`One node, ${data}, overwritten ${passes} times, \`pool-bytes\` ${formatMib(plan.poolBytes)}.`],
    columns: ['Files', 'Peak MB', 'Compacted MB', 'Ratio'],
  });
  const addSizes = (name: string, peakBytes: number, bytes: number | undefined): void =>
    addRow([
      name,
      formatMb(peakBytes),
      ...(bytes === undefined ? ['-', '-'] : [formatMb(bytes), (peakBytes / bytes).toFixed(2)]),
    ]);
  addSizes('Whole data directory', peak.total, compacted?.total);
  addSizes('Without the binlog', peak.withoutBinlog, compacted && compacted.total - compacted.binlog);
}

/** Loads the keys, overwrites them once per pass, and returns the peak sizes. */
async function measureOverwrites(context: Context): Promise<{ total: number; withoutBinlog: number }> {
  const { report, plan, server, clients } = context;
  const keys = plan.overwriteKeys;
  let isDone = false;
  const overwrite = async (): Promise<void> => {
    for (let version = 0; version <= plan.passes; version++) {
      // If every pass used the same order, whole files would become garbage, which is too easy to reclaim.
      const { perSecond } = await clients.load({
        from: 0,
        to: keys,
        keyAt: createPermutation(keys, version),
        version,
      });
      const size = formatSize(await readSize(server));
      report.line(`overwrite, pass ${version}: ${perSecond.toFixed(0)} keys/s, disk (binlog) ${size} MB`);
    }
    await settle(server, plan.settleSeconds);
    isDone = true;
  };
  const peak = { total: 0, withoutBinlog: 0 };
  const sampling = sampleUntil(context, ({ total, binlog }) => {
    peak.total = Math.max(peak.total, total);
    peak.withoutBinlog = Math.max(peak.withoutBinlog, total - binlog);
    return isDone;
  });
  await Promise.all([overwrite(), sampling]);
  return peak;
}
