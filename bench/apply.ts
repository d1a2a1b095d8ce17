/**
 * What commands on collections cost a node while it applies them, beside the same commands on `redis-server`.
 *
 *   --only sadd,zadd   cases whose names hold one of these words
 *   --profile          no Redis: for `node --cpu-prof dist/bench/main.js apply --profile --only ...`
 *
 * Entries of many commands are applied to a slot's state in this process: no network, no log, an engine in memory that nobody writes to.
 * Redis gets the same commands in one pipeline and says itself how long it ran them (`INFO commandstats`), so that neither side pays for
 * sockets. A case's key holds so many elements before; its cost is told by the element, and as a multiple of a SET's.
 */
import { execFileSync } from 'node:child_process';
import type { Reply } from '../src/resp/reply.js';
import { stateMachine } from '../src/scripting/state-machine.js';
import { EntryExecution } from '../src/slot/apply/entry-execution.js';
import { encodeEntry } from '../src/slot/model/log-entry.js';
import { SlotState } from '../src/slot/state/slot-state.js';
import { MemoryEngine } from '../src/storage/engine/memory-engine.js';
import { parseArgs } from './arguments.js';
import { PeerRedis } from './peer-redis.js';
import { command, type PipelinedClient, type Word } from './pipeline.js';
import { Report, type Verdict } from './report.js';

type Words = readonly Word[];

interface Case {
  readonly name: string;
  /** Makes the collection; `size` elements. */
  readonly fill: keyof typeof FILLS | undefined;
  readonly size: number;
  readonly commands: number;
  readonly elements: number;
  readonly make: (at: number) => Words;
}

/** Commands of one entry: about what a pipeline of a busy client comes to. */
const COMMANDS_AN_ENTRY = 100;
const FILL_AN_ENTRY = 1000;
const KEY = 'k';

/** Numbers that look random and come again. */
const scattered = (at: number): number => Math.imul(at + 1, 0x9e3779b1) >>> 0;
const many = (count: number, at: number, make: (n: number) => Words): Word[] =>
  Array.from({ length: count }, (_, i) => make(at * count + i)).flat();
const member = (n: number): string => `member:${scattered(n)}`;

const FILLS = {
  sadd: (n: number): Words => [`old:${n}`],
  hset: (n: number): Words => [`old:${n}`, `value:${n}`],
  zadd: (n: number): Words => [scattered(n), `old:${n}`],
  rpush: (n: number): Words => [`old:${n}`],
  'bf.madd': (n: number): Words => [`old:${n}`],
} as const;
/** Debian's Redis has no filters. */
const NEWER: ReadonlySet<Case['fill']> = new Set(['bf.madd']);

function* cases(): Iterable<Case> {
  const one = { commands: 20_000, elements: 1 };
  yield { name: 'SET', fill: undefined, size: 0, ...one, make: (at) => ['set', member(at), 'value'] };
  for (const size of [0, 1000, 1_000_000]) {
    const of = (
      name: string,
      fill: NonNullable<Case['fill']>,
      commands: number,
      elements: number,
      make: Case['make'],
    ): Case => ({ name: `${name} into ${size}`, fill, size, commands, elements, make });
    yield of('HSET of 50', 'hset', 400, 50, (at) => ['hset', KEY, ...many(50, at, (n) => [member(n), n])]);
    yield of('ZADD of 100', 'zadd', 200, 100, (at) => [
      'zadd',
      KEY,
      ...many(100, at, (n) => [scattered(n) % 1e6, member(n)]),
    ]);
    yield of('RPUSH of 1000', 'rpush', 50, 1000, (at) => [
      'rpush',
      KEY,
      ...many(1000, at, (n) => [member(n)]),
    ]);
    yield of('SADD of 100000', 'sadd', 1, 100_000, (at) => [
      'sadd',
      KEY,
      ...many(100_000, at, (n) => [member(n)]),
    ]);
    yield of('SADD', 'sadd', 20_000, 1, (at) => ['sadd', KEY, member(at)]);
    yield of('HSET', 'hset', 20_000, 1, (at) => ['hset', KEY, member(at), 'value']);
    yield of('ZADD', 'zadd', 20_000, 1, (at) => ['zadd', KEY, scattered(at) % 1e6, member(at)]);
    yield of('LPUSH', 'rpush', 20_000, 1, (at) => ['lpush', KEY, member(at)]);
    yield of('RPUSH', 'rpush', 20_000, 1, (at) => ['rpush', KEY, member(at)]);
    yield of('BF.ADD', 'bf.madd', 20_000, 1, (at) => ['bf.add', KEY, member(at)]);
    yield of('HINCRBY', 'hset', 20_000, 1, (at) => ['hincrby', KEY, `n${scattered(at) % 1000}`, 1]);
  }
  const size = 1_000_000;
  for (const [name, fill] of [
    ['LPOP', 'rpush'],
    ['RPOP', 'rpush'],
    ['SPOP', 'sadd'],
    ['ZPOPMIN', 'zadd'],
  ] as const) {
    yield { name: `${name} from ${size}`, fill, size, ...one, make: () => [name.toLowerCase(), KEY] };
  }
}

