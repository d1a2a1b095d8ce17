/**
 * Test data for scan imports, and a comparison that is independent of the import's own readers: each key comes
 * with the plain commands that read it back.
 */
import assert from 'node:assert/strict';
import type { Argv } from '../../src/import-export/client/command-encoding.js';
import { type CommandRunner, sendWithRetries } from '../../src/import-export/client/command-runner.js';
import { replyItems, replyText } from '../../src/import-export/client/reply-accessors.js';
import type { Reply } from '../../src/resp/reply.js';
import { realEnv } from '../../testkit/real-env.js';

export interface TestKey {
  readonly key: string | Buffer;
  readonly writes: readonly Argv[];
  readonly reads: readonly Read[];
}

interface Read {
  readonly argv: Argv;
  /** The command for Talus, if it differs. */
  readonly inTalus?: Argv;
  /** Removes the differences that the servers are allowed to have. */
  readonly normalize?: (reply: Reply) => unknown;
}

type Key = TestKey['key'];

export const FAR_FUTURE_MS = 4_000_000_000_000;
const PIPELINE_KEYS = 1000;

export function toPlain(reply: Reply): unknown {
  if ('items' in reply) return reply.items.map(toPlain);
  if (reply.kind === 'bulk') return reply.bytes.toString('latin1');
  return reply.kind === 'integer' ? Number(reply.value) : (replyText(reply) ?? null);
}

const range = (count: number): number[] => Array.from({ length: count }, (_, at) => at);
const strings = (reply: Reply): string[] => toPlain(reply) as string[];
const sortedPairs = (reply: Reply): string[] =>
  strings(reply)
    .flatMap((item, at, items) => (at % 2 === 0 ? [`${item}=${items[at + 1]}`] : []))
    .sort();
/** Keeps the given positions of each item of the reply. */
const columns =
  (...positions: readonly number[]) =>
  (reply: Reply): unknown =>
    replyItems(reply).map((item) => positions.map((at) => toPlain(replyItems(item)[at]!)));

export function stringKey(key: Key, value: string | Buffer): TestKey {
  return { key, writes: [['SET', key, value]], reads: [{ argv: ['GET', key] }] };
}

export function hashKey(key: Key, size: number): TestKey {
  const writes = [['HSET', key, ...range(size).flatMap((at) => [at === 0 ? '' : `f${at}`, `${key}/${at}`])]];
  return { key, writes, reads: [{ argv: ['HGETALL', key], normalize: sortedPairs }] };
}

export function listKey(key: Key, size: number): TestKey {
  const writes = [['RPUSH', key, ...range(size).map((at) => `${key}/${at % 7}`)]];
  return { key, writes, reads: [{ argv: ['LRANGE', key, 0, -1] }] };
}

export function setKey(key: Key, size: number): TestKey {
  const writes = [['SADD', key, ...range(size).map((at) => `${key}/${at}`)]];
  return { key, writes, reads: [{ argv: ['SMEMBERS', key], normalize: (reply) => strings(reply).sort() }] };
}

export function sortedSetKey(key: Key, size: number): TestKey {
  const writes = [['ZADD', key, '-inf', 'lowest', ...range(size).flatMap((at) => [at / 3, `${key}/${at}`])]];
  const normalize = (reply: Reply): unknown =>
    strings(reply).map((item, at) => (at % 2 === 0 || item === '-inf' ? item : Number(item)));
  return { key, writes, reads: [{ argv: ['ZRANGE', key, 0, -1, 'WITHSCORES'], normalize }] };
}

/** The stream has an idle consumer, and pending entries of which the first has been deleted. */
export function streamKey(key: Key, size: number): TestKey {
  const writes: Argv[] = [
    ...range(size).map((at): Argv => ['XADD', key, `${at + 1}-1`, 'of', key]),
    ['XGROUP', 'CREATE', key, 'g', 0],
    ['XGROUP', 'CREATECONSUMER', key, 'g', 'idle'],
    ['XREADGROUP', 'GROUP', 'g', 'busy', 'COUNT', size - 1, 'STREAMS', key, '>'],
    ['XDEL', key, '1-1'],
  ];
  const reads: Read[] = [
    { argv: ['XRANGE', key, '-', '+'] },
    { argv: ['XINFO', 'GROUPS', key], normalize: columns(1, 3, 5, 7) },
    { argv: ['XPENDING', key, 'g', '-', '+', size], normalize: columns(0, 1, 3) },
  ];
  return { key, writes, reads };
}

