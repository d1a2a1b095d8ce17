/** Tests that a part, with its mix of rows and effects, has the same result as the commands that it stands for. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import * as fc from 'fast-check';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { buildChanges } from '../../src/node/txn/build-parts.js';
import { encodeReply } from '../../src/resp/encoder.js';
import type { Reply } from '../../src/resp/reply.js';
import { ReplyWriter } from '../../src/resp/writer.js';
import type { InternalCommand } from '../../src/slot/model/internal-commands.js';
import { encodeEntry } from '../../src/slot/model/log-entry.js';
import { internalBatch } from '../../src/slot/model/request-body.js';
import { type Changes, encodeChanges, keysOfWriteSet } from '../../src/slot/txn/part.js';
import { type ColdSlot, ColdStore, entryOf, NOW_MS } from '../complexity/cold-store.js';

const POOL = { poolBytes: 1 << 24 };
/** The values are small, large but inline, and paged. */
const SIZES = { small: 2, inline: 40, paged: 3000 };
const NAMES = [...Object.keys(SIZES), 'missing'];
const READS = {
  s: 'GET $',
  h: 'HGETALL $',
  l: 'LRANGE $ 0 -1',
  set: 'SORT $ ALPHA',
  z: 'ZRANGE $ 0 -1 WITHSCORES',
  x: 'XRANGE $ - +',
};
/** `$` and `@` stand for two keys' names, `#` for a number, and `*many` for enough elements to page a value. */
const WRITES = `
  APPEND s:$ v#, SETRANGE s:$ #00 v, SETBIT s:$ #000 1, SET s:$ #, INCR s:$, GETEX s:$ EX 100#, MSET s:$ # s:@ v,
  HSET h:$ e# new, HDEL h:$ e#, HINCRBY h:$ n #, HSET h:$ *many, HEXPIRE h:$ 100# FIELDS 1 e#, COPY h:$ h:@ REPLACE,
  LPUSH l:$ v#, RPOP l:$ #, LSET l:$ # v, LTRIM l:$ # -2, RPUSH l:$ *many, LMOVE l:$ l:@ LEFT RIGHT, RENAME l:$ l:@,
  SADD set:$ v#, SREM set:$ e#, SMOVE set:$ set:@ e#, SUNIONSTORE set:$ set:$ set:@,
  ZADD z:$ # e#, ZPOPMIN z:$ #, ZREMRANGEBYRANK z:$ # -3, ZRANGESTORE z:$ z:@ # -1,
  XADD x:$ * f #, XTRIM x:$ MAXLEN #, XDEL x:$ #-1,
  DEL h:$, DEL l:$ z:@, EXPIRE z:$ 100#, PEXPIRE set:$ 0, PERSIST z:$, LPUSH h:$ wrong`
  .split(',')
  .map((line) => line.trim());

const parse = (lines: readonly string[]) =>
  lines.map((line) => line.split(' ').map((arg) => Buffer.from(arg)));
const repeat = (count: number, item: (at: number) => string): string =>
  Array.from({ length: count }, (_, at) => item(at + 1)).join(' ');
const MANY = repeat(600, (at) => `many${at} ${at}`);

async function createStore(t: TestContext): Promise<ColdStore> {
  const fill = Object.entries(SIZES).flatMap(([name, size]) => [
    `SET s:${name} ${'x'.repeat(30 * size)}`,
    `HSET h:${name} ${repeat(size, (at) => `e${at} value-of-field-${at}`)}`,
    `RPUSH l:${name} ${repeat(size, (at) => `element-of-a-list-${at}`)}`,
    `SADD set:${name} ${repeat(size, (at) => `e${at}`)}`,
    `ZADD z:${name} ${repeat(size, (at) => `${at} e${at}`)}`,
    ...Array.from({ length: Math.min(size, 300) }, (_, at) => `XADD x:${name} ${at + 1}-1 field value`),
  ]);
  const store = await ColdStore.create(parse(fill));
  t.after(() => store.close());
  return store;
}

function format(replies: readonly Reply[]): string[] {
  return replies.map((reply) => {
    const writer = new ReplyWriter();
    encodeReply(reply, 'peer', writer);
    return writer.take().toString('latin1');
  });
}

async function run(slot: ColdSlot, lines: readonly string[]): Promise<string[]> {
  return format(await slot.apply(entryOf(parse(lines))));
}

/** Runs the commands as a transaction, and applies its part. */
async function commit(
  slot: ColdSlot,
  lines: readonly string[],
  groupIds = [1],
): Promise<{ readonly replies: readonly Reply[]; readonly changes: Changes }> {
  const { replies, txn } = await slot.runTxn(parse(lines));
  const changes = buildChanges([txn], [1], { timeMs: NOW_MS, logsEffects: true, bytesMax: 1 << 24 })!.get(1)!;
  const commands: InternalCommand[] = [
    { kind: 'part', txnId: 'txn', groupIds, changes: encodeChanges(changes) },
    { kind: 'resolve', txnId: 'txn', commits: true },
  ];
  // The entries are later than the transaction, whose time its effects must use.
  const header = { featureLevel: FEATURE_LEVEL, timeMs: NOW_MS + 7, seedHigh: 3, seedLow: 4 };
  for (const command of commands)
    await slot.apply(encodeEntry({ ...header, bodies: [internalBatch(command)] }));
  return { replies, changes };
}

