/** Replicas evaluate an index's FILTER while they apply entries, so its result must not depend on the version of Node.js. */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { test } from 'node:test';
import { FUNCTIONS } from '../../src/search/aggregate/functions.js';
import type { Value } from '../../src/search/aggregate/values.js';
import { fromUtf8, toUtf8 } from '../../src/search/arguments.js';
import { withPipeline } from './client.js';

const UNLIMITED = { work: () => {}, checkRoom: () => {} };
const call = (name: string, value: Value): Value => FUNCTIONS.get(name)![2]([value], UNLIMITED);
const digestOf = (text: string): string => createHash('sha256').update(text).digest('hex').slice(0, 16);

test('a filter computes correctly rounded powers', () =>
  withPipeline(1, async (send) => {
    // With `**`, Node.js 20 gets the first wrong, and Node.js 24 the second.
    await send('HSET a e -5 p 0.00001', 'HSET b e 23 p 1e23', 'HSET c e inf p inf', 'HSET d e 2 p 101');
    await send(`FT.CREATE i FILTER '10 ^ @e == @p' SCHEMA e NUMERIC`);
    assert.deepEqual(await send('FT.DROPINDEX i DD', 'KEYS *'), ['OK', ['d']]);
  }));

test('upper maps every character as Node.js 20.12 does', () => {
  const text = Array.from({ length: 0x20000 }, (_, code) =>
    (code >= 0xd800 && code <= 0xdfff) || code === 0xfffd ? '' : String.fromCodePoint(code),
  ).join('');
  assert.equal(digestOf(toUtf8(call('upper', fromUtf8(text)) as string)), '2986247f6205da61');
});

test('exp, log and log2 have the results of Node.js 20.12 on x86-64', () => {
  const values = Array.from({ length: 20_000 }, (_, at) => (at - 2000) / 27);
  assert.deepEqual(
    ['exp', 'log', 'log2'].map((name) => digestOf(values.map((value) => call(name, value)).join())),
    ['e93f1fc4f56fa354', 'a47cf565cd573d9e', '5a1bbd25eea7fd1d'],
  );
  for (const name of ['exp', 'log', 'log2'] as const)
    for (const value of [-0, 1, Number.NaN, Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY])
      assert.equal(call(name, value), Math[name](value), `${name}(${value})`);
  assert.equal(call('log2', Number.MIN_VALUE), -1074);
  assert.equal(call('exp', -745), Number.MIN_VALUE);
});
