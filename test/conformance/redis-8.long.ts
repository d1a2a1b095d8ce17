/**
 * Compares Talus, and the recorded expectations that the short tests rely on, with a real Redis 8. Skipped if
 * none is available.
 */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import type { Reply } from '../../src/resp/reply.js';
import { seededRandom } from '../../src/runtime/random.js';
import { findServer, RealRedis } from '../../testkit/redis-server.js';
import { FakeSlot } from '../commands/fake-slot.js';
import { execute, show, splitArgs } from '../commands/harness.js';
import { COMMON_LINES, eventScenarios } from './corpus-events.js';
import { casesOf, replyScenarios } from './corpus-redis-8.js';
import { ALL_CLASSES, differingEvents, RedisEvents } from './event-sources.js';
import { overTheWire } from './pair.js';

const server = findServer('redis-8');
const skip = 'reasonMissing' in server && server.reasonMissing;
const redis = ('program' in server ? await RealRedis.start([], server.program) : undefined)!;
after(() => redis?.stop());

const ours = (slot: FakeSlot, line: string): Reply => overTheWire(execute(slot, splitArgs(line)), 2);

test('Redis 8 gives the recorded replies', { skip }, async () => {
  for (const scenario of replyScenarios) {
    await redis.send(splitArgs('flushall'));
    for (const { line, expected } of casesOf(scenario))
      assert.equal(show(await redis.send(splitArgs(line))), expected, line);
  }
});

test('every event has the name, the order and the class that it has in Redis 8', { skip }, async () => {
  const scenarios = [
    COMMON_LINES,
    ...eventScenarios.map((scenario) => casesOf(scenario).map(({ line }) => line)),
  ];
  for (const classes of [ALL_CLASSES, ...ALL_CLASSES])
    for (const lines of scenarios)
      assert.deepEqual(await differingEvents(redis, lines, classes), [], classes);
});

test('Redis 8 sends hexpired for an expired field, and del with the last one', { skip }, async (context) => {
  const events = await RedisEvents.start(redis);
  context.after(() => events.close());
  await redis.send(splitArgs('hsetex h px 100 fields 1 a 1'));
  assert.equal(await events.next(5), 'new h, hset h, hexpire h, hexpired h, del h');
});

/** TIME is a number of milliseconds, and SECONDS the same time in seconds. */
const TIMED = `
  expire k SECONDS | expireat k SECONDS | pexpire k TIME | pexpireat k TIME | setex k SECONDS v | psetex k TIME v
  set k v ex SECONDS | set k v px TIME | set k v exat SECONDS | set k v pxat TIME
  getex k ex SECONDS | getex k px TIME | getex k exat SECONDS | getex k pxat TIME
  increx k ex SECONDS | increx k px TIME | increx k exat SECONDS | increx k pxat TIME
  msetex 1 k v ex SECONDS | msetex 1 k v px TIME | msetex 1 k v exat SECONDS | msetex 1 k v pxat TIME
  hexpire h SECONDS fields 1 f | hexpireat h SECONDS fields 1 f | hpexpire h TIME fields 1 f | hpexpireat h TIME fields 1 f
  hgetex h ex SECONDS fields 1 f | hgetex h px TIME fields 1 f | hgetex h exat SECONDS fields 1 f | hgetex h pxat TIME fields 1 f
  hsetex h ex SECONDS fields 1 f v | hsetex h px TIME fields 1 f v | hsetex h exat SECONDS fields 1 f v | hsetex h pxat TIME fields 1 f v`;

test('every command accepts the expiries that Redis 8 accepts, up to 2^52 ms', { skip }, async () => {
  const limits = [-(2n ** 63n), 0n, 2n ** 45n, 2n ** 46n, 2n ** 48n, 2n ** 52n, 2n ** 64n];
  const times = limits.flatMap((limit) => [limit - 1000n, limit - 1n, limit, limit + 1000n]);
  const differing: string[] = [];
  for (const template of TIMED.trim().split(/\s*[|\n]\s*/)) {
    for (const time of times) {
      const timed = template.replace('TIME', String(time)).replace('SECONDS', String(time / 1000n));
      const lines = ['set k 1', 'hset h f v', timed];
      const slot = new FakeSlot(Date.now());
      const expected = show((await redis.sendAll(lines.map(splitArgs))).at(-1)!);
      const actual = show(lines.map((line) => ours(slot, line)).at(-1)!);
      if (actual !== expected) differing.push(`${timed}: Redis ${expected}, Talus ${actual}`);
    }
  }
  assert.deepEqual(differing, []);
});