export function emptyStreamKey(key: Key): TestKey {
  const writes = [['XGROUP', 'CREATE', key, 'g', '$', 'MKSTREAM']];
  return { key, writes, reads: [{ argv: ['XINFO', 'GROUPS', key], normalize: columns(1, 3, 5, 7) }] };
}

export function jsonKey(key: string, seed: number): TestKey {
  const text = JSON.stringify({ key, list: [seed, 1e30, seed + 0.25, null], text: 'é\n"/' });
  const normalize = (reply: Reply): unknown => JSON.parse(replyText(reply)!);
  return { key, writes: [['JSON.SET', key, '$', text]], reads: [{ argv: ['JSON.GET', key], normalize }] };
}

export function bitmapKey(key: Key, lastBit: number): TestKey {
  return { key, writes: [3, lastBit].map((bit) => ['SETBIT', key, bit, 1]), reads: [{ argv: ['GET', key] }] };
}

export function sortedIntKey(key: Key, size: number): TestKey {
  const writes = [['SIADD', key, '18446744073709551615', ...range(size).map((at) => at * 9)]];
  return {
    key,
    writes,
    reads: [{ argv: ['SIRANGEBYVALUE', key, '-inf', '+inf'], inTalus: ['ZRANGE', key, 0, -1] }],
  };
}

export function withExpiry(testKey: TestKey, seed = 0): TestKey {
  return { ...testKey, writes: [...testKey.writes, ['PEXPIREAT', testKey.key, FAR_FUTURE_MS + 1000 * seed]] };
}

/** Keys of the types that all sources have, with unusual names and with values that need several pieces. */
export function unusualKeys(): readonly TestKey[] {
  return [
    stringKey('', 'empty name'),
    stringKey(Buffer.from([0, 255, 13, 10]), Buffer.from([255, 0])),
    stringKey('empty', ''),
    stringKey('exactly-one-chunk', Buffer.alloc(1024 * 1024, 'abc')),
    withExpiry(stringKey('large:string', Buffer.alloc(2_500_000, 'abcdefg'))),
    withExpiry(hashKey('large:hash', 3000)),
    listKey('large:list', 3000),
    setKey('large:set', 3000),
    sortedSetKey('large:zset', 3000),
    withExpiry(streamKey('large:stream', 2500)),
    emptyStreamKey('empty:stream'),
  ];
}

function* inBatches(keys: Iterable<TestKey>): Generator<readonly TestKey[]> {
  let batch: TestKey[] = [];
  for (const key of keys) {
    if (batch.push(key) < PIPELINE_KEYS) continue;
    yield batch;
    batch = [];
  }
  yield batch;
}

export async function writeKeys(server: CommandRunner, keys: Iterable<TestKey>): Promise<void> {
  for (const batch of inBatches(keys))
    await sendWithRetries(
      server,
      realEnv,
      batch.flatMap(({ writes }) => writes),
    );
}

/** Asserts that the keys have the same values and expiries in both servers. Returns the number of keys. */
export async function assertSameKeys(
  source: CommandRunner,
  talus: CommandRunner,
  keys: Iterable<TestKey>,
): Promise<number> {
  let count = 0;
  for (const batch of inBatches(keys)) {
    const reads = batch.flatMap(({ key, reads }): Read[] => [...reads, { argv: ['PEXPIRETIME', key] }]);
    const [expected, actual] = await Promise.all([
      sendWithRetries(
        source,
        realEnv,
        reads.map(({ argv }) => argv),
      ),
      sendWithRetries(
        talus,
        realEnv,
        reads.map(({ argv, inTalus }) => inTalus ?? argv),
      ),
    ]);
    for (const [at, { argv, normalize = toPlain }] of reads.entries())
      assert.deepEqual(normalize(actual[at]!), normalize(expected[at]!), argv.join(' '));
    count += batch.length;
  }
  return count;
}
