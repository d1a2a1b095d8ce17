/** Parses the options of the `baselines` benchmark. Each error names the option and the expected values. */
import { parseArgs } from '../arguments.js';
import { parseMix } from '../load/commands.js';
import { VIAS, type Via } from '../servers/system.js';

export const BASELINES = [
  'redis-wait',
  'redis-async',
  'redis-everysec',
  'etcd',
  'protocol-only',
  'talus-async',
  'released',
  '859279b',
  '0.2.0',
  '0.3.0',
  'kvrocks',
] as const;

export interface BaselineOptions {
  readonly baselines: readonly string[];
  readonly conns: readonly number[];
  readonly pipeline: readonly number[];
  readonly value: number;
  readonly mix: readonly string[];
  readonly slots: number;
  readonly nodes: number;
  /** The number of simulated hosts. If undefined, each node counts as a separate host. */
  readonly hosts: number | undefined;
  readonly via: Via;
  readonly leaders: 'one' | 'spread';
  readonly rate: number | undefined;
  readonly seconds: number;
  readonly rounds: number;
  readonly keys: number;
  readonly generator: 'auto' | 'own' | 'redis-benchmark';
}

const REPLICAS = 3;

export function parseBaselineOptions(args: readonly string[]): BaselineOptions {
  const { values } = parseArgs({
    // `--peers` is the earlier name of `--baselines`.
    args: args.map((arg) => arg.replace(/^--peers\b/, '--baselines')),
    options: {
      baselines: { type: 'string', default: 'redis-wait,redis-async,etcd,protocol-only' },
      conns: { type: 'string', default: '1,50,200' },
      pipeline: { type: 'string', default: '1,16' },
      value: { type: 'string', default: '64' },
      mix: { type: 'string', default: 'set' },
      slots: { type: 'string', default: '1' },
      nodes: { type: 'string', default: '3' },
      hosts: { type: 'string' },
      via: { type: 'string', default: 'one' },
      leaders: { type: 'string' },
      rate: { type: 'string' },
      seconds: { type: 'string', default: '10' },
      rounds: { type: 'string', default: '3' },
      keys: { type: 'string', default: '100000' },
      generator: { type: 'string', default: 'auto' },
    },
  });
  const via = oneOf('via', values.via, VIAS);
  const baselines = values.baselines === '' ? [] : values.baselines.split(',');
  const mixes = values.mix.split(',');
  for (const mix of mixes) parseMix(mix);
  const nodes = number('nodes', values.nodes, 1, 64);
  return {
    baselines: baselines.map((name) =>
      oneOf('baselines', name === 'ceiling' ? 'protocol-only' : name, BASELINES),
    ),
    conns: list('conns', values.conns, 10_000),
    pipeline: list('pipeline', values.pipeline, 1000),
    value: number('value', values.value, 1, 1 << 20),
    mix: mixes,
    slots: number('slots', values.slots, 1, 16_384),
    nodes,
    hosts: values.hosts === undefined ? undefined : number('hosts', values.hosts, 1, 64),
    via,
    leaders: parseLeaders(values.leaders, via, nodes),
    rate: values.rate === undefined ? undefined : number('rate', values.rate, 1, 10_000_000),
    seconds: number('seconds', values.seconds, 1, 86_400),
    rounds: number('rounds', values.rounds, 1, 1000),
    keys: number('keys', values.keys, 1, 100_000_000),
    generator: oneOf('generator', values.generator, ['auto', 'own', 'redis-benchmark']),
  };
}

/** With more nodes than replicas, no node has every slot, so no node can lead them all. */
function parseLeaders(text: string | undefined, via: Via, nodes: number): 'one' | 'spread' {
  const canLeadAll = nodes <= REPLICAS;
  if (text === undefined) return canLeadAll && (via === 'one' || via === 'other') ? 'one' : 'spread';
  const leaders = oneOf('leaders', text, ['one', 'spread'] as const);
  if (leaders === 'one' && !canLeadAll)
    throw new Error(`--leaders: with ${nodes} nodes, no node can lead all slots; use spread`);
  return leaders;
}

function list(name: string, text: string, max: number): readonly number[] {
  return text.split(',').map((part) => number(name, part, 1, max));
}

function number(name: string, text: string, min: number, max: number): number {
  const value = Number(text);
  if (Number.isInteger(value) && value >= min && value <= max) return value;
  throw new Error(
    `--${name}: ${JSON.stringify(text)} is not valid, expected an integer from ${min} to ${max}`,
  );
}

function oneOf<T extends string>(name: string, text: string, choice: readonly T[]): T {
  const found = choice.find((one) => one === text);
  if (found !== undefined) return found;
  throw new Error(`--${name}: ${JSON.stringify(text)} is not valid, expected ${choice.join(', ')}`);
}
