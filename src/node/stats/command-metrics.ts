/**
 * Prometheus metrics for client commands: latency histograms, call counts and error counts. CONFIG RESETSTAT
 * does not reset them.
 *
 * The histogram's bucket boundaries are powers of two in microseconds, like those of the underlying counters
 * (util/latency-histogram.ts). The histogram class of prom-client is not used, because it would have to
 * observe each call individually.
 */
import type { Metric, Registry } from 'prom-client';
import { addLabeledMetric } from '../../runtime/metrics.js';
import { bucketUpperBound, LATENCY_BUCKETS } from '../../util/latency-histogram.js';
import { CommandDeltaReader } from './command-deltas.js';
import type { CommandStats } from './command-stats.js';

/** Exponent of the lowest bucket boundary. The boundaries range from 128 microseconds to 16 seconds. */
const FIRST_POWER = 7;
const LAST_POWER = 24;
const BUCKET_BOUNDS = Array.from(
  { length: LAST_POWER - FIRST_POWER + 1 },
  (_, at) => 2 ** (FIRST_POWER + at),
);

interface MetricValue {
  readonly metricName: string;
  readonly labels: Readonly<Record<string, string | number>>;
  readonly value: number;
}

class CommandTimes {
  readonly counts = new Float64Array(LATENCY_BUCKETS);
  micros = 0;
  calls = 0;
  failed = 0;
}

/** Registers the command metrics. `stats` is called when they are first scraped. */
export function commandMetrics(registry: Registry, stats: () => CommandStats): void {
  const times = new Map<string, CommandTimes>();
  const errors = new Map<string, number>();
  let deltas: CommandDeltaReader | undefined;
  const collectDeltas = (): void => {
    deltas ??= new CommandDeltaReader(stats());
    const { commands, errors: newErrors } = deltas.take();
    for (const command of commands) addDelta(times, command);
    for (const { code, count } of newErrors) errors.set(code, (errors.get(code) ?? 0) + count);
  };
  const name = 'talus_command_seconds';
  const histogram = {
    ...{
      name,
      type: 'histogram',
      help: 'Latency from request to reply, by command; excludes blocking commands such as BLPOP',
    },
    get: () => {
      collectDeltas();
      const values = [...times].flatMap(([command, totals]) => histogramValues(name, command, totals));
      return Promise.resolve({ ...histogram, values });
    },
  };
  registry.registerMetric(histogram as unknown as Metric);
  const counter = (
    metric: string,
    help: string,
    label: string,
    read: () => Iterable<readonly [string, number]>,
  ): void =>
    addLabeledMetric(registry, metric, help, [label], () => {
      collectDeltas();
      return [...read()].map(([value, count]) => [{ [label]: value }, count]);
    });
  counter(
    'talus_commands_total',
    'Number of completed commands, by command; includes calls from scripts, and excludes commands rejected before execution',
    'command',
    () => [...times].map(([command, { calls }]) => [command, calls]),
  );
  counter(
    'talus_commands_failed_total',
    'Number of commands that were rejected or failed, by command',
    'command',
    () => [...times].map(([command, { failed }]) => [command, failed]),
  );
  counter(
    'talus_errors_total',
    'Number of error replies sent to clients, by error code',
    'code',
    () => errors,
  );
  counter(
    'talus_uncertain_writes_total',
    'Number of UNCERTAIN replies sent to clients, by reason',
    'reason',
    () => stats().uncertainWrites,
  );
}

function addDelta(
  times: Map<string, CommandTimes>,
  command: ReturnType<CommandDeltaReader['take']>['commands'][number],
): void {
  const totals = times.getOrInsertComputed(command.name, () => new CommandTimes());
  totals.calls += command.calls;
  totals.failed += command.failed;
  totals.micros += command.micros;
  // `latencies` holds pairs of numbers: a bucket index (util/latency-histogram.ts) and its call count.
  for (let at = 0; at < command.latencies.length; at += 2)
    totals.counts[command.latencies[at]!]! += command.latencies[at + 1]!;
}

function histogramValues(
  name: string,
  command: string,
  { counts, micros }: CommandTimes,
): readonly MetricValue[] {
  const values: MetricValue[] = [];
  let cumulative = 0;
  let bucket = 0;
  for (const bound of BUCKET_BOUNDS) {
    for (; bucket < LATENCY_BUCKETS && bucketUpperBound(bucket) < bound; bucket++)
      cumulative += counts[bucket]!;
    values.push({ metricName: `${name}_bucket`, labels: { command, le: bound / 1e6 }, value: cumulative });
  }
  const total = counts.reduce((sum, count) => sum + count, 0);
  return [
    ...values,
    { metricName: `${name}_bucket`, labels: { command, le: '+Inf' }, value: total },
    { metricName: `${name}_sum`, labels: { command }, value: micros / 1e6 },
    { metricName: `${name}_count`, labels: { command }, value: total },
  ];
}
