/**
 * `npm run bench -- verify`: what the background consistency check costs in throughput at its default pace.
 *
 * One cluster runs each load in pairs of turns, with the check on and off (`CONFIG SET`), in alternating order. The interval between passes
 * is one second, so the check never rests: that is the case of a data set too large to be checked within the default interval. The cost is
 * the median over the pairs.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { nodeConfigSchema } from '../src/node/config/config.js';
import { SEVERAL_SLOTS, TalusCluster } from '../testkit/talus-cluster.js';
import { parseArgs } from './arguments.js';
import { runLoad } from './load/run.js';
import { quantile, Report, type Verdict } from './report.js';

const COST_PERCENT_MAX = 3;
const NODES = [1, 2, 3];
const LOADS = [
  { mix: 'set', pipeline: 1 },
  { mix: 'set', pipeline: 16 },
  { mix: 'get', pipeline: 1 },
] as const;
const FILL_SECONDS_MAX = 600;
/** Long enough for every node to notice a new pace. */
const SWITCH_MS = 300;

interface Options {
  readonly pairs: number;
  readonly seconds: number;
  readonly keys: number;
}

export async function runVerify(args: readonly string[]): Promise<Verdict> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      pairs: { type: 'string', default: '10' },
      seconds: { type: 'string', default: '5' },
      keys: { type: 'string', default: '500000' },
    },
  });
  const options = { pairs: Number(values.pairs), seconds: Number(values.seconds), keys: Number(values.keys) };
  const report = new Report('verify');
  const environment = { TALUS_VERIFY_INTERVAL_SECONDS: '1' };
  const cluster = await TalusCluster.start({ args: SEVERAL_SLOTS, environment });
  try {
    await throughput(cluster, { mix: 'fill', pipeline: 32 }, { ...options, seconds: FILL_SECONDS_MAX });
    for (const load of LOADS) await compare(report, cluster, load, options);
  } finally {
    await cluster.stop();
  }
  return report.finish();
}

async function compare(
  report: Report,
  cluster: TalusCluster,
  load: (typeof LOADS)[number],
  options: Options,
): Promise<void> {
  const name = `${load.mix.toUpperCase()}, 50 x ${load.pipeline}`;
  const { verifyBytesPerSecond } = nodeConfigSchema.parse({});
  const turn = async (isOn: boolean): Promise<number> => {
    await setPace(cluster, isOn ? verifyBytesPerSecond : 0);
    return throughput(cluster, load, options);
  };
  // A warm-up turn, which is not counted.
  await turn(true);
  const costs: number[] = [];
  const hashedBefore = await hashedBytes(cluster);
  for (let pair = 0; pair < options.pairs; pair++) {
    const isOnFirst = pair % 2 === 0;
    const [first, second] = [await turn(isOnFirst), await turn(!isOnFirst)];
    const [on, off] = isOnFirst ? [first, second] : [second, first];
    costs.push(100 * (1 - on / off));
    report.detail(`${name}: ${on.toFixed(0)}/s with the check, ${off.toFixed(0)}/s without`);
  }
  const hashed = (await hashedBytes(cluster)) - hashedBefore;
  const [low, median, high] = [0.25, 0.5, 0.75].map((share) => quantile(costs, share).toFixed(1));
  report.line(
    `${name.padEnd(14)} cost ${median} % (quartiles ${low} and ${high}), ${(hashed / 1024).toFixed(0)} KiB hashed`,
  );
  report.check(`${name}: the check ran`, hashed > 0);
  report.below(`${name}: throughput lost to the check`, quantile(costs, 0.5), COST_PERCENT_MAX, '%');
}

async function throughput(
  { addresses }: TalusCluster,
  load: { readonly mix: string; readonly pipeline: number },
  { seconds, keys }: Options,
): Promise<number> {
  const plan = { ...load, seconds, keys, connections: 50, valueBytes: 100, warmSeconds: 0, wait: false };
  return (await runLoad({ ...plan, protocol: 'resp', targets: addresses.slice(0, 1) })).perSecond;
}

async function setPace(cluster: TalusCluster, bytesPerSecond: number): Promise<void> {
  for (const node of NODES) {
    const client = await cluster.connect(node);
    const outcome = await client.call('CONFIG', 'SET', 'verify-bytes-per-second', `${bytesPerSecond}`);
    client.close();
    if (outcome.kind !== 'ok') throw new Error(`CONFIG SET failed on node ${node}: ${outcome.error}`);
  }
  await sleep(SWITCH_MS);
}

async function hashedBytes(cluster: TalusCluster): Promise<number> {
  const bytes = await Promise.all(NODES.map((node) => cluster.metric(node, 'talus_verify_bytes_total')));
  return bytes.reduce((sum, value) => sum + value);
}
