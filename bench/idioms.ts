/**
 * `npm run bench -- idioms`: what one program waits for when it does an everyday thing, on a new cluster of three nodes and on `redis-server`
 * with its log synced at every write.
 *
 * One client at a time, so the figures are times of answers and not of load. The two servers take turns in each round, and the medians of all
 * calls are compared.
 */

import { RespClient } from '../src/import-export/client/resp-client.js';
import { parseAddress } from '../src/import-export/client/server-address.js';
import type { Reply } from '../src/resp/reply.js';
import { busiestOf, settledLeaders } from '../testkit/leaders.js';
import { TalusCluster } from '../testkit/talus-cluster.js';
import { parseArgs } from './arguments.js';
import { IDIOMS, type Idiom, usersFill } from './idiom-loads.js';
import { PeerRedis } from './peer-redis.js';
import { quantile, Report, type Verdict } from './report.js';
import { saveResults } from './results.js';

/** An idiom is repeated for so long in each turn, and once at least: short turns, so that what else the machine does meets both servers. */
const TURN_MS = 20;
/** After so long an idiom has no further round, if it has had three. */
const IDIOM_MS_MAX = 3000;
const ROUNDS_MIN = 3;
/** By the number of slots: one, or several. */
const GOALS = { one: { largest: 10, median: 6 }, several: { largest: 25, median: undefined } } as const;

interface Row {
  readonly name: string;
  readonly redisMs: number;
  readonly talusMs: number;
  readonly ratio: number;
}

export async function runIdioms(args: readonly string[]): Promise<Verdict> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      slots: { type: 'string', default: '1' },
      rounds: { type: 'string', default: '15' },
      only: { type: 'string', default: '' },
    },
  });
  const [slots, rounds] = [Number(values.slots), Number(values.rounds)];
  const words = values.only.toLowerCase().split(',');
  const idioms = IDIOMS.filter(({ name }) => words.some((word) => name.toLowerCase().includes(word)));
  const report = new Report('idioms');
  const cluster = await TalusCluster.start({ args: ['--slots', `${slots}`] });
  const redis = await PeerRedis.start();
  const rows: Row[] = [];
  try {
    const leaders = await settledLeaders(cluster.addresses[0]!, slots);
    const talus = await Side.open(cluster.respPort(busiestOf(leaders, cluster.clusterAddresses)));
    const beside = await Side.open(redis.port);
    for (const idiom of idioms) {
      const row = await measure(idiom, rounds, talus, beside);
      rows.push(row);
      report.line(cellsOf(row).join(' | '));
    }
  } finally {
    await cluster.stop();
    await redis.stop();
  }
  judge(report, rows, slots);
  saveResults({
    name: slots === 1 ? 'idioms' : `idioms-${slots}`,
    settings: [
      `3 nodes, ${slots === 1 ? '1 slot' : `${slots} slots`}, one client at the node that leads most; redis-server with appendfsync always; medians of up to ${rounds} rounds`,
    ],
    columns: ['idiom', 'Redis ms', 'Talus ms', 'ratio'],
    rows: rows.map(cellsOf),
    goals: report.goals,
  });
  return report.finish();
}

async function measure(idiom: Idiom, rounds: number, talus: Side, redis: Side): Promise<Row> {
  for (const side of [redis, talus]) await side.prepare(idiom);
  const [ours, theirs]: [number[], number[]] = [[], []];
  const endMs = performance.now() + IDIOM_MS_MAX;
  for (let round = 0; round < rounds; round++) {
    if (round >= ROUNDS_MIN && performance.now() > endMs) break;
    theirs.push(...(await redis.turn(idiom)));
    ours.push(...(await talus.turn(idiom)));
  }
  const [redisMs, talusMs] = [quantile(theirs, 0.5), quantile(ours, 0.5)];
  return { name: idiom.name, redisMs, talusMs, ratio: talusMs / redisMs };
}

function judge(report: Report, rows: readonly Row[], slots: number): void {
  const goals = slots === 1 ? GOALS.one : GOALS.several;
  const ratios = rows.map(({ ratio }) => ratio);
  const largest = Math.max(...ratios);
  const { name } = rows.find(({ ratio }) => ratio === largest)!;
  report.goal(`the largest ratio (${name})`, largest, goals.largest, 'times');
  const median = quantile(ratios, 0.5);
  if (goals.median === undefined) report.line(`the median ratio: ${median.toFixed(1)} times`);
  else report.goal('the median ratio', median, goals.median, 'times');
}

function cellsOf({ name, redisMs, talusMs, ratio }: Row): readonly string[] {
  return [name, redisMs.toFixed(3), talusMs.toFixed(3), ratio.toFixed(1)];
}

/** One of the two servers, with a program's connection and that of another program. */
class Side {
  private calls = 0;

  static async open(port: number): Promise<Side> {
    const address = parseAddress(`127.0.0.1:${port}`);
    const [client, other] = [await RespClient.open(address), await RespClient.open(address)];
    rejectErrors(await client.sendAll(usersFill()));
    return new Side(client, other);
  }

  private constructor(
    private readonly client: RespClient,
    private readonly other: RespClient,
  ) {}

  /** What a process runs for the first time it compiles: that is not measured. */
  async prepare(idiom: Idiom): Promise<void> {
    rejectErrors(await this.client.sendAll(idiom.fill ?? []));
    await this.turn(idiom);
  }

  /** How long each call took. */
  async turn(idiom: Idiom): Promise<readonly number[]> {
    const took: number[] = [];
    const endMs = performance.now() + TURN_MS;
    do {
      const startMs = performance.now();
      const replies = await idiom.run(this.client, this.calls++, this.other);
      took.push(performance.now() - startMs);
      if (Array.isArray(replies)) rejectErrors(replies);
    } while (performance.now() < endMs);
    return took;
  }
}

/** What was refused took no time that could be compared. */
function rejectErrors(replies: readonly (Reply | undefined)[]): void {
  for (const reply of replies) if (reply?.kind === 'error') throw new Error(reply.text);
}
