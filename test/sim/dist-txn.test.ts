/**
 * Tests the cost and behavior of cross-slot commands, transactions and scripts. Costs are measured in steps,
 * which do not depend on the machine.
 */

import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { mock, test } from 'node:test';
import type { Reply } from '../../src/resp/reply.js';
import { stateMachine } from '../../src/scripting/state-machine.js';
import { type Execute, entriesLogged, withSimCluster } from './cluster-with-client.js';
import { FAULT_FREE_SCENARIO } from './crash-script.js';
import type { SimCluster } from './sim-cluster.js';
import { encodeCommand } from './workload.js';

const SLOTS = 16;
/** Too large to be stored inline in a key's record. */
const MEMBERS = Array.from({ length: 300 }, (_, at) => `member${at}`);

interface Steps {
  /** Number of commands and internal transaction commands executed, summed over all replicas. */
  readonly runs: number;
  readonly reads: number;
  readonly entries: number;
  readonly reply: Reply;
}

async function measure(sim: SimCluster, execute: Execute, commands: Parameters<Execute>[0]): Promise<Steps> {
  const before = entriesLogged(sim);
  const [apply, read] = [mock.method(stateMachine, 'apply'), mock.method(stateMachine, 'read')];
  const replies = await execute(commands);
  const [runs, reads] = [apply.mock.callCount(), read.mock.callCount()];
  apply.mock.restore();
  read.mock.restore();
  return { runs, reads, entries: entriesLogged(sim) - before, reply: replies.at(-1)! };
}

function numbered(
  count: number,
  commandOf: (at: number) => readonly string[],
): readonly (readonly string[])[] {
  return Array.from({ length: count }, (_, at) => commandOf(at));
}

test('a transaction over all slots runs each command once, and its number of log entries does not depend on its size', () =>
  withSimCluster({ slots: SLOTS }, async (sim, execute) => {
    const setAll = (count: number): Promise<Steps> =>
      measure(sim, execute, [['MULTI'], ...numbered(count, (at) => ['SET', `key${at}`, 'v']), ['EXEC']]);
    const few = await setAll(200);
    const many = await setAll(2000);
    assert.ok(many.reply.kind === 'array' && many.reply.items.length === 2000);
    assert.ok(many.runs - few.runs < 2000, `${few.runs} runs, then ${many.runs}`);
    assert.ok(many.entries <= few.entries + SLOTS, `${few.entries} entries, then ${many.entries}`);
  }));

test('a script that reads many undeclared keys discovers and locks them in batches', () =>
  withSimCluster({ slots: SLOTS }, async (sim, execute) => {
    await execute(numbered(60, (at) => ['SADD', `set${at}`, ...MEMBERS]));
    const script = `local sum = 0
      for at = 1, ARGV[1] do sum = sum + redis.call('SISMEMBER', 'set' .. at - 1, 'member7') end
      return sum`;
    const count = (sets: number): Promise<Steps> => measure(sim, execute, [['EVAL', script, '0', `${sets}`]]);
    await execute(numbered(300, (at) => ['SET', `key${at}`, 'v']));
    const remove = `local keys = {} for at = 1, 300 do keys[at] = 'key' .. at - 1 end return redis.call('DEL', unpack(keys))`;
    const removal = await measure(sim, execute, [['EVAL', remove, '0']]);
    assert.deepEqual(removal.reply, { kind: 'integer', value: 300 });
    assert.ok(removal.reads <= 8 * SLOTS, `${removal.reads} reads`);
    const few = await count(9);
    const many = await count(60);
    assert.deepEqual(
      [few.reply, many.reply],
      [9, 60].map((value) => ({ kind: 'integer', value })),
    );
    // One lock and one release in each slot.
    assert.ok(many.entries <= 4 * SLOTS, `${many.entries} entries`);
    assert.ok(many.reads <= 8 * SLOTS, `${many.reads} reads`);
  }));

