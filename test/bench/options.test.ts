/** What `npm run bench` refuses, and in which words. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseBaselineOptions } from '../../bench/throughput/options.js';

test('without options: the default peers, loads and rounds, clients at the node that leads', () => {
  const options = parseBaselineOptions([]);
  assert.deepEqual(options.baselines, ['redis-wait', 'redis-async', 'etcd', 'protocol-only']);
  assert.deepEqual([options.conns, options.pipeline, options.mix], [[1, 50, 200], [1, 16], ['set']]);
  assert.deepEqual([options.seconds, options.rounds, options.slots, options.value], [10, 3, 1, 64]);
  assert.deepEqual([options.via, options.leaders, options.rate], ['one', 'one', undefined]);
});

test('cluster clients find leaders spread, unless told otherwise', () => {
  assert.equal(parseBaselineOptions(['--via', 'cluster']).leaders, 'spread');
  assert.equal(parseBaselineOptions(['--via', 'cluster', '--leaders', 'one']).leaders, 'one');
  assert.equal(parseBaselineOptions(['--nodes', '6', '--hosts', '3']).leaders, 'spread');
});

test('what cannot be is refused with what was expected', () => {
  const rejects = (args: readonly string[], words: RegExp): void =>
    assert.throws(() => parseBaselineOptions(args), words);
  rejects(['--peers', 'redis'], /--baselines: "redis" is not valid, expected redis-wait, redis-async/);
  rejects(['--conns', '50,many'], /--conns: "many" is not valid, expected an integer from 1 to 10000/);
  rejects(['--mix', '90/20'], /mix: "90\/20" is not one of set, get/);
  rejects(['--via', 'two'], /--via: "two" is not valid, expected one, other, all, cluster/);
  rejects(['--rate', '0'], /--rate: "0" is not valid, expected an integer from 1/);
  rejects(['--round', '1'], /--round/);
  rejects(['--nodes', '6', '--leaders', 'one'], /--leaders: with 6 nodes, no node can lead all slots/);
});
