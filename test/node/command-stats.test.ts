/** Tests the command statistics in INFO. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { lookupCommand } from '../../src/commands/core/command-table.js';
import { CommandStats } from '../../src/node/stats/command-stats.js';
import { Rates } from '../../src/node/stats/rates.js';
import { bulk, error } from '../../src/resp/reply.js';
import { SessionHarness, table } from './session-harness.js';

const specOf = (name: string) => lookupCommand([Buffer.from(name)])!;

test('a session counts calls, failed calls and rejected calls', async () => {
  const harness = new SessionHarness(table(0, 'default', 4));
  const client = harness.connect();
  await client.send('SET a 1', 'GET a', 'GET a', 'INCR h', 'LPUSH a 1', 'GET', 'NONSENSE', 'SET a 1 EX 0');
  const stats = new Map(harness.commandStats.commandSection());
  assert.match(
    stats.get('cmdstat_get')!,
    /^calls=2,usec=\d+,usec_per_call=[\d.]+,rejected_calls=1,failed_calls=0$/,
  );
  assert.match(stats.get('cmdstat_set')!, /^calls=2,.*failed_calls=1$/);
  assert.match(stats.get('cmdstat_lpush')!, /^calls=1,.*failed_calls=1$/);
  assert.deepEqual(harness.commandStats.errorSection(), [
    ['errorstat_ERR', 'count=3'],
    ['errorstat_WRONGTYPE', 'count=1'],
  ]);
  assert.equal(harness.commandStats.errorCount, 4);
});

test('commands called by a script are counted, and their errors are counted once', async () => {
  const harness = new SessionHarness(table(0, 'default', 4));
  const client = harness.connect();
  await client.send('SET a x', `EVAL "redis.call('get', KEYS[1]) return redis.pcall('incr', KEYS[1])" 1 a`);
  const stats = new Map(harness.commandStats.commandSection());
  assert.match(stats.get('cmdstat_get')!, /^calls=1,/);
  assert.match(stats.get('cmdstat_incr')!, /^calls=1,.*failed_calls=1$/);
  assert.deepEqual(harness.commandStats.errorSection(), [['errorstat_ERR', 'count=1']]);
});

test('latency percentiles are accurate to one eighth', () => {
  let nowMs = 0;
  const stats = new CommandStats({ monotonicMs: () => nowMs, cachedMonotonicMs: () => nowMs });
  for (let call = 1; call <= 1000; call++) {
    const reply = stats.startCall(specOf('get'), () => {});
    nowMs += call / 1000;
    reply(bulk('x'));
  }
  const [[name, line] = assert.fail()] = stats.latencySection([50, 99, 99.9]);
  assert.equal(name, 'latency_percentiles_usec_get');
  const percentiles = /^p50=([\d.]+),p99=([\d.]+),p99.9=([\d.]+)$/.exec(line)!.slice(1).map(Number);
  [500, 990, 999].forEach((exact, i) => {
    assert.ok(percentiles[i]! >= exact && percentiles[i]! <= exact * 1.13, line);
  });
});

test('a pending WAIT counts as blocked, and the number of distinct error codes is limited', () => {
  const stats = new CommandStats({ monotonicMs: () => 0, cachedMonotonicMs: () => 0 });
  const reply = stats.startCall(specOf('wait'), () => {});
  stats.startCall(specOf('get'), () => {});
  assert.equal(stats.waitCommandCount, 1);
  reply(bulk(''));
  assert.equal(stats.waitCommandCount, 0);
  for (let code = 0; code < 1000; code++) stats.recordRejection(undefined, error(`CODE${code} x`));
  const section = stats.errorSection();
  assert.ok(section.length < 200);
  assert.ok(section.some(([name]) => name === 'errorstat_OTHER'));
});

test('rates cover at least one second, regardless of how often they are read', () => {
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
