/** The data set, key distributions and option parsing of the capacity benchmarks. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isUsageError, OptionValues } from '../../bench/arguments.js';
import { Dataset, KILOBYTE_STRINGS, type Request } from '../../bench/capacity/dataset.js';
import { createPermutation, ZIPFIAN_THETA, zipfianKeys } from '../../bench/capacity/distributions.js';
import { RespParser } from '../../testkit/resp-parser.js';

function decodeCommands({ bytes }: Request): string[][] {
  const parser = new RespParser();
  parser.push(bytes);
  const commands: string[][] = [];
  for (let reply = parser.next(); reply?.kind === 'array'; reply = parser.next())
    commands.push(reply.items.map((item) => (item.kind === 'bulk' ? item.text : '')));
  return commands;
}

test('a reused MSET contains the keys and values that verification expects', () => {
  for (const shape of [KILOBYTE_STRINGS, { valueBytes: 100 }, { valueBytes: 100, isIncompressible: true }]) {
    const dataset = new Dataset(shape);
    const request = dataset.createLoad(2);
    for (const key of [0, 7, 30_000_000]) {
      request.setKey(1, key, 3);
      const [name, , , keyName, value] = decodeCommands(request)[0]!;
      assert.deepEqual([name, keyName], ['MSET', dataset.readCommand(key)[1]]);
      assert.equal(keyName!.length + value!.length, dataset.recordBytes);
      assert.ok(dataset.matches(value!, key, 3));
      assert.ok(!dataset.matches(value!, key, 2));
      assert.ok(!dataset.matches(value!, key + 1, 3));
      assert.ok(!dataset.matches(null, key, 3));
    }
  }
});

test('a hash matches in any field order, but not with a missing or wrong field', () => {
  const dataset = new Dataset({ valueBytes: 20, fields: 10 });
  const request = dataset.createLoad(3);
  request.setKey(2, 42, 0);
  const commands = decodeCommands(request);
  assert.deepEqual([commands.length, request.replies], [3, 3]);
  const [, keyName, ...pairs] = commands[2]!;
  assert.equal(keyName!.length + pairs.join('').length, dataset.recordBytes);
  assert.ok(dataset.matches([...pairs.slice(2), ...pairs.slice(0, 2)], 42, 0));
  assert.ok(!dataset.matches(pairs.slice(2), 42, 0));
  assert.ok(!dataset.matches(pairs.with(1, pairs[3]!), 42, 0));
});

test('a permutation visits every key once, in an order that depends on the seed', () => {
  for (const keys of [1, 2, 1000, 4096, 30_030]) {
    const permute = createPermutation(keys, 5);
    const visited = Array.from({ length: keys }, (_, index) => permute(index)).sort((a, b) => a - b);
    assert.deepEqual(visited, [...visited.keys()]);
  }
  assert.notEqual(createPermutation(1e6, 1)(0), createPermutation(1e6, 2)(0));
});

test("key frequencies follow Zipf's law", () => {
  const [keys, draws] = [100_000, 200_000];
  let drawn = 0;
  const chooseKey = zipfianKeys(keys, () => drawn++ / draws);
  const counts = new Uint32Array(keys);
  while (drawn < draws) counts[chooseKey()]!++;
  const weights = Array.from({ length: keys }, (_, rank) => (rank + 1) ** -ZIPFIAN_THETA);
  const sum = (numbers: Iterable<number>): number => [...numbers].reduce((total, one) => total + one, 0);
  assert.equal(sum(counts), draws);
  assert.ok(sum(counts.slice(0, 100)) < draws / 10, 'the popular keys are scrambled');
  counts.sort().reverse();
  for (const top of [1, 100, 10_000]) {
    const expected = sum(weights.slice(0, top)) / sum(weights);
    const actual = sum(counts.slice(0, top)) / draws;
    assert.ok(Math.abs(actual / expected - 1) < 0.05, `top ${top}: ${actual}, expected ${expected}`);
  }
});

test('option values are parsed, and invalid ones are usage errors', () => {
  const given = (value: string) => new OptionValues({ name: value });
  assert.deepEqual(
    ['4096', '256MiB', '1.5GB'].map((value) => given(value).bytes('name')),
    [4096, 256 << 20, 1.5e9],
  );
  assert.deepEqual(given('c,a').list('name', ['a', 'b', 'c']), ['a', 'c']);
  for (const value of ['', '0', 'GB', '3 apples'])
    assert.throws(() => given(value).bytes('name'), isUsageError);
  for (const value of ['', '-1', '2s']) assert.throws(() => given(value).number('name'), isUsageError);
  assert.throws(() => given('1.5').count('name'), isUsageError);
  assert.throws(() => given('a,d').list('name', ['a', 'b']), isUsageError);
});
