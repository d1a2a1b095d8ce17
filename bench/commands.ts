/**
 * What each command costs a node beside `redis-server`: warm, on a value of ten elements and on one of a million.
 *
 *   --kind hash,zset   only values of these kinds
 *   --only hget,hset   only these commands
 *   --size 100000      elements of the large value
 *   --write            the tables of what was measured last, as `bench/out/command-costs.md`; `--kind none` measures nothing more
 *
 * A figure is a call in microseconds of the processor, from the request's bytes to the reply's (command-sides.ts). Of several rounds the
 * undisturbed ones count, because others may use the machine.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isRead, lookupCommand } from '../src/commands/core/command-table.js';
import { parseArgs } from './arguments.js';
import { type CommandCase, callOf, casesOf, fill, KINDS, type Kind, type Places } from './command-cases.js';
import { reasonFor } from './command-reasons.js';
import { NodeSide, RedisSide, type Side, type Words } from './command-sides.js';
import { sectionOf } from './figures.js';
import { PeerRedis } from './peer-redis.js';
import { EXIT, quantile, Report, type Verdict } from './report.js';
import { loadResults, outDirectory, type Results, saveResults } from './results.js';

const SMALL = 10;
const KEYS = 100;
/** Calls that each of the small values takes before it is made anew: some take elements away. */
const CALLS_A_KEY = 5;
const ROUNDS_MAX = 25;
/** The last ones. */
const ROUNDS_COUNTED = 10;
/** How long a command is run at least: meanwhile its code is compiled. */
const WARM_US = 150_000;
/** Of the rounds, those that nobody else on the machine interrupted. */
const UNDISTURBED = 0.3;
const TIMES_SLOWER_MAX = 10;

/** Rounds and time that a side needs until its figures are steady. */
interface Patience {
  readonly rounds: number;
  readonly us: number;
}

const NODE: Patience = { rounds: 3, us: WARM_US };
const REDIS: Patience = { rounds: 3, us: 1000 };

const LARGE = (size: number): Places => ({ key: 'large', other: 'other', missing: 'missing', size });
const placesOf = (i: number): Places => {
  return { key: `small:${i}`, other: `other:${i}`, missing: `missing:${i}`, size: SMALL };
};

/** Microseconds a call. */
async function cost(side: Side, patience: Patience, one: CommandCase, size: number): Promise<number> {
  const isLarge = size > SMALL;
  const calls = isLarge && one.isWhole ? 1 : KEYS * CALLS_A_KEY;
  const row = lookupCommand(one.words.map((word) => Buffer.from(word)));
  const changes = row === undefined || !isRead(row);
  const stats: number[] = [];
  let spentUs = 0;
  while (stats.length < patience.rounds || (spentUs < patience.us && stats.length < ROUNDS_MAX)) {
    const first = stats.length * calls;
    const commands = Array.from({ length: calls }, (_, i) =>
      isLarge
        ? callOf(one, first + i, LARGE(size), i % 2 === 1)
        : callOf(one, first + i, placesOf(i % KEYS), Math.floor(i / KEYS) % 2 === 1),
    );
    if (isLarge) await side.do(besideLarge(one.kind));
    else if (changes || stats.length === 0) await side.do(smallValues(one.kind));
    const tookUs = await side.measure(commands);
    spentUs += tookUs;
    stats.push(tookUs / calls);
  }
  return quantile(stats.slice(-ROUNDS_COUNTED), UNDISTURBED);
}

/** What goes with the large value, as it was in the beginning. */
function* besideLarge(kind: Kind): Iterable<Words> {
  yield ['del', 'missing', 'other'];
  yield* fill(kind, 'other', SMALL);
}

function* smallValues(kind: Kind): Iterable<Words> {
  for (let i = 0; i < KEYS; i++) {
    const { key, other, missing } = placesOf(i);
    yield ['del', key, other, missing];
    for (const one of [key, other]) yield* fill(kind, one, SMALL);
  }
}

