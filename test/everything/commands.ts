/**
 * Supplies the workload's commands. Most come from the generators of the conformance tests, and are adapted here so
 * that their results depend neither on chance nor on the exact time.
 */
import { resolveCommand } from '../../src/commands/core/command-table.js';
import type { Random } from '../../src/runtime/random.js';
import { randomNewer } from '../conformance/random-newer.js';
import { pick } from '../sim/scenario.js';
import type { Keyspace } from './keyspace.js';
import { keysOf, type Line, toArgv } from './operations.js';
import { type DataType, oneIn, type Plan, TYPE_KEYS, times } from './plan.js';
import { CLOCK_SLACK_SECONDS, textOf } from './replies.js';

const GENERATED = 2500;
const DRAWS_MAX = 6;
/** `rounds.ts` and `audit.ts` generate these commands themselves. */
const GENERATED_ELSEWHERE = /^(eval|scan|flush)/;
const TAKES_RELATIVE_TIME = /^(h?p?expire|p?setex)$/;
/** With a count above the size of the collection, these return all of it. */
const TAKES_SAMPLE = /^(spop|[hsz]rand(member|field)|[hsz]scan)$/;

const MORE_COMMANDS = [
  ...['cas a 1 2', 'cad b 1', 'pksetexat c 32503680000 1', 'randomkey', 'pfdebug encoding p:0'],
  ...['hscanx h:0 a count 500', 'pkhscanrange h:1 a z', 'pkhrscanrange h:0 z a', 'xsetid x 40-0'],
  ...['object encoding h:0', 'object refcount s:0', 'memory usage z:0'],
].map((line) => line.split(' '));

export class CommandSource {
  /** The keys of the plan's data types. */
  readonly keys: readonly string[];
  private readonly byKey = new Map<string, Line[]>();
  private readonly keyless: Line[] = [];

  constructor(
    private readonly plan: Plan,
    private readonly random: Random,
  ) {
    const generated = [...randomNewer(plan.seed, GENERATED)].map((argv) =>
      argv.map((arg) => arg.toString('latin1')),
    );
    for (const line of [...generated, ...MORE_COMMANDS].filter(isUsable)) {
      const keys = keysOf(line);
      if (keys.length === 0) this.keyless.push(line);
      for (const key of keys) (this.byKey.get(key) ?? this.byKey.set(key, []).get(key)!).push(line);
    }
    this.keys = [...this.byKey.keys()].filter((key) => plan.types.includes(typeOf(key)!));
  }

  /** Returns a command on the key. It prefers commands that change the keyspace, and then those that succeed. */
  draw(key: string, keyspace: Keyspace): Line {
    const { random } = this;
    if (oneIn(random, 25)) return pick(random, this.keyless);
    if (oneIn(random, 30) && keyspace.records.has(key)) return this.restore(key, keyspace);
    const filling = this.plan.features.has('paged values') && oneIn(random, 8) && fill(random, key);
    if (filling) return filling;
    const mustChange = !oneIn(random, 3);
    for (let draws = 1; ; draws++) {
      const line = this.adapt(pick(random, this.byKey.get(key)!));
      const { reply, after } = keyspace.run(line);
      const isUseful = mustChange ? after.differences(keyspace).length > 0 : reply.kind !== 'error';
      if (isUseful || draws === DRAWS_MAX) return line;
    }
  }

  /** Returns a blocking command that waits for the key, and perhaps for another one. */
  drawBlocking(key: string, timeoutMs: number, mayWaitForTwo: boolean): Line | undefined {
    const { random } = this;
    const [other, seconds] = [this.sibling(key), `${timeoutMs / 1000}`];
    const keys = mayWaitForTwo ? [other, key] : [key];
    const choices: Partial<Record<DataType, Line[]>> = {
      list: [
        [pick(random, ['blpop', 'brpop']), ...keys, seconds],
        ['blmove', key, other, 'left', 'right', seconds],
        ['brpoplpush', key, other, seconds],
        ['blmpop', seconds, `${keys.length}`, ...keys, 'left', 'count', '500'],
      ],
      'sorted set': [
        [pick(random, ['bzpopmin', 'bzpopmax']), ...keys, seconds],
        ['bzmpop', seconds, `${keys.length}`, ...keys, 'min', 'count', '500'],
      ],
      stream: [
        ['xread', 'block', `${timeoutMs}`, 'streams', key, '30'],
        ['xreadgroup', 'group', 'g', 'one', 'block', `${timeoutMs}`, 'streams', key, '>'],
      ],
    };
    return pick(random, choices[typeOf(key)!] ?? []);
  }

  private sibling(key: string): string {
    return key.replace(/\d$/, `${this.random.below(2)}`);
  }

  private restore(key: string, keyspace: Keyspace): Line {
    const payload = textOf(keyspace.run(['dump', key]).reply);
    return [pick(this.random, ['restore', 'restore-asking']), this.sibling(key), '0', payload, 'replace'];
  }

  /** Makes relative expiry times far away and far apart, and samples complete. */
  private adapt(line: Line): Line {
    const name = line[0]!;
    return line.map((arg, at) => {
      const option = line[at - 1];
      if (!/^[1-9]\d{0,11}$/.test(arg)) return arg;
      if (option === 'idmp-duration' || (TAKES_SAMPLE.test(name) && arg === '100')) return '10000';
      const isTime = (at === 2 && TAKES_RELATIVE_TIME.test(name)) || option === 'ex' || option === 'px';
      if (!isTime) return arg;
      const seconds = 3 * CLOCK_SLACK_SECONDS * (1 + this.random.below(1_000_000));
      return `${option === 'px' || /^h?p/.test(name) ? seconds * 1000 : seconds}`;
    });
  }
}

function typeOf(key: string): DataType | undefined {
  return (Object.keys(TYPE_KEYS) as DataType[]).find((type) => TYPE_KEYS[type].test(key));
}

function isUsable(line: Line): boolean {
  const usesClock = (line[0] === 'xadd' && line.includes('*')) || line.includes('1700000009000');
  const isHuge = line.includes('1500000');
  const isValid = resolveCommand(toArgv(line)).kind !== 'rejected';
  return isValid && !usesClock && !isHuge && !GENERATED_ELSEWHERE.test(line[0]!);
}

/** Returns a command that makes the value too large to be stored inline. Filters and sketches are large anyway. */
function fill(random: Random, key: string): Line | undefined {
  const [count, padding] = pick(random, [
    [140, 0],
    [30, 300],
  ]);
  const first = random.below(100);
  const names = times(count!, (at) => `m${first + at}`.padEnd(padding!, '.'));
  const lines: Partial<Record<DataType, Line>> = {
    string: ['setrange', key, `${pick(random, [600, 70_000])}`, 'end'],
    hash: ['hset', key, ...names.flatMap((name, at) => [name, `${at}`])],
    set: ['sadd', key, ...names],
    'sorted set': ['zadd', key, ...names.flatMap((name, at) => [key === 'y' ? '7' : `${at % 9}`, name])],
    list: ['rpush', key, ...names],
    stream: ['xadd', key, `${first}-*`, 'text', names.join().padEnd(5000)],
    hyperloglog: ['pfadd', key, ...names],
    json: ['json.set', key, '$', JSON.stringify({ a: 1, list: names, long: 'x'.repeat(5000) })],
  };
  return lines[typeOf(key)!];
}
