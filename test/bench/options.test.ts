/** Tests the defaults and error messages of `npm run bench`. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseBaselineOptions } from '../../bench/throughput/options.js';

test('the defaults cover baselines, loads and rounds, with clients on the leader node', () => {
  const options = parseBaselineOptions([]);
  assert.deepEqual(options.baselines, ['redis-wait', 'redis-async', 'etcd', 'protocol-only']);
  assert.deepEqual([options.conns, options.pipeline, options.mix], [[1, 50, 200], [1, 16], ['set']]);
  assert.deepEqual([options.seconds, options.rounds, options.slots, options.value], [10, 3, 1, 64]);
  assert.deepEqual([options.via, options.leaders, options.rate], ['one', 'one', undefined]);
});

test('leaders are spread by default for cluster clients and for larger clusters', () => {
  assert.equal(parseBaselineOptions(['--via', 'cluster']).leaders, 'spread');
  assert.equal(parseBaselineOptions(['--via', 'cluster', '--leaders', 'one']).leaders, 'one');
  assert.equal(parseBaselineOptions(['--nodes', '6', '--hosts', '3']).leaders, 'spread');
});

test('invalid options are rejected with the expected values', () => {
  const rejects = (args: readonly string[], pattern: RegExp): void =>
    assert.throws(() => parseBaselineOptions(args), pattern);
  rejects(['--peers', 'redis'], /--baselines: "redis" is not valid, expected redis-wait, redis-async/);
  rejects(['--conns', '50,many'], /--conns: "many" is not valid, expected an integer from 1 to 10000/);
  rejects(['--mix', '90/20'], /mix: "90\/20" is not one of set, get/);
  rejects(['--via', 'two'], /--via: "two" is not valid, expected one, other, leader, all, cluster/);
  rejects(['--rate', '0'], /--rate: "0" is not valid, expected an integer from 1/);
  rejects(['--round', '1'], /--round/);
  rejects(['--nodes', '6', '--leaders', 'one'], /--leaders: with 6 nodes, no node can lead all slots/);
});