/** Reads the keys that the commands name. */
function dump(slot: ColdSlot, lines: readonly string[]): Promise<string[]> {
  const keys = new Set(lines.flatMap((line) => line.match(/\w+:\w+/g) ?? []));
  const reads = [...keys].flatMap((key) => [
    READS[key.split(':')[0] as keyof typeof READS].replace('$', key),
    `PEXPIRETIME ${key}`,
    `HPEXPIRETIME ${key} FIELDS 4 e1 e2 e3 e4`,
  ]);
  return run(slot, ['DBSIZE', ...reads]);
}

test('applying the part of any commands gives the same keys as running them', async (t) => {
  const store = await createStore(t);
  const name = fc.constantFrom(...NAMES);
  const write = fc
    .tuple(fc.constantFrom(...WRITES), name, name, fc.integer({ min: 1, max: 4 }))
    .map(([line, key, other, number]) =>
      line.replaceAll('$', key).replaceAll('@', other).replaceAll('#', `${number}`),
    );
  const line = fc.oneof({ arbitrary: write, weight: 100 }, { arbitrary: fc.constant('FLUSHDB'), weight: 1 });
  const commands = fc.array(line, { minLength: 1, maxLength: 25, size: 'max' });
  const seen = { effects: 0, rows: 0 };
  const property = fc.asyncProperty(commands, fc.boolean(), async (short, isOnlyPart) => {
    const lines = short.map((line) => line.replace('*many', MANY));
    const [direct, replica] = [await store.open(POOL), await store.open(POOL)];
    const { replies, changes } = await commit(replica, lines, isOnlyPart ? [1] : [1, 2]);
    assert.deepEqual(format(replies), await run(direct, lines));
    assert.deepEqual(await dump(replica, short), await dump(direct, short));
    seen.effects += changes.effects.length;
    seen.rows += keysOfWriteSet(changes.writeSet).length;
  });
  await fc.assert(property, { numRuns: 60 });
  assert.ok(seen.effects > 0 && seen.rows > 0, JSON.stringify(seen));
});

test('only large values that a few deterministic single-key commands have changed are logged as effects', async (t) => {
  const store = await createStore(t);
  const cases: readonly (readonly [lines: string[], effects: string[], rows: string[]])[] = [
    [['HSET h:paged f v', 'HSET h:small f v', 'HGET h:inline f'], ['h:paged'], ['h:small']],
    [['RPUSH l:paged u', 'RPUSH l:paged v', 'RPUSH l:paged w', 'RPUSH l:paged x'], [], ['l:paged']],
    [['LPUSH l:inline v'], ['l:inline'], []],
    [['SADD set:paged v', 'SPOP set:paged', 'SADD set:paged w'], [], ['set:paged']],
    [['LPUSH l:paged v', 'LMOVE l:paged l:inline LEFT LEFT'], [], ['l:inline', 'l:paged']],
    [['DEL z:paged'], [], ['z:paged']],
    [['LPUSH h:paged wrong'], [], []],
  ];
  for (const [lines, effects, rows] of cases) {
    const { changes } = await commit(await store.open(POOL), lines);
    assert.deepEqual(
      [changes.effects.map(({ key }) => String(key)), keysOfWriteSet(changes.writeSet).map(String).sort()],
      [effects, rows],
      lines.join(', '),
    );
  }
});

test('rows do not replace effects if they would make a part too large', async (t) => {
  const slot = await (await createStore(t)).open(POOL);
  const { txn } = await slot.runTxn(
    parse(Array.from({ length: 200 }, (_, at) => `HSET h:paged e${at + 1} new`)),
  );
  const effectCount = (bytesMax: number) =>
    buildChanges([txn], [1], { timeMs: NOW_MS, logsEffects: true, bytesMax })?.get(1)?.effects.length;
  assert.deepEqual([effectCount(1 << 24), effectCount(32 * 1024)], [0, 1]);
});

test('a replica removes the members that SPOP has returned', async (t) => {
  const store = await createStore(t);
  for (const name of Object.keys(SIZES)) {
    const [direct, replica] = [await store.open(POOL), await store.open(POOL)];
    const lines = [`SPOP set:${name}`];
    const [popped] = (await commit(replica, lines)).replies;
    assert.equal(popped?.kind, 'bulk');
    await run(direct, [`SREM set:${name} ${popped.bytes}`]);
    assert.deepEqual(await dump(replica, lines), await dump(direct, lines));
  }
});
