/** The order of search commands and other local commands in transactions and pipelines. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../src/runtime/random.js';
import { pick } from '../sim/scenario.js';
import { type Pipeline, withPipeline } from './client.js';
import { range } from './model.js';

const CREATE = 'FT.CREATE i PREFIX 1 d: SCHEMA t TAG';
const SEARCH = 'FT.SEARCH i * NOCONTENT';
const RESET = ['FLUSHDB', CREATE, 'HSET d:old t x'];
const STATE = [
  'FT._LIST',
  SEARCH,
  'FT.SEARCH j * NOCONTENT',
  'EXISTS d:old',
  'EXISTS d:1',
  'EXISTS d:2',
  'GET n',
];
const COMMANDS = [
  ...STATE,
  ...RESET,
  'FT.CREATE j SKIPINITIALSCAN SCHEMA t TAG',
  'FT.DROPINDEX i',
  'FT.DROPINDEX i DD',
  'FT.DROP j',
  'FT.ALTER i SCHEMA ADD u TAG',
  'FT.ALIASADD a i',
  'FT.TAGVALS i t',
  'HSET d:1 t y',
  'HSET d:2 t z',
  'DEL d:old d:1',
  'INCR n',
  'DBSIZE',
  `EVAL 'return redis.call("HSET", "d:2", "t", "s")' 0`,
];

async function exec(send: Pipeline, ...lines: string[]): Promise<unknown> {
  return (await send('MULTI', ...lines, 'EXEC')).at(-1);
}

/** Asserts that a transaction acts like its commands one by one, or not at all. Returns true if it ran. */
async function checkOrder(send: Pipeline, lines: readonly string[]): Promise<boolean> {
  await send(...RESET);
  const initial = await send(...STATE);
  const replies = await exec(send, ...lines);
  const state = await send(...STATE);
  if (replies instanceof Error) {
    assert.match(replies.message, /^EXECABORT .* cannot run/);
    assert.deepEqual({ lines, state }, { lines, state: initial });
    return false;
  }
  await send(...RESET);
  const expected: unknown[] = [];
  for (const line of lines) expected.push((await send(line))[0]);
  assert.deepEqual({ lines, replies, state }, { lines, replies: expected, state: await send(...STATE) });
  return true;
}

for (const slots of [1, 3]) {
  test(`common transactions take effect in order (slots: ${slots})`, () =>
    withPipeline(slots, async (send) => {
      for (const lines of [
        ['FT.DROPINDEX i DD', CREATE, 'HSET d:1 t x', 'HSET d:2 t x', SEARCH],
        ['FLUSHDB', 'FT.CREATE i SCHEMA u TAG', 'HSET d:1 u x', 'FT.SEARCH i @u:{x}'],
        ['FT.CREATE j SCHEMA t TAG', 'FLUSHALL'],
        [SEARCH, 'DEL d:old', SEARCH],
        ['HSET d:1 t x', 'FT.DROPINDEX i', CREATE, 'HSET d:2 t x', SEARCH],
        ['HSET d:1 t x', SEARCH, 'HGETALL d:1', 'INCR n'],
        ['INCR n', SEARCH, 'HSET d:1 t x'],
      ])
        assert.ok(await checkOrder(send, lines), lines.join('; '));
    }));

  test(`a random transaction takes effect in order or not at all (slots: ${slots})`, () =>
    withPipeline(slots, async (send) => {
      const random = seededRandom(slots, 0);
      let executed = 0;
      for (const _ of range(100))
        if (
          await checkOrder(
            send,
            range(5).map(() => pick(random, COMMANDS)),
          )
        )
          executed++;
      assert.ok(executed > 60 && executed < 100, `${executed} transactions ran`);
    }));

  test(`FLUSHDB in a transaction or script drops the indexes (slots: ${slots})`, () =>
    withPipeline(slots, async (send) => {
      for (const flush of [['MULTI', 'FLUSHDB', 'EXEC'], [`EVAL 'return redis.call("FLUSHDB")' 0`]])
        for (const setup of [RESET, [CREATE]])
          assert.deepEqual((await send(...setup, ...flush, 'FT._LIST', 'DBSIZE')).slice(-2), [[], 0]);
    }));
}