class Node {
  private index = 0;
  private readonly state = new SlotState(new MemoryEngine(), () => 1, 1, undefined);

  /** Answers how many milliseconds of processor time it took, the collector's included: others may use the machine, too. */
  apply(commands: readonly Words[]): number {
    const argvs = commands.map((words) => words.map((word) => Buffer.from(String(word))));
    const data = encodeEntry({
      featureLevel: 1,
      timeMs: 1,
      seedHigh: 1,
      seedLow: this.index,
      bodies: [{ kind: 'pipelined', commands: argvs }],
    });
    const before = process.cpuUsage();
    const run = new EntryExecution<Reply>(this.state, stateMachine, data, ++this.index);
    // Nothing is on disk here, so it only stops where a turn of the event loop would end.
    while (run.resume() !== undefined);
    const { user, system } = process.cpuUsage(before);
    const failed = run.replies.flat().find((reply) => reply.kind === 'error');
    if (failed !== undefined) throw new Error(JSON.stringify(failed));
    return (user + system) / 1000;
  }
}

/** In entries, or pipelines, of so many. */
function* batches({ commands, make }: Pick<Case, 'commands' | 'make'>, size: number): Iterable<Words[]> {
  for (let at = 0; at < commands; at += size) {
    yield Array.from({ length: Math.min(size, commands - at) }, (_, i) => make(at + i));
  }
}

function fillOf({ fill, size }: Case): Pick<Case, 'commands' | 'make'> {
  if (fill === undefined) return { commands: 0, make: () => [] };
  const each = Math.min(size, FILL_AN_ENTRY);
  return {
    commands: size === 0 ? 0 : size / each,
    make: (at) => [fill, KEY, ...many(each, at, FILLS[fill])],
  };
}

/** Milliseconds of processor time on a node. */
function onNode(one: Case): number {
  const node = new Node();
  for (const batch of batches(fillOf(one), 1)) node.apply(batch);
  let took = 0;
  for (const batch of batches(one, COMMANDS_AN_ENTRY)) took += node.apply(batch);
  return took;
}

/** Milliseconds that Redis says it ran the commands for. */
async function onRedis(one: Case, redis: PeerRedis, client: PipelinedClient): Promise<number> {
  await client.send(command('flushall'));
  for (const [words] of batches(fillOf(one), 1)) await client.send(command(...words!));
  await client.send(command('config', 'resetstat'));
  for (const batch of batches(one, COMMANDS_AN_ENTRY)) {
    await Promise.all(batch.map((words) => client.send(command(...words))));
  }
  const name = String(one.make(0)[0]);
  const stats = execFileSync('redis-cli', ['-p', `${redis.port}`, 'info', 'commandstats']).toString();
  const [, usec] = new RegExp(`cmdstat_${name}:.*usec=(\\d+)`).exec(stats) ?? [];
  if (usec === undefined) throw new Error(`redis-server has not run ${name}`);
  return Number(usec) / 1000;
}

export async function runApply(args: readonly string[]): Promise<Verdict> {
  const { values } = parseArgs({
    args: [...args],
    options: { only: { type: 'string', default: '' }, profile: { type: 'boolean', default: false } },
  });
  const words = values.only.toLowerCase().split(',');
  const report = new Report('apply');
  const redis = values.profile ? undefined : await PeerRedis.start();
  const client = await redis?.client();
  report.line('microseconds an element                 node    Redis   ratio   times a SET');
  let set = Number.NaN;
  for (const one of cases()) {
    const isSet = one.fill === undefined;
    if (!isSet && !words.some((word) => one.name.toLowerCase().includes(word))) continue;
    const elements = one.commands * one.elements;
    const ours = (onNode(one) * 1000) / elements;
    const isAlone = redis === undefined || NEWER.has(one.fill);
    const theirs = isAlone ? Number.NaN : ((await onRedis(one, redis, client!)) * 1000) / elements;
    if (isSet) set = ours;
    const stats = [ours, theirs, ours / theirs, ours / set].map((value) => value.toFixed(2).padStart(8));
    report.line(`${one.name.padEnd(32)} ${stats.join(' ')}`);
    judge(report, one, { ours, theirs, set });
  }
  client?.close();
  await redis?.stop();
  return report.finish();
}

function judge(
  report: Report,
  { name, elements, fill }: Case,
  { ours, theirs, set }: Readonly<Record<'ours' | 'theirs' | 'set', number>>,
): void {
  if (elements === 100_000) report.goal(name, (ours * elements) / 1000, 300, 'ms');
  else if (elements > 1 && !Number.isNaN(theirs))
    report.goal(`${name}, beside Redis`, ours / theirs, 5, 'times');
  else if (elements === 1 && fill !== undefined) report.goal(`${name}, beside SET`, ours / set, 3, 'times');
}
