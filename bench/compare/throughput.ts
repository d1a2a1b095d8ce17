/**
 * Closed-loop throughput measurement for the `modules` and `transactions` suites. Every round runs each case
 * once, so that other activity on the machine affects all cases alike. Results are medians over the rounds.
 */
import { PipelinedClient, summarizeErrors } from '../load/pipelined-client.js';
import { quantile, type Report } from '../report.js';
import type { Row } from '../results.js';
import { type Case, times } from './suite.js';

export type RandomBelow = (limit: number) => number;

export interface ThroughputCase extends Case {
  readonly clients: number;
  /** The name of the case whose throughput this one is divided by. */
  readonly relativeTo?: string | undefined;
  /** The threshold for that ratio. */
  readonly ratioMin?: number;
  /** Returns the commands of one operation. A client sends them together and waits for all replies. */
  operation(random: RandomBelow): readonly Buffer[];
}

export const THROUGHPUT_COLUMNS = ['Workload', 'Operations/s', 'Ratio', 'p50 ms', 'p99 ms', 'Errors'];
const WARM_UP_MS = 500;

export function summarize(latencies: readonly number[], seconds: number) {
  const [p50Ms, p99Ms] = [quantile(latencies, 0.5), quantile(latencies, 0.99)];
  return { perSecond: latencies.length / seconds, p50Ms, p99Ms };
}

export async function* measureThroughput(
  report: Report,
  cases: readonly ThroughputCase[],
  ports: readonly number[],
  { rounds, seconds }: { readonly rounds: number; readonly seconds: number },
): AsyncIterable<Row> {
  const results = new Map(cases.map(({ name }) => [name, [] as Awaited<ReturnType<typeof runTurn>>[]]));
  for (let round = 0; round < rounds; round++)
    for (const one of cases) results.get(one.name)!.push(await runTurn(one, ports, seconds));
  for (const { name, relativeTo = '', ratioMin } of cases) {
    const [turns, reference] = [results.get(name)!, results.get(relativeTo)];
    const median = (get: (turn: (typeof turns)[number], round: number) => number): number =>
      quantile(turns.map(get), 0.5);
    const value = reference && median((turn, round) => turn.perSecond / reference[round]!.perSecond);
    if (value !== undefined && ratioMin !== undefined)
      report.ratioAtLeast(`${name}, relative to ${relativeTo}`, { value, isUpperBound: false }, ratioMin);
    const errors = turns.flatMap((turn) => turn.errors || []).join('; ');
    report.check(`${name}: no errors`, errors === '');
    report.detail(`${name}, by round: ${turns.map((turn) => turn.perSecond.toFixed(0)).join(' ')}`);
    const ratio = value === undefined ? '' : `${value.toFixed(2)}x ${relativeTo}`;
    const latencies = [median((turn) => turn.p50Ms).toFixed(1), median((turn) => turn.p99Ms).toFixed(1)];
    yield [name, median((turn) => turn.perSecond).toFixed(0), ratio, ...latencies, errors || 'none'];
  }
}

async function runTurn(one: ThroughputCase, ports: readonly number[], seconds: number) {
  const clients = await Promise.all(
    times(one.clients, (i) => PipelinedClient.open(ports[i % ports.length]!)),
  );
  const random: RandomBelow = (limit) => Math.floor(Math.random() * limit);
  const startMs = performance.now() + WARM_UP_MS;
  const endMs = startMs + seconds * 1000;
  const latencies: number[] = [];
  const drive = async (client: PipelinedClient): Promise<void> => {
    for (let nowMs = performance.now(); nowMs < endMs;) {
      const replies = await Promise.all(one.operation(random).map((bytes) => client.send(bytes)));
      nowMs = performance.now();
      if (nowMs >= startMs && nowMs < endMs) latencies.push(Math.max(...replies));
    }
    client.close();
  };
  await Promise.all(clients.map(drive));
  return { ...summarize(latencies, seconds), errors: summarizeErrors(clients) };
}