test('FLUSHALL in a transaction empties all databases at its position', () =>
  withPipeline(1, async (send) => {
    await send(...RESET, 'SELECT 1', ...RESET, 'SELECT 0');
    const replies = await exec(
      send,
      'INCR n',
      'FLUSHALL',
      'DBSIZE',
      'SELECT 1',
      'INCR n',
      'KEYS *',
      'FT._LIST',
    );
    assert.deepEqual(replies, [1, 'OK', 0, 'OK', 1, ['n'], []]);
  }));

test('a transaction whose WATCH fails changes no index', () =>
  withPipeline(1, async (send) => {
    await send(...RESET, 'WATCH n', 'INCR n');
    assert.equal(await exec(send, SEARCH, 'FT.CREATE j SCHEMA t TAG', 'HSET d:1 t x'), null);
    await send('WATCH n', 'INCR n');
    assert.match(String(await exec(send, 'FT.DROPINDEX i DD', 'HSET d:1 t x')), /EXECABORT .*WATCH/);
    assert.deepEqual(await send('FT._LIST', SEARCH), [['i'], [1, 'd:old']]);
  }));

test('if the writes of a transaction fail, the reply shows what has been executed', () =>
  withPipeline(1, async (send, sim) => {
    await send(...RESET, 'SET n 1', 'CONFIG SET maxmemory 1');
    await sim.scheduler.runUntil(sim.scheduler.nowUs + 2_000_000);
    assert.match(String(await exec(send, SEARCH, 'HSET d:1 t x', 'FT.DROP i')), /^Error: OOM/);
    assert.match(
      String(await exec(send, 'FT.DROP i', 'HSET d:1 t x', CREATE)),
      /^OK,Error: OOM.*,Error: OOM/,
    );
    assert.deepEqual(await send('FT._LIST'), [[]]);
  }));

test('INFO sees the writes before it, and none after it', () =>
  withPipeline(1, async (send) => {
    assert.match(String(await send('SET a 1', 'INFO keyspace')), /keys=1,/);
    assert.match(String(await exec(send, 'INFO keyspace', 'SET b 1', 'INFO keyspace')), /keys=1,.*keys=2,/s);
  }));

test('keyspace notifications are switched on and off between the right commands', () =>
  withPipeline(1, async (send, sim) => {
    const keys: string[] = [];
    const subscriber = sim.connect(1, {
      reply: (reply) => {
        const last = 'items' in reply ? reply.items.at(-1) : undefined;
        if (last?.kind === 'bulk') keys.push(String(last.bytes));
      },
      closed: () => {},
    })!;
    subscriber.send(Buffer.from('SUBSCRIBE __keyevent@0__:set\r\n'));
    const [on, off] = ['CONFIG SET notify-keyspace-events EA', "CONFIG SET notify-keyspace-events ''"];
    await send('SET a 1');
    await exec(send, on, 'SET b 1', off);
    await send('SET c 1', on, 'SET d 1', off, 'SET e 1');
    assert.deepEqual(keys, ['b', 'd']);
  }));

test('a transaction is rejected if it changes the user or the tracking of commands that it has queued', () =>
  withPipeline(1, async (send) => {
    await send('ACL SETUSER reader on >secret ~* +@all -@write');
    for (const line of ['AUTH reader secret', 'HELLO 2 AUTH reader secret', 'CLIENT TRACKING ON'])
      assert.match(String(await exec(send, line, 'INCR n', 'GET n')), /EXECABORT/, line);
    assert.deepEqual(await exec(send, 'AUTH default any', 'INCR n', 'AUTH reader secret'), ['OK', 1, 'OK']);
  }));

test('a transaction that waits for a backfill releases its memory', () =>
  withPipeline(1, async (send, sim) => {
    const replies = await send(
      'HSET a t x',
      'MULTI',
      'FT.CREATE i SCHEMA t TAG',
      'HSET b t x',
      'FT.SEARCH i * LIMIT 0 0',
      'EXEC',
    );
    assert.deepEqual(replies.at(-1), ['OK', 1, [2]]);
    assert.equal(sim.machines[0]!.proc!.memory.queries.usedBytes, 0);
  }));
