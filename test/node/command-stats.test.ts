/** What INFO counts of commands: on the road that requests take, and figures that add up. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { lookupCommand } from '../../src/commands/core/command-table.js';
import { CommandStats } from '../../src/node/stats/command-stats.js';
import { Rates } from '../../src/node/stats/rates.js';
import { bulk, error } from '../../src/resp/reply.js';
import { SessionWorld, table } from './session-world.js';

const rowOf = (name: string) => lookupCommand([Buffer.from(name)])!;

test('a session counts calls, mistakes, and what it refuses before it runs', async () => {
  const world = new SessionWorld(table(0, 'default', 4));
  const client = world.connect();
  await client.send('SET a 1', 'GET a', 'GET a', 'INCR h', 'LPUSH a 1', 'GET', 'NONSENSE', 'SET a 1 EX 0');
  const stats = new Map(world.commandStats.commandSection());
  assert.match(
    stats.get('cmdstat_get')!,
    /^calls=2,usec=\d+,usec_per_call=[\d.]+,rejected_calls=1,failed_calls=0$/,
  );
  assert.match(stats.get('cmdstat_set')!, /^calls=2,.*failed_calls=1$/);
  assert.match(stats.get('cmdstat_lpush')!, /^calls=1,.*failed_calls=1$/);
  assert.deepEqual(world.commandStats.errorSection(), [
    ['errorstat_ERR', 'count=3'],
    ['errorstat_WRONGTYPE', 'count=1'],
  ]);
  assert.equal(world.commandStats.errorCount, 4);
});

test('what a script calls counts as well, its errors once', async () => {
  const world = new SessionWorld(table(0, 'default', 4));
  const client = world.connect();
  await client.send('SET a x', `EVAL "redis.call('get', KEYS[1]) return redis.pcall('incr', KEYS[1])" 1 a`);
  const stats = new Map(world.commandStats.commandSection());
  assert.match(stats.get('cmdstat_get')!, /^calls=1,/);
  assert.match(stats.get('cmdstat_incr')!, /^calls=1,.*failed_calls=1$/);
  assert.deepEqual(world.commandStats.errorSection(), [['errorstat_ERR', 'count=1']]);
});

test('percentiles are those of the latencies, to an eighth', () => {
  let nowMs = 0;
  const stats = new CommandStats({ monotonicMs: () => nowMs, cachedMonotonicMs: () => nowMs });
  for (let call = 1; call <= 1000; call++) {
    const reply = stats.startCall(rowOf('get'), () => {});
    nowMs += call / 1000;
    reply(bulk('x'));
  }
  const [[name, line] = assert.fail()] = stats.latencySection([50, 99, 99.9]);
  assert.equal(name, 'latency_percentiles_usec_get');
  const figures = /^p50=([\d.]+),p99=([\d.]+),p99.9=([\d.]+)$/.exec(line)!.slice(1).map(Number);
  [500, 990, 999].forEach((exact, i) => {
    assert.ok(figures[i]! >= exact && figures[i]! <= exact * 1.13, line);
  });
});

test('who waits in a command that makes wait is blocked; codes that nobody knows are bounded', () => {
  const stats = new CommandStats({ monotonicMs: () => 0, cachedMonotonicMs: () => 0 });
  const reply = stats.startCall(rowOf('wait'), () => {});
  stats.startCall(rowOf('get'), () => {});
  assert.equal(stats.waitCommandCount, 1);
  reply(bulk(''));
  assert.equal(stats.waitCommandCount, 0);
  for (let code = 0; code < 1000; code++) stats.recordRejection(undefined, error(`CODE${code} x`));
  const section = stats.errorSection();
  assert.ok(section.length < 200);
  assert.ok(section.some(([name]) => name === 'errorstat_OTHER'));
});

test('rates are those of the last second or more, whoever asks in between', () => {
  const rates = new Rates();
  const at = (seconds: number, requests: number): number =>
    rates.perSecond(
      { connectionsAccepted: 0, connectionsRejected: 0, requests, bytesReceived: 0, bytesSent: 0 },
      seconds,
    ).requests;
  at(10, 1000);
  assert.equal(at(11, 1500), 500);
  assert.equal(at(11.5, 1500), 1000 / 3);
  assert.equal(at(13, 1500), 0);
});
