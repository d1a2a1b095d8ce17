/** What commands, transactions and scripts over many slots cost: steps are counted, which are the same on any machine. */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { mock, test } from 'node:test';
import type { Reply } from '../../src/resp/reply.js';
import { stateMachine } from '../../src/scripting/state-machine.js';
import { type Ask, askWorld, entriesLogged } from './asked-world.js';
import { encodeCommand } from './workload.js';
import type { World } from './world.js';

const SLOTS = 16;
/** Larger than what a key's own record holds. */
const MEMBERS = Array.from({ length: 300 }, (_, at) => `member${at}`);

interface Steps {
  /** Commands and steps of units that were run, on all replicas together. */
  readonly runs: number;
  readonly reads: number;
  readonly entries: number;
  readonly reply: Reply;
}

async function stepsOf(world: World, ask: Ask, commands: Parameters<Ask>[0]): Promise<Steps> {
  const before = entriesLogged(world);
  const [apply, read] = [mock.method(stateMachine, 'apply'), mock.method(stateMachine, 'read')];
  const replies = await ask(commands);
  const [runs, reads] = [apply.mock.callCount(), read.mock.callCount()];
  apply.mock.restore();
  read.mock.restore();
  return { runs, reads, entries: entriesLogged(world) - before, reply: replies.at(-1)! };
}

function numbered(
  count: number,
  commandOf: (at: number) => readonly string[],
): readonly (readonly string[])[] {
  return Array.from({ length: count }, (_, at) => commandOf(at));
}

test('a transaction over all slots runs each command once, and is in as many entries however large it is', () =>
  askWorld({ slots: SLOTS }, async (world, ask) => {
    const setAll = (count: number): Promise<Steps> =>
      stepsOf(world, ask, [['MULTI'], ...numbered(count, (at) => ['SET', `key${at}`, 'v']), ['EXEC']]);
    const few = await setAll(200);
    const many = await setAll(2000);
    assert.ok(many.reply.kind === 'array' && many.reply.items.length === 2000);
    assert.ok(many.runs - few.runs < 2000, `${few.runs} runs, then ${many.runs}`);
    assert.ok(many.entries <= few.entries + SLOTS, `${few.entries} entries, then ${many.entries}`);
  }));

test('a script that reads many keys which it has not declared finds and locks them together', () =>
  askWorld({ slots: SLOTS }, async (world, ask) => {
    await ask(numbered(60, (at) => ['SADD', `set${at}`, ...MEMBERS]));
    const script = `local sum = 0
      for at = 1, ARGV[1] do sum = sum + redis.call('SISMEMBER', 'set' .. at - 1, 'member7') end
      return sum`;
    const count = (sets: number): Promise<Steps> => stepsOf(world, ask, [['EVAL', script, '0', `${sets}`]]);
    await ask(numbered(300, (at) => ['SET', `key${at}`, 'v']));
    const remove = `local keys = {} for at = 1, 300 do keys[at] = 'key' .. at - 1 end return redis.call('DEL', unpack(keys))`;
    const removal = await stepsOf(world, ask, [['EVAL', remove, '0']]);
    assert.deepEqual(removal.reply, { kind: 'integer', value: 300 });
    assert.ok(removal.reads <= 8 * SLOTS, `${removal.reads} reads`);
    const few = await count(9);
    const many = await count(60);
    assert.deepEqual(
      [few.reply, many.reply],
      [9, 60].map((value) => ({ kind: 'integer', value })),
    );
    // A lock in each slot, and its end.
    assert.ok(many.entries <= 4 * SLOTS, `${many.entries} entries`);
    assert.ok(many.reads <= 8 * SLOTS, `${many.reads} reads`);
  }));

test('a large hash gets to another slot in steps that grow no faster than the hash', () =>
  askWorld({ slots: SLOTS }, async (world, ask) => {
    const move = async (fields: number): Promise<Steps> => {
      const words = Array.from({ length: fields }, (_, at) => [`field${at}`, 'value']).flat();
      await ask([['HSET', 'from', ...words]]);
      return stepsOf(world, ask, [['RENAME', 'from', 'to']]);
    };
    const few = await move(2000);
    const many = await move(20_000);
    assert.equal(many.reply.kind, 'simple');
    assert.ok(many.reads + many.runs <= 10 * (few.reads + few.runs), JSON.stringify([few, many]));
  }));

