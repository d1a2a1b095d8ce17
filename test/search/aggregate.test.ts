/** Tests FT.AGGREGATE, FT.CURSOR and FT.TAGVALS on a simulated cluster, and their parts on their own. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Reply } from '../../src/resp/reply.js';
import { type Env, silentLog } from '../../src/runtime/env.js';
import { Reservation } from '../../src/runtime/memory/account.js';
import { MemoryTree } from '../../src/runtime/memory/tree.js';
import { seededRandom } from '../../src/runtime/random.js';
import { systemEnv } from '../../src/runtime/system-env.js';
import { Budget } from '../../src/search/aggregate/budget.js';
import { calendarTimeOf, formatTime, parseTime } from '../../src/search/aggregate/calendar.js';
import { Cursors } from '../../src/search/aggregate/cursors.js';
import { compileExpression } from '../../src/search/aggregate/expression.js';
import { fetchDocuments } from '../../src/search/aggregate/source.js';
import type { Value } from '../../src/search/aggregate/values.js';
import type { Coordinator } from '../../src/search/coordinator.js';
import type { SlotQuery } from '../../src/search/messages.js';
import { type Execute, withSimCluster } from '../sim/cluster-with-client.js';

/** An environment whose loop budget is always spent, and whose timers only fire on request. */
function manualEnv(): Env & { nowMs: number; yields: number; readonly timers: Set<() => void> } {
  return {
    nowMs: 0,
    yields: 0,
    timers: new Set(),
    monotonicMs() {
      return this.nowMs;
    },
    after(_, run) {
      this.timers.add(run);
      return { cancel: () => void this.timers.delete(run) };
    },
    defer(run) {
      this.yields++;
      run();
    },
    cachedMonotonicMs: () => 0,
    wallMs: () => 0,
    loopIterationMs: () => 1000,
    jobs: systemEnv(silentLog).jobs,
    stages: systemEnv(silentLog).stages,
    memory: new MemoryTree(),
    random: seededRandom(1),
    log: silentLog,
  };
}

function evaluate(text: string): Value {
  const row = new Map<string, Value>(Object.entries({ n: 7, s: 'Hello, world' }));
  return compileExpression(text, [['p', '3']]).evaluate(
    row,
    new Budget(manualEnv(), 1000, new Reservation(manualEnv().memory.queries)),
  );
}

test('expressions follow operator precedence and call functions', () => {
  const cases: readonly (readonly [string, Value])[] = [
    ['1 + 2 * 3 - @n-1', -1],
    ['2 ^ 3 ^ 2 % 10', 2],
    ['-@n * $p', -21],
    ['1 / 0', Number.NaN],
    ['1 || 0 && 0', 1],
    ['!@n == 8 && @s != "x"', 1],
    ['@absent + 1', null],
    ['@absent < 1 || exists(@absent)', 0],
    ['case(@n > 5, "big", "a" + 1)', 'big'],
    ['upper(substr(@s, -5, -1))', 'WORL'],
    ['format("%s%%%s", @n, contains(@s, "l"))', '7%3'],
    ['split(@s)', ['Hello', 'world']],
    ['timefmt(month(1709210096), "%a %d %b %Y")', 'Thu 01 Feb 2024'],
    ['parsetime("29 February 2024 12:34 pm", "%d %B %Y %I:%M %p")', 1709210040],
    ['parsetime("2024-13", "%Y-%m")', null],
    ['floor(geodistance("13.361389,38.115556", 15.087269, 37.502669))', 166274],
  ];
  for (const [text, expected] of cases) assert.deepEqual(evaluate(text), expected, text);
});

test('malformed and oversized expressions are rejected', () => {
  const cases: readonly (readonly [string, RegExp])[] = [
    ['1 +', /Syntax error/],
    ['1 2', /Syntax error/],
    ['constructor(1)', /Unknown function/],
    ['abs(1, 2)', /Wrong number of arguments/],
    ['@s * 2', /Could not convert/],
    ['('.repeat(5000), /nested more than 100/],
    ['-'.repeat(5000), /nested more than 100/],
    ['1+'.repeat(5000), /more than 1000 terms/],
  ];
  for (const [text, message] of cases) assert.throws(() => evaluate(text), message);
});