test('Redis 8 restores a hash whose field expiry was stored beyond its limit', { skip }, async () => {
  const slot = new FakeSlot(Date.now());
  slot.featureLevel = 6;
  for (const line of ['hset h f v', 'hexpireat h 1800000000000 fields 1 f']) ours(slot, line);
  slot.featureLevel = 7;
  const dumped = ours(slot, 'dump h');
  assert.ok(dumped.kind === 'bulk');
  assert.equal(
    show(await redis.send([...splitArgs('restore h 0'), dumped.bytes, ...splitArgs('replace')])),
    '+OK',
  );
  assert.equal(show(await redis.send(splitArgs('hpexpiretime h fields 1 f'))), `[:${2 ** 46 - 1}]`);
});

test('INCREX saturates and overflows as in Redis 8', { skip }, async () => {
  const random = seededRandom(32);
  const edges = [
    -(2n ** 63n),
    -(2n ** 63n) + 8n,
    -(2n ** 62n),
    -1n,
    0n,
    1n,
    2n ** 62n,
    2n ** 63n - 8n,
    2n ** 63n - 1n,
  ];
  const integers = edges.map(String);
  const floats = ['-1e4932', '-1e30', '-1.5', '0', '0.1', '1e30', '1e4932'];
  const slot = new FakeSlot(Date.now());
  for (let round = 0; round < 3000; round++) {
    const [by, numbers] = round % 4 === 0 ? ['byfloat', floats] : ['byint', integers];
    const any = (): string => numbers[random.below(numbers.length)]!;
    const options = ['saturate', `lbound ${any()}`, `ubound ${any()}`].filter(() => random.below(2) === 0);
    const lines = [`set n ${any()}`, ['increx n', by, any(), ...options].join(' '), 'get n'];
    const expected = (await redis.sendAll(lines.map(splitArgs))).map(show);
    assert.deepEqual(
      lines.map((line) => show(ours(slot, line))),
      expected,
      lines.join('; '),
    );
  }
});

test('stored distances have the bits of Redis 8, except where its C library rounds incorrectly', {
  skip,
}, async (context) => {
  const random = seededRandom(33);
  const slot = new FakeSlot(Date.now());
  const scores = (reply: Reply): number[] =>
    reply.kind === 'array' ? reply.items.map((item) => Number(JSON.parse(show(item)))) : [];
  let [same, all] = [0, 0];
  for (const spread of [0.001, 0.1, 10, 160]) {
    const randomPoint = (): string =>
      `${(13 + (random.float() - 0.5) * spread * 2).toFixed(7)} ${((random.float() - 0.5) * spread).toFixed(7)}`;
    const members = Array.from({ length: 2000 }, (_, at) => `m${at}`);
    const lines = [
      'del g',
      `geoadd g ${members.map((member) => `${randomPoint()} ${member}`).join(' ')}`,
      `geosearchstore d g fromlonlat ${randomPoint()} byradius 30000 km storedist`,
      `zmscore d ${members.join(' ')}`,
    ];
    const expected = scores((await redis.sendAll(lines.map(splitArgs))).at(-1)!);
    const actual = scores(lines.map((line) => ours(slot, line)).at(-1)!);
    expected.forEach((distance, at) => {
      assert.ok(Math.abs(actual[at]! - distance) <= distance * 1e-14, `${actual[at]} for ${distance}`);
      if (actual[at] === distance) same++;
    });
    all += members.length;
  }
  context.diagnostic(`${same} of ${all} distances are identical`);
  assert.ok(same > all * 0.99);
});
