/**
 * `npm run bench -- modules`: BF.ADD beside SADD, and JSON.SET of one field in a document of 10 MB beside one of 10 KB.
 *
 * Three nodes, 50 connections without pipelining, one key a load. A round gives each load a short turn, and the median of the rounds' ratios
 * counts, so what the machine does meanwhile falls on both sides. Elements are always new: sets and filters grow from round to round.
 */
import { TalusCluster } from '../testkit/talus-cluster.js';
import { parseArgs } from './arguments.js';
import { command, errorsOf, PipelinedClient, type Word } from './pipeline.js';
import { quantile, Report, type Verdict } from './report.js';

const CONNECTIONS = 50;
const TURN_MS = 600;
const ADD_SHARE_MIN = 0.8;
const LARGE_TIMES_MAX = 3;

const LOADS = {
  SADD: (n) => ['sadd', 'set', `member:${n}`],
  'BF.ADD, growing from 100': (n) => ['bf.add', 'growing', `member:${n}`],
  'BF.ADD, reserved for 1 million': (n) => ['bf.add', 'million', `member:${n}`],
  'BF.ADD, reserved for 10 million': (n) => ['bf.add', 'ten-million', `member:${n}`],
  'JSON.SET in 10 KB': (n) => ['json.set', 'small', '$.a.b', n],
  'JSON.SET in 10 MB': (n) => ['json.set', 'large', '$.a.b', n],
} satisfies Record<string, (n: number) => readonly Word[]>;

type Name = keyof typeof LOADS;
const NAMES = Object.keys(LOADS) as Name[];
/** Commands a second. */
type Round = ReadonlyMap<Name, number>;

export async function runModules(args: readonly string[]): Promise<Verdict> {
  const { values } = parseArgs({ args: [...args], options: { rounds: { type: 'string', default: '7' } } });
  const report = new Report('modules');
  const cluster = await TalusCluster.start({ args: ['--leader', 'node-1'] });
  const clients: PipelinedClient[] = [];
  try {
    while (clients.length < CONNECTIONS) clients.push(await PipelinedClient.open(cluster.port));
    await fill(clients[0]!);
    const counts = new Map<Name, number>();
    // The first round warms up.
    await round(report, clients, counts);
    const rounds: Round[] = [];
    do rounds.push(await round(report, clients, counts));
    while (rounds.length < Number(values.rounds));
    judge(report, rounds, counts);
    const errors = errorsOf(clients);
    report.holds(`no command failed${errors && `: ${errors}`}`, errors === '');
  } finally {
    for (const client of clients) client.close();
    await cluster.stop();
  }
  return report.finish();
}

async function fill(client: PipelinedClient): Promise<void> {
  await client.send(command('bf.reserve', 'million', 0.01, 1_000_000));
  await client.send(command('bf.reserve', 'ten-million', 0.01, 10_000_000));
  await client.send(command('json.set', 'small', '$', documentOf(10_000)));
  await client.send(command('json.set', 'large', '$', documentOf(10_000_000)));
}

/** The field that is set lies among the bulk of the document, in the same object. */
function documentOf(bytes: number): string {
  const members = Array.from({ length: bytes / 100 }, (_, n) =>
    `,"m${n}":{"text":"`.padEnd(98, 'x').concat('"}'),
  );
  return `{"a":{"b":0${members.join('')}}}`;
}

/** `counts`: how many commands each load has sent so far. */
async function round(
  report: Report,
  clients: readonly PipelinedClient[],
  counts: Map<Name, number>,
): Promise<Round> {
  const rates = new Map<Name, number>();
  for (const name of NAMES) {
    const before = counts.get(name) ?? 0;
    let count = before;
    const errors = errorsOf(clients);
    const startMs = performance.now();
    const next = () => (performance.now() < startMs + TURN_MS ? command(...LOADS[name](++count)) : undefined);
    await Promise.all(clients.map((client) => client.run(1, next)));
    rates.set(name, ((count - before) * 1000) / (performance.now() - startMs));
    counts.set(name, count);
    if (errorsOf(clients) !== errors) report.line(`commands failed after ${before} of ${name}`);
  }
  return rates;
}

function judge(report: Report, rounds: readonly Round[], counts: ReadonlyMap<Name, number>): void {
  const median = (of: (round: Round) => number): number => quantile(rounds.map(of), 0.5);
  const ratio = (one: Name, other: Name): number => median((rates) => rates.get(one)! / rates.get(other)!);
  for (const name of NAMES) {
    const rate = median((rates) => rates.get(name)!).toFixed(0);
    report.line(`${name.padEnd(32)} ${rate.padStart(7)}/s, ${counts.get(name)} commands`);
    report.detail(`  rounds: ${rounds.map((rates) => rates.get(name)!.toFixed(0)).join(' ')}`);
    if (!name.startsWith('BF.ADD')) continue;
    const share = { value: ratio(name, 'SADD'), isUpperBound: false };
    report.ratioAtLeast(`${name}, beside SADD`, share, ADD_SHARE_MIN, ADD_SHARE_MIN);
  }
  const times = ratio('JSON.SET in 10 KB', 'JSON.SET in 10 MB');
  report.goal('the time of JSON.SET in 10 MB, beside 10 KB', times, LARGE_TIMES_MAX, 'times');
}