export async function runCommands(args: readonly string[]): Promise<Verdict> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      kind: { type: 'string', default: KINDS.join() },
      only: { type: 'string', default: '' },
      size: { type: 'string', default: '1000000' },
      write: { type: 'boolean', default: false },
    },
  });
  // Not without the Redis that is running.
  for (const name of ['SIGINT', 'SIGTERM'] as const) process.once(name, () => process.exit(EXIT.missed));
  const only = values.only === '' ? [] : values.only.split(',');
  const report = new Report('commands');
  for (const kind of KINDS.filter((one) => values.kind.split(',').includes(one))) {
    const cases = casesOf(kind).filter(({ words }) => only.length === 0 || only.includes(words[0]!));
    if (cases.length > 0) await runKind(report, kind, cases, Number(values.size));
  }
  if (values.write) writePage();
  return report.finish();
}

async function runKind(
  report: Report,
  kind: Kind,
  cases: readonly CommandCase[],
  size: number,
): Promise<void> {
  const node = new NodeSide();
  const redis = await RedisSide.of(await PeerRedis.start());
  for (const side of [node, redis]) await side.do(fill(kind, 'large', size));
  // What commands have in common is compiled once and not in the first one's time.
  for (const elements of [SMALL, size]) {
    for (const one of cases.filter(({ isWhole }) => !isWhole).slice(0, 4))
      await cost(node, NODE, one, elements);
  }
  const columns = [kind, 'node', 'Redis', 'ratio', `node, ${size}`, 'Redis', 'ratio'];
  const rows: string[][] = [];
  report.line(`| ${columns.join(' | ')} |\n|${'---|'.repeat(columns.length)}`);
  for (const one of cases) {
    const cells = [nameOf(one)];
    for (const elements of [SMALL, size]) {
      const ours = await cost(node, NODE, one, elements);
      const theirs = await cost(redis, REDIS, one, elements);
      cells.push(shown(ours), shown(theirs), (ours / theirs).toFixed(1));
    }
    rows.push(cells);
    report.line(`| ${cells.join(' | ')} |`);
    // Each time, so that a run that is ended leaves what it has.
    saveResults({
      name: `${RESULTS}${kind}`,
      settings: [],
      columns,
      rows: withOthers(kind, rows),
      goals: [],
    });
  }
  await redis.stop();
  for (const [call, reason] of slowOnes(kind, rows))
    report.holds(`${call}: ${reason ?? 'nobody knows why'}`, reason !== undefined);
}

const RESULTS = 'commands-';

/** Rows of calls that were not measured this time stay as they are. */
function withOthers(kind: Kind, rows: Results['rows']): Results['rows'] {
  const byCall = new Map(
    [...(loadResults(`${RESULTS}${kind}`)?.rows ?? []), ...rows].map((row) => [row[0], row]),
  );
  return casesOf(kind)
    .flatMap((one) => [byCall.get(nameOf(one)) ?? []])
    .filter((row) => row.length > 0);
}

function nameOf({ words }: CommandCase): string {
  return `\`${words.join(' ')}\``;
}

/** Calls that take more than ten times as long as Redis, with the reason where there is one. */
function slowOnes(kind: string, rows: Results['rows']): ReadonlyMap<string, string | undefined> {
  const slow = new Map<string, string | undefined>();
  for (const [call = '', , , ratio, , , largeRatio] of rows) {
    if (Math.max(Number(ratio), Number(largeRatio)) < TIMES_SLOWER_MAX) continue;
    slow.set(call, reasonFor(kind, call.slice(1, -1)));
  }
  return slow;
}

function writePage(): void {
  const sections = KINDS.flatMap((kind) => explained(`${RESULTS}${kind}`) ?? []).map(sectionOf);
  writeFileSync(join(outDirectory(), 'command-costs.md'), sections.join('\n'));
}

/** The results with the reasons of today beside them. */
function explained(name: string): Results | undefined {
  const results = loadResults(name);
  if (results === undefined) return undefined;
  const slow = slowOnes(name.slice(RESULTS.length), results.rows);
  const rows = results.rows.map((row) => [...row, slow.get(row[0]!) ?? '']);
  return { ...results, columns: [...results.columns, 'why'], rows };
}

/** Three digits are more than two runs agree on. */
function shown(us: number): string {
  return us < 100 ? us.toFixed(1) : us.toFixed(0);
}