test('the calendar agrees with Date', () => {
  const random = seededRandom(2);
  for (let round = 0; round < 2000; round++) {
    const seconds = Math.floor(random.float() * 2e10) - 1e10;
    const [time, date] = [calendarTimeOf(seconds)!, new Date(seconds * 1000)];
    assert.equal(formatTime(time, '%FT%T.000Z %w'), `${date.toISOString()} ${date.getUTCDay()}`);
    assert.equal(parseTime(date.toISOString(), '%FT%T'), seconds);
  }
});

test('a long stage yields, and stops at the limits of time and memory', async () => {
  const env = manualEnv();
  const budget = new Budget(env, 100, new Reservation(env.memory.queries));
  const numbers = Array.from({ length: 5000 }, () => env.random.float());
  const ascending = (a: number, b: number): number => a - b;
  assert.deepEqual(await budget.sort(numbers, ascending, 700), numbers.toSorted(ascending).slice(0, 700));
  assert.ok(env.yields > 10);
  assert.throws(() => budget.allocate(2 ** 28 + 1), /more than 256 MiB/);
  env.memory.queries.limitBytes = 2 ** 20;
  budget.allocate(2 ** 20);
  assert.throws(() => budget.allocate(1), /OOM .* queries/);
  env.nowMs = 101;
  await assert.rejects(budget.sort(numbers, ascending), /Timeout/);
});

test('too many matches are rejected before they are fetched', async () => {
  const limits: number[] = [];
  const query = async (_: string, plan: () => SlotQuery): Promise<unknown> => {
    limits.push(plan().limit);
    return { total: 250_001, hits: [] };
  };
  const plan = (): SlotQuery => ({ limit: Number.POSITIVE_INFINITY }) as SlotQuery;
  const fetching = fetchDocuments({ query } as unknown as Coordinator, 'i', plan);
  await assert.rejects(fetching, /the maximum is 250000/);
  assert.deepEqual(limits, [1000]);
});

test('cursors belong to a user, table and index, are limited, and expire', () => {
  const [env, cursors] = [manualEnv(), new Cursors()];
  const client = { env, user: 'a', tableId: 1 };
  const rows = [new Map(), new Map(), new Map()];
  const content = { rows, total: 3, count: 1, idleMs: 10, indexId: 1, bytes: 1 };
  const { cursorId } = cursors.open(client, content);
  assert.equal(cursors.read({ ...client, user: 'b' }, 1, cursorId), undefined);
  assert.equal(cursors.delete({ ...client, tableId: 2 }, 1, cursorId), false);
  assert.equal(cursors.read(client, 2, cursorId), undefined);
  assert.equal(cursors.read(client, 1, cursorId)?.cursorId, cursorId);
  env.memory.cursors.limitBytes = 2 ** 28;
  assert.throws(() => cursors.open(client, { ...content, bytes: 2 ** 28 }), /OOM .* cursors/);
  for (let count = 1; count < 128; count++) cursors.open(client, content);
  assert.throws(() => cursors.open(client, content), /Too many cursors/);
  assert.notEqual(cursors.open({ ...client, user: 'b' }, content).cursorId, 0);
  for (const expire of env.timers) expire();
  assert.equal(env.memory.cursors.usedBytes, 0);
  assert.equal(cursors.read(client, 1, cursorId), undefined);
  assert.notEqual(cursors.open(client, content).cursorId, 0);
});

/** Converts a reply to plain data, in which a map is an object. */
function plain(reply: Reply): unknown {
  if ('items' in reply) return reply.items.map(plain);
  if ('entries' in reply) return Object.fromEntries(reply.entries.map((entry) => entry.map(plain)));
  if ('bytes' in reply) return reply.bytes.toString();
  if ('text' in reply) return reply.text;
  return 'value' in reply ? reply.value : null;
}

type Run = (command: string) => Promise<unknown>;

async function createIndexes(execute: Execute): Promise<void> {
  await execute(['FT.CREATE i PREFIX 1 h: SCHEMA n NUMERIC color TAG body TEXT'.split(' ')]);
  await execute(['FT.CREATE j ON JSON PREFIX 1 j: SCHEMA $.tags[*] AS tags TAG $.p AS p NUMERIC'.split(' ')]);
  await execute([
    ...Array.from({ length: 1100 }, (_, n) =>
      `HSET h:${n} n ${n} color ${['Red', 'blue,Red'][n % 2]}`.split(' '),
    ),
    'HSET h:text body hello'.split(' '),
    'JSON.SET j:1 $ {"tags":["B","a"],"p":2.5}'.split(' '),
  ]);
}

