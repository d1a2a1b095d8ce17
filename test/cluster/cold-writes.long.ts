/** Tests writes to uncached values in the value log, for which a node may load only the type and expiry time. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Redis } from 'ioredis';
import { TalusCluster } from '../../testkit/talus-cluster.js';

const KEYS_PER_CASE = 400;
const HOUR = 3600;
const oldValue = (key: string): string => key.padEnd(1500, '.');

type Command = readonly [name: string, ...args: (string | number)[]];

/** Each case starts from a key that holds `oldValue` and expires in an hour. */
interface Case {
  readonly commands: (key: string) => readonly Command[];
  readonly replies: (key: string) => readonly unknown[];
  readonly value: (key: string) => string | null;
  readonly expires: boolean;
}

const CASES: Readonly<Record<string, Case>> = {
  set: {
    commands: (key) => [['set', key, 'new']],
    replies: () => ['OK'],
    value: () => 'new',
    expires: false,
  },
  del: { commands: (key) => [['del', key, key]], replies: () => [1], value: () => null, expires: false },
  setNx: {
    commands: (key) => [['set', key, 'new', 'NX']],
    replies: () => [null],
    value: oldValue,
    expires: true,
  },
  setGet: {
    commands: (key) => [['set', key, 'new', 'GET', 'KEEPTTL']],
    replies: (key) => [oldValue(key)],
    value: () => 'new',
    expires: true,
  },
  readThenSet: {
    commands: (key) => [
      ['get', key],
      ['mset', key, 'new'],
    ],
    replies: (key) => [oldValue(key), 'OK'],
    value: () => 'new',
    expires: false,
  },
  scriptThenDel: {
    commands: (key) => [
      ['eval', "return redis.call('append', ARGV[1], '!')", 0, key],
      ['del', key],
    ],
    replies: () => [1501, 1],
    value: () => null,
    expires: false,
  },
};

for (const inlineReadMicros of ['0', '10000']) {
  test(`writes to uncached values are correct with inline-read-micros ${inlineReadMicros}`, async (t) => {
    const cluster = await TalusCluster.start({
      args: ['--nodes', '1', '--manager'],
      environment: { TALUS_POOL_BYTES: `${1 << 20}`, TALUS_INLINE_READ_MICROS: inlineReadMicros },
    });
    t.after(() => cluster.stop());
    const client = new Redis(cluster.respPort(1));
    t.after(() => client.disconnect());
    const run = async (commands: readonly Command[]): Promise<unknown[]> =>
      (await client.pipeline(commands.map((command) => [...command])).exec())!.map(
        ([error, reply]) => error ?? reply,
      );
    const cases = Object.entries(CASES).map(([name, testCase]) => ({
      ...testCase,
      keys: Array.from({ length: KEYS_PER_CASE }, (_, at) => `${name}:${at}`),
    }));
    for (const { keys } of cases) await run(keys.map((key) => ['set', key, oldValue(key), 'EX', HOUR]));
    assert.ok((await cluster.metric(1, 'talus_value_log_bytes')) > 0);
    for (const { keys, commands, replies } of cases)
      assert.deepEqual(await run(keys.flatMap(commands)), keys.flatMap(replies));
    let existing = 0;
    for (const { keys, value, expires } of cases) {
      assert.deepEqual(await client.mget(keys), keys.map(value));
      const ttls = await run(keys.map((key) => ['ttl', key]));
      assert.deepEqual(new Set(ttls.map((ttl) => (ttl as number) > 0)), new Set([expires]));
      existing += keys.filter((key) => value(key) !== null).length;
    }
    assert.equal(await client.dbsize(), existing);
    assert.equal((await client.keys('*')).length, existing);
  });
}