test('a script gets the keys of several slots at whatever call it needs them first', () =>
  askWorld({ slots: SLOTS }, async (_world, ask) => {
    const call = async (...words: readonly string[]): Promise<string> => textOf((await ask([words]))[0]!);
    const script = (name: string): string =>
      `redis.call('SET', KEYS[1], '${name}') return redis.call('INCR', ARGV[1])`;
    // As redis-py's register_script does it, then as node-redis does.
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

test('commands that look at the whole database do in transactions and scripts over all slots what they do in one', () =>
  askWorld({ slots: SLOTS }, async (_world, ask) => {
    const exec = async (...lines: readonly string[]): Promise<string> => {
      const replies = await ask(['MULTI', ...lines, 'EXEC'].map((line) => line.split(' ')));
      return shown(replies.at(-1)!);
    };
    await ask(numbered(40, (at) => ['SET', `key${at}`, 'v']));
    await ask([['SADD', 'set', 'member']]);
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
    assert.equal(shown((await ask([['EVAL', reset, '0', 'key*']]))[0]!), '39');
    assert.equal(await exec('FLUSHDB', 'DBSIZE', 'SET a 1', 'KEYS *'), '[OK 0 OK [a]]');
    assert.equal(shown((await ask([['DBSIZE']]))[0]!), '1');
  }));

test('a script that changes what KEYS has found ends, though others write to all slots all the time', () =>
  askWorld({ slots: 4 }, async (world, ask) => {
    await ask(numbered(20, (at) => ['SET', `key${at}`, 'v']));
    let writes = 0;
    let isOver = false;
    const busy = world.connect(2, {
      reply: () => {
        if (!isOver) busy.send(encodeCommand(['SET', `other${++writes % 100}`, 'v']));
      },
      closed: () => {},
    })!;
    for (let at = 0; at < 20; at++) busy.send(encodeCommand(['SET', `other${at}`, 'v']));
    const reset = `return redis.call('DEL', unpack(redis.call('KEYS', 'key*')))`;
    assert.equal(shown((await ask([['EVAL', reset, '0']]))[0]!), '20');
    isOver = true;
    assert.ok(writes > 0);
  }));

/** Keys in the order of their names. */
function shown(reply: Reply): string {
  if (reply.kind === 'bulk') return reply.bytes.toString();
  if (reply.kind !== 'array') return textOf(reply);
  const items = reply.items.map(shown);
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

test('what only reads is in no log, over however many slots', () =>
  askWorld({ slots: SLOTS }, async (world, ask) => {
    await ask(numbered(50, (at) => ['SET', `key${at}`, `${at}`]));
    await ask(numbered(3, (at) => ['SADD', `set${at}`, ...MEMBERS]));
    const gets = numbered(50, (at) => ['GET', `key${at}`]);
    const read = await stepsOf(world, ask, [['MULTI'], ...gets, ['EXEC']]);
    assert.ok(read.reply.kind === 'array');
    assert.deepEqual(
      read.reply.items.map((item) => item.kind === 'bulk' && item.bytes.toString()),
      gets.map((_, at) => `${at}`),
    );
    const common = await stepsOf(world, ask, [['SINTERCARD', '3', 'set0', 'set1', 'set2']]);
    assert.deepEqual(common.reply, { kind: 'integer', value: MEMBERS.length });
    const script = `return redis.call('GET', KEYS[1]) + redis.call('GET', KEYS[2])`;
    const sum = await stepsOf(world, ask, [['EVAL_RO', script, '2', 'key7', 'key8']]);
    assert.deepEqual(sum.reply, { kind: 'integer', value: 15 });
    // It has shown by then that it needs several slots.
    const call = [['EVAL', `return redis.call('GET', 'key7') + redis.call('GET', 'key9')`, '0']];
    await ask(call);
    const undeclared = await stepsOf(world, ask, call);
    assert.deepEqual(undeclared.reply, { kind: 'integer', value: 16 });
    assert.deepEqual(
      [read, common, sum, undeclared].map(({ entries }) => entries),
      [0, 0, 0, 0],
    );
    // Each slot is asked twice, and may have to run a read again.
    assert.ok(read.reads <= 4 * SLOTS, `${read.reads} reads`);
  }));

test('what a client sends behind a script is done after it, however many slots the script needs, and however often it has run', () =>
  askWorld({ slots: SLOTS }, async (_world, ask) => {
    const script = `for _, key in ipairs(KEYS) do redis.call('INCR', key) end`;
    const keys = ['a', 'b', 'c', 'd'];
    const count = ['EVAL', script, '4', ...keys];
    for (let run = 1; run < 6; run++) {
      const replies = await ask([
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
