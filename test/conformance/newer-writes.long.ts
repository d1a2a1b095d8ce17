/**
 * Compares what Debian's Redis is too old for with Redis 8.8 and Valkey 9.1: the lag of consumer groups,
 * released entries, idempotent producers, trimming with regard to groups, the newer bit and set operations,
 * and polygons.
 */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import type { Reply } from '../../src/resp/reply.js';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import { type CondaServer, startServer } from '../../testkit/redis-server.js';
import { FakeSession } from '../commands/fake-node.js';
import { show, splitArgs } from '../commands/harness.js';
import { streamsCorpus } from './corpus-streams.js';
import { Pair } from './pair.js';
import { randomStreams } from './random-streams.js';

async function pairWith(context: TestContext, server: CondaServer): Promise<Pair | undefined> {
  const started = await startServer(context, server);
  return started && Pair.with(started, new FakeSession(), 2);
}

/** Hides what the clocks decide: generated ids, and the idle times of owned and claimed entries. */
function withoutClocks(reply: Reply): string {
  return show(reply)
    .replace(/"\d{13}-\d+"/g, 'ID')
    .replace(/("\d+-\d+", "\w+"), :\d+/g, '$1')
    .replace(/("\]), :\d+(, :\d+\])/g, '$1$2');
}

async function compareAll(pair: Pair, lines: Iterable<string>): Promise<void> {
  const history: string[] = [];
  for (const line of lines) {
    history.push(line);
    const { theirs, ours } = await pair.both(splitArgs(line));
    if (withoutClocks(ours) === withoutClocks(theirs)) continue;
    const changes = history
      .slice(history.lastIndexOf('flushall'))
      .filter((command) => !/^x(info|pending|range)/.test(command));
    assert.equal(withoutClocks(ours), withoutClocks(theirs), `${line}\nafter ${changes.join('; ')}`);
  }
}

function picker(random: Random): (choices: string) => string {
  return (choices) => {
    const all = choices.split('|');
    return all[random.below(all.length)]!;
  };
}

function* randomStreamHistory(seed: number): Generator<string> {
  const random = seededRandom(seed);
  const pick = picker(random);
  let last = 0;
  const id = (): number => Math.max(1, last - random.below(8));
  const mode = (): string => pick('| keepref| delref| acked| acked');
  const add = (): string => `xadd x ${++last} f v`;
  const read = (): string =>
    `xreadgroup group ${pick('g|h')} ${pick('c|d')} count ${pick('1|1|2|5')} streams x >`;
  const makers: readonly (() => string)[] = [
    ...[add, add, add, add, read, read, read],
    () => `xadd x${mode()} maxlen ${pick('3|6')} ${++last} f v`,
    () => `xtrim x ${pick(`maxlen 0|maxlen 2|maxlen 5|minid ${id()}`)}${mode()}`,
    () => `xtrim x maxlen ~ ${pick('0|3')} ${pick('delref|acked')}`,
    () => `xdel x ${id()}`,
    () => `xack x ${pick('g|h')} ${id()} ${id()} ${id()}`,
    () => `xnack x g ${pick('silent|fail|fatal')} ids 2 ${id()} ${id()}${pick('|| force| retrycount 3')}`,
    () => `xclaim x g ${pick('c|d')} ${pick('0|9999999')} ${id()}${pick('| justid')}`,
    () => `xautoclaim x g c 9999999 0 count ${pick('1|5')}`,
    () => `xgroup setid x ${pick('g|h')} ${pick('0|$')}${pick('|| entriesread 1000')}`,
    () => `xread${pick('| count 3')} streams x none + +`,
  ];
  yield* ['flushall', 'xgroup create x g 0 mkstream', 'xgroup create x h 0'];
  for (let step = 0; step < 60; step++) {
    yield makers[random.below(makers.length)]!();
    yield* ['xinfo groups x', 'xpending x g', 'xpending x g - + 99', 'xrange x - +'];
  }
}

test('random histories of a stream with two groups match Redis 8', async (context) => {
  const pair = await pairWith(context, 'redis-8');
  if (pair === undefined) return;
  for (let seed = 1; seed <= 100; seed++) await compareAll(pair, randomStreamHistory(seed));
});

test("groups count their progress like Redis 8 on the commands that are compared with Debian's Redis", async (context) => {
  const pair = await pairWith(context, 'redis-8');
  if (pair === undefined) return;
  const sequences = [
    ...streamsCorpus.map(({ lines }) => lines.map(splitArgs)),
    ...[1, 2, 3, 4].map((seed) => [...randomStreams(seed, 1000)]),
  ];
  for (const commands of sequences) {
    await pair.both(splitArgs('flushall'));
    for (const argv of commands) {
      const { theirs, ours } = await pair.both(argv);
      if (/^xinfo groups /i.test(argv.join(' '))) assert.equal(withoutClocks(ours), withoutClocks(theirs));
    }
  }
});

const OPTIONS = `
  xadd s 1 a 1; xadd s 2 a 1; xgroup create s g 0; xreadgroup group g c streams s >; set k v
  xnack s g foo ids 1 1; xnack s g fail ids 0 1; xnack s g fail ids 2 1; xnack s g fail ids 1 x; xnack s g fail ids 1 1 2
  xnack s g fail ids 1 1 retrycount -1; xnack s g fail ids 1 1 retrycount; xnack s g fail force force force; xnack s n foo ids 1 1
  xnack n g fail ids 1 1; xnack k g fail ids 1 1; xnack s g fail force ids 1 1 ids 1 2; xpending s g idle 9999999 - + 5; xpending s g - + 5 ""
  xreadgroup group g c streams s +; xtrim s maxlen 1 keepref acked; xtrim s acked delref; xadd s delref delref * a 1; xadd s acked 3 a 1
  xadd i idmp p a * f v; xadd i idmp p a * f other; xadd i idmp q a * f v; xlen i
  xadd i idmpauto p * f v g w; xadd i idmpauto p * g w f v; xadd i idmpauto p * f vg "" w; xlen i
  xadd i idmp p a 5 f v; xadd i idmp "" a * f v; xadd i idmp p "" * f v; xadd i idmpauto "" * f v; xadd i idmp p a idmpauto p * f v
  xadd i idmp p * f v; xadd n nomkstream idmp p a * f v; xadd k idmp p a * f v; xtrim i idmp p a maxlen 0
  xadd i idmp p b maxlen 0 * f v; xadd i idmp p b * f v; xlen i; xcfgset i idmp-duration 100; xadd i idmp p b * f v; xlen i
  xcfgset i idmp-maxsize 2; xadd i idmp p b * f v; xadd i idmp p c * f v; xadd i idmp p d * f v; xadd i idmp p c * f v; xlen i
  xadd i idmp p b * f v; xlen i; xcfgset i; xcfgset i idmp-duration 0; xcfgset i idmp-duration 86401; xcfgset i idmp-maxsize 10001
  xcfgset i idmp-maxsize x; xcfgset i idmp-maxsize; xcfgset i foo 1; xcfgset i idmp-maxsize 1 idmp-maxsize 2; xcfgset n foo; xcfgset k foo
  xadd r 9999999999998 a 1; xadd r 9999999999999 a 1; xidmprecord r p a 9999999999998; xidmprecord r p a 9999999999998
  xidmprecord r p a 9999999999999; xadd r idmp p a * f v; xlen r; xidmprecord r p b 7; xidmprecord r "" b x; xidmprecord r "" b 1
  xidmprecord r p "" 1; xidmprecord n p b 1; xgroup create s far 0 entriesread 100; xinfo groups s
  xreadgroup group g c claim x streams s >; xreadgroup group g c claim -1 streams s >; xread claim 1 streams s 0
  xreadgroup group g c noack noack claim; xreadgroup group n c claim 1 streams s >; xreadgroup group g c claim 1 streams k >
  bitop diff d k; bitop diff1 d k; bitop andor d k; bitop one d k; bitop diff d k s; zunion 1 s aggregate count`;

test('newer options and their errors match Redis 8', async (context) => {
  const pair = await pairWith(context, 'redis-8');
  if (pair !== undefined) await compareAll(pair, OPTIONS.trim().split(/\s*[;\n]\s*/));
});

/** Gives each pending entry a distinct idle time before each read, so that the clocks do not affect the order. */
function* randomClaims(seed: number): Generator<string> {
  const random = seededRandom(seed);
  const pick = picker(random);
  const id = (): number => 1 + random.below(8);
  yield* ['flushall', 'xgroup create x g 0 mkstream'];
  for (let last = 1; last <= 8; last++) {
    yield `xadd x ${last} f v`;
    for (let at = 1; at <= last; at++)
      yield `xclaim x g ${pick('c|d')} 0 ${at} idle ${(random.below(5) * 10 + at) * 100_000} justid`;
    // A deleted entry stays pending, and a released entry is claimed first.
    yield pick(`xdel x ${id()}|xack x g ${id()}|xnack x g ${pick('silent|fail|fatal')} ids 1 ${id()}|xlen x`);
    const options = `${pick('|count 1 |count 3 ')}${pick('||noack ')}claim ${pick('0|1950000|9000000')}`;
    yield `xreadgroup group g ${pick('c|d|e')} ${options} streams x ${pick('>|>|>|0')}`;
    yield* ['xinfo groups x', 'xpending x g', 'xpending x g - + 99'];
  }
}

test('XREADGROUP with CLAIM matches Redis 8', async (context) => {
  const pair = await pairWith(context, 'redis-8');
  if (pair === undefined) return;
  for (let seed = 1; seed <= 50; seed++) await compareAll(pair, randomClaims(seed));
});

function* randomAlgebra(random: Random): Generator<string> {
  const pick = picker(random);
  const some = (count: number, choices: string): string =>
    Array.from({ length: count }, () => pick(choices)).join(' ');
  for (let round = 0; round < 1000; round++) {
    const count = 2 + random.below(3);
    yield `setrange ${pick('a|b|c')} ${random.below(40)} ${random.u32().toString(36)}`;
    yield `bitop ${pick('diff|diff1|andor|one')} bits ${some(count, 'a|b|c|none')}`;
    yield 'get bits';
    yield pick(`zadd ${pick('y|z')} ${random.below(9)} m${random.below(9)}|sadd s m${random.below(9)}`);
    const operands = `${count} ${some(count, 'y|z|s|s|none')}${pick(`| weights ${some(count, '0|2|-3|1.5')}`)}`;
    yield `${pick('zunion|zinter')} ${operands} aggregate count withscores`;
    yield `${pick('zunionstore|zinterstore')} scores ${operands} aggregate count`;
    yield 'zrange scores 0 -1 withscores';
  }
}

test('the newer bit operations and AGGREGATE COUNT match Redis 8', async (context) => {
  const pair = await pairWith(context, 'redis-8');
  if (pair !== undefined) await compareAll(pair, randomAlgebra(seededRandom(1)));
});

function* randomPolygons(random: Random): Generator<string> {
  const place = (longitude: number, latitude: number, spread: number): string =>
    [longitude, latitude].map((center) => (center + (random.float() - 0.5) * spread).toFixed(4)).join(' ');
  for (let round = 0; round < 100; round++) {
    const center = [random.below(320) - 160, random.below(120) - 60, 1 + random.below(20)] as const;
    for (let member = 0; member < 20; member++) yield `geoadd g ${place(...center)} m${round}:${member}`;
    const vertices = Array.from({ length: 3 + random.below(4) }, () => place(...center));
    yield `geosearch g bypolygon ${vertices.length} ${vertices.join(' ')} asc withdist`;
  }
  const triangle = 'bypolygon 3 0 0 3 0 0 3';
  yield* [
    `fromlonlat 1 1 ${triangle}`,
    `${triangle} byradius 1 m`,
    `${triangle} frommember m1:1`,
    `${triangle}00`,
    'bypolygon 2 0 0 3 0',
    'bypolygon x 0 0 3 0 0 3',
    'bypolygon 4 0 0 3 0 0 3',
  ].map((options) => `geosearchstore d g ${options}`);
}

test('polygon searches match Valkey 9', async (context) => {
  const pair = await pairWith(context, 'valkey-9');
  if (pair !== undefined) await compareAll(pair, randomPolygons(seededRandom(1)));
});