test('renaming a large hash to another slot takes a linear number of steps', () =>
  withSimCluster({ slots: SLOTS }, async (sim, execute) => {
    const move = async (fields: number): Promise<Steps> => {
      const args = Array.from({ length: fields }, (_, at) => [`field${at}`, 'value']).flat();
      await execute([['HSET', 'from', ...args]]);
      return measure(sim, execute, [['RENAME', 'from', 'to']]);
    };
    const few = await move(2000);
    const many = await move(20_000);
    assert.equal(many.reply.kind, 'simple');
    assert.ok(many.reads + many.runs <= 10 * (few.reads + few.runs), JSON.stringify([few, many]));
  }));

test('a script can access keys of several slots, whichever call first needs them', () =>
  withSimCluster({ slots: SLOTS }, async (_sim, execute) => {
    const call = async (...args: readonly string[]): Promise<string> => textOf((await execute([args]))[0]!);
    const script = (name: string): string =>
      `redis.call('SET', KEYS[1], '${name}') return redis.call('INCR', ARGV[1])`;
    // First as redis-py's register_script does it, then as node-redis does.
    const [loaded, sent] = [script('loaded'), script('sent')].map((text) => ({
      text,
      digest: digestOf(text),
    }));
    assert.match(await call('EVALSHA', loaded!.digest, '1', 'a', 'b'), /^NOSCRIPT/);
    await call('SCRIPT', 'LOAD', loaded!.text);
    assert.equal(await call('EVALSHA', loaded!.digest, '1', 'a', 'b'), '1');
    assert.match(await call('EVALSHA', sent!.digest, '1', 'a', 'b'), /^NOSCRIPT/);
    assert.equal(await call('EVAL', sent!.text, '1', 'a', 'b'), '2');
    assert.equal(await call('EVALSHA', sent!.digest, '1', 'a', 'b'), '3');
    const other = script('first one slot, then two');
    assert.equal(await call('EVAL', other, '1', 'a', '{a}'), '1');
    assert.equal(await call('EVAL', other, '1', 'a', 'b'), '4');
  }));

test('whole-database commands work in cross-slot transactions and scripts', () =>
  withSimCluster({ slots: SLOTS }, async (_sim, execute) => {
    const exec = async (...lines: readonly string[]): Promise<string> => {
      const replies = await execute(['MULTI', ...lines, 'EXEC'].map((line) => line.split(' ')));
      return formatReply(replies.at(-1)!);
    };
    await execute(numbered(40, (at) => ['SET', `key${at}`, 'v']));
    await execute([['SADD', 'set', 'member']]);
    assert.equal(await exec('DBSIZE', 'SET new 1', 'DBSIZE', 'DEL key7 key8', 'DBSIZE'), '[41 OK 42 2 40]');
    assert.equal(
      await exec('KEYS key1?', 'SET key100 1', 'KEYS key*0'),
      `[${[
        `[${numbered(10, (at) => [`key1${at}`])
          .flat()
          .sort()
          .join(' ')}]`,
        'OK',
        '[key0 key10 key100 key20 key30]',
      ].join(' ')}]`,
    );
    assert.match(await exec('RANDOMKEY', 'GET new'), /^\[(key\d+|set|new) 1\]$/);
    assert.equal(await exec('SCAN 0 TYPE set COUNT 1000'), '[[0 [set]]]');
    // As Flask-Limiter's reset does it.
    const reset = `local keys = redis.call('KEYS', ARGV[1])
      for at = 1, #keys, 5000 do redis.call('DEL', unpack(keys, at, math.min(at + 4999, #keys))) end
      return #keys`;
    assert.equal(formatReply((await execute([['EVAL', reset, '0', 'key*']]))[0]!), '39');
    assert.equal(await exec('FLUSHDB', 'DBSIZE', 'SET a 1', 'KEYS *'), '[OK 0 OK [a]]');
    assert.equal(formatReply((await execute([['DBSIZE']]))[0]!), '1');
  }));

test('a script that deletes the result of KEYS finishes despite constant writes to all slots', () =>
  withSimCluster({ slots: 4 }, async (sim, execute) => {
    await execute(numbered(20, (at) => ['SET', `key${at}`, 'v']));
    let writes = 0;
    let isOver = false;
    const busy = sim.connect(2, {
      reply: () => {
        if (!isOver) busy.send(encodeCommand(['SET', `other${++writes % 100}`, 'v']));
      },
      closed: () => {},
    })!;
    for (let at = 0; at < 20; at++) busy.send(encodeCommand(['SET', `other${at}`, 'v']));
    const reset = `return redis.call('DEL', unpack(redis.call('KEYS', 'key*')))`;
    assert.equal(formatReply((await execute([['EVAL', reset, '0']]))[0]!), '20');
    isOver = true;
    assert.ok(writes > 0);
  }));