async function checkSteps(run: Run): Promise<void> {
  const cases: readonly (readonly [command: string, reply: string])[] = [
    ['i * SORTBY 2 @n DESC LIMIT 1 2', '[1101,["n","1098"],["n","1097"]]'],
    ['i * APPLY -@n AS n SORTBY 1 @n MAX 1', '[1101,["n","-1099"]]'],
    ['i @n:[0,9] LOAD 3 @__key AS k FILTER @n==$x PARAMS 2 x 4', '[1,["k","h:4","n","4"]]'],
    [
      'i * APPLY split(@color) AS c GROUPBY 1 @c REDUCE COUNT 0 AS k SORTBY 2 @k DESC',
      '[3,["c","Red","k","1100"],["c","blue","k","550"],["c",null,"k","1"]]',
    ],
    [
      'i @n:[1,3] GROUPBY 0 REDUCE SUM 1 @n REDUCE STDDEV 1 @n AS d REDUCE QUANTILE 2 @n 0.5 AS q',
      '[1,["__generated_aliassumn","6","d","1","q","2"]]',
    ],
    [
      'i @n:[1,3] GROUPBY 0 REDUCE COUNT_DISTINCT 1 @color AS c REDUCE FIRST_VALUE 4 @n BY @n DESC AS f',
      '[1,["c","2","f","3"]]',
    ],
    [
      'i @n:[2,2] GROUPBY 0 REDUCE TOLIST 1 @n AS l REDUCE RANDOM_SAMPLE 2 @n 5 AS r',
      '[1,["l",["2"],"r",["2"]]]',
    ],
    ['i hello ADDSCORES LOAD * APPLY @__score>0 AS __score', '[1,["__score","1","body","hello"]]'],
    ['j * LOAD 3 $.p AS price APPLY @price*2 AS x', '[1,["price","2.5","x","5"]]'],
    ['i * SORTBY 1 @other', '"Property `other` not loaded nor in schema"'],
    ['i * GROUPBY 1 @color FILTER @n', '"Property `n` not loaded nor in pipeline"'],
  ];
  for (const [command, reply] of cases)
    assert.equal(JSON.stringify(await run(`FT.AGGREGATE ${command}`)), reply, command);
}

async function checkCursors(run: Run): Promise<void> {
  const open = async (): Promise<unknown> => {
    const [rows, id] = (await run('FT.AGGREGATE i @n:[1,4] SORTBY 1 @n WITHCURSOR COUNT 1')) as unknown[];
    assert.deepEqual(rows, [4, ['n', '1']]);
    return id;
  };
  const id = await open();
  assert.deepEqual(await run(`FT.CURSOR READ i ${id} COUNT 2`), [[4, ['n', '2'], ['n', '3']], id]);
  assert.deepEqual(await run(`FT.CURSOR READ i ${id}`), [[4, ['n', '4']], 0]);
  assert.equal(await run(`FT.CURSOR READ i ${id}`), `Cursor not found, id: ${id}`);
  const deleted = await open();
  assert.equal(await run(`FT.CURSOR DEL i ${deleted}`), 'OK');
  assert.equal(await run(`FT.CURSOR DEL i ${deleted}`), 'Cursor does not exist');
}

test('aggregations, cursors and tag values cover all slots', async () => {
  await withSimCluster({ machines: 1, replicas: 1 }, async (_, execute) => {
    const run: Run = async (command) => plain((await execute([command.split(' ')]))[0]!);
    await createIndexes(execute);
    await checkSteps(run);
    await checkCursors(run);
    assert.deepEqual(await run('FT.TAGVALS i color'), ['blue', 'red']);
    assert.deepEqual(await run('FT.TAGVALS j tags'), ['a', 'b']);
    assert.match(String(await run('FT.SEARCH i hello;world')), /Syntax error/);
    await run('HELLO 3');
    const results = [{ extra_attributes: { p: '2.5' }, values: [] }];
    assert.deepEqual(await run('FT.AGGREGATE j * LOAD 1 p WITHCURSOR'), [
      { attributes: [], format: 'STRING', results, total_results: 1, warning: [] },
      0,
    ]);
  });
});