/** Formats a reply. Lists of keys are sorted. */
function formatReply(reply: Reply): string {
  if (reply.kind === 'bulk') return reply.bytes.toString();
  if (reply.kind !== 'array') return textOf(reply);
  const items = reply.items.map(formatReply);
  const isKeys = reply.items.length > 2 && reply.items.every(({ kind }) => kind === 'bulk');
  return `[${(isKeys ? items.sort() : items).join(' ')}]`;
}

function textOf(reply: Reply): string {
  if ('text' in reply) return reply.text;
  return reply.kind === 'integer' ? String(reply.value) : reply.kind;
}

function digestOf(text: string): string {
  return createHash('sha1').update(text).digest('hex');
}

test('read-only cross-slot operations write no log entries', () =>
  withSimCluster({ slots: SLOTS }, async (sim, execute) => {
    await execute(numbered(50, (at) => ['SET', `key${at}`, `${at}`]));
    await execute(numbered(3, (at) => ['SADD', `set${at}`, ...MEMBERS]));
    const gets = numbered(50, (at) => ['GET', `key${at}`]);
    const read = await measure(sim, execute, [['MULTI'], ...gets, ['EXEC']]);
    assert.ok(read.reply.kind === 'array');
    assert.deepEqual(
      read.reply.items.map((item) => item.kind === 'bulk' && item.bytes.toString()),
      gets.map((_, at) => `${at}`),
    );
    const common = await measure(sim, execute, [['SINTERCARD', '3', 'set0', 'set1', 'set2']]);
    assert.deepEqual(common.reply, { kind: 'integer', value: MEMBERS.length });
    const script = `return redis.call('GET', KEYS[1]) + redis.call('GET', KEYS[2])`;
    const sum = await measure(sim, execute, [['EVAL_RO', script, '2', 'key7', 'key8']]);
    assert.deepEqual(sum.reply, { kind: 'integer', value: 15 });
    // The first call has revealed that the script needs several slots.
    const call = [['EVAL', `return redis.call('GET', 'key7') + redis.call('GET', 'key9')`, '0']];
    await execute(call);
    const undeclared = await measure(sim, execute, call);
    assert.deepEqual(undeclared.reply, { kind: 'integer', value: 16 });
    assert.deepEqual(
      [read, common, sum, undeclared].map(({ entries }) => entries),
      [0, 0, 0, 0],
    );
    // Each slot is queried twice, and may have to repeat a read.
    assert.ok(read.reads <= 4 * SLOTS, `${read.reads} reads`);
  }));

test('commands pipelined after a cross-slot script always run after it', () =>
  withSimCluster({ slots: SLOTS }, async (_sim, execute) => {
    const script = `for _, key in ipairs(KEYS) do redis.call('INCR', key) end`;
    const keys = ['a', 'b', 'c', 'd'];
    const count = ['EVAL', script, '4', ...keys];
    for (let run = 1; run < 6; run++) {
      const replies = await execute([
        count,
        ...keys.map((key) => ['GET', key]),
        count,
        ...keys.map((key) => ['GETDEL', key]),
      ]);
      assert.deepEqual(
        replies.flatMap((reply) => (reply.kind === 'bulk' ? [`${reply.bytes}`] : [])),
        [...'11112222'],
      );
    }
  }));

test('a script that reads for longer than the request timeout before its first write still commits', () => {
  const router = { requestTimeoutMs: 100, noLeaderTimeoutMs: 100 };
  return withSimCluster(
    { slots: SLOTS, node: { ...FAULT_FREE_SCENARIO.node, router } },
    async (_sim, execute) => {
      await execute(numbered(300, (at) => ['SET', `key${at}`, `key${at + 1}`]));
      const script = `local key = 'key0' for at = 1, 300 do key = redis.call('GET', key) end return redis.call('INCR', key)`;
      assert.deepEqual(await execute([['EVAL', script, '0']]), [{ kind: 'integer', value: 1 }]);
    },
  );
});
