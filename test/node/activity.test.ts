/**
 * Tests the activity that a node reports to PM and Prometheus. The deltas must add up to the real totals,
 * even if the INFO counters are reset.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Registry } from 'prom-client';
import { lookupCommand } from '../../src/commands/core/command-table.js';
import { ActivityReader } from '../../src/node/admin/activity.js';
import { commandMetrics } from '../../src/node/stats/command-metrics.js';
import { CommandStats } from '../../src/node/stats/command-stats.js';
import { SlowLog } from '../../src/node/stats/slow-log.js';
import { bulk, error } from '../../src/resp/reply.js';

const CALLER = { connection: { remoteAddress: '127.0.0.1:1' }, name: '', context: { databaseId: 0 } };

class ActivityHarness {
  nowMs = 1000;
  readonly commandStats = new CommandStats({
    monotonicMs: () => this.nowMs,
    cachedMonotonicMs: () => this.nowMs,
  });
  readonly slowCalls = new SlowLog({ slowlogLogSlowerThan: 0, slowlogMaxLen: 128 }, () => this.nowMs);
  readonly runCounts = new Map([[7, { runs: 0, crossSlotRuns: 0 }]]);
  isLeader = true;
  isSampling = false;
  setSampling = (isSampling: boolean): void => {
    this.isSampling = isSampling;
  };
  readonly reader = new ActivityReader({
    view: {
      ...{ commandStats: this.commandStats, slowCalls: this.slowCalls, costs: this },
      hotKeys: { isOn: false, report: undefined, start: () => {}, stop: () => {}, reset: () => {} },
    },
    stats: {
      cpu: () => ({ user: this.nowMs * 500, system: 0 }),
      loop: () => ({ iterations: 0, busyMs: this.nowMs / 4 }),
      machineIdleMs: () => this.nowMs * 2,
      memoryBytes: () => 100,
      connections: () => 2,
    },
    disk: () => ({ diskFreeBytes: 1, diskBytes: 2 }),
    monotonicMs: () => this.nowMs,
    node: () =>
      ({
        replicas: { diskLow: false, get: (id: number) => (id === 7 ? this : undefined) },
        readiness: { reasons: () => [] },
      }) as never,
  });

  call(name: string, micros: number, reply = bulk('x')): void {
    const finish = this.commandStats.startCall(lookupCommand([Buffer.from(name)])!, () => {});
    this.nowMs += micros / 1000;
    finish(reply);
  }

  take() {
    this.nowMs += 1000;
    return this.reader.take()!;
  }
}

test('each report contains only the activity since the previous one', () => {
  const harness = new ActivityHarness();
  harness.call('get', 100);
  harness.call('get', 100, error('ERR no'));
  harness.runCounts.get(7)!.runs += 2;
  harness.runCounts.get(7)!.crossSlotRuns += 1;
  const first = harness.take();
  assert.deepEqual(
    first.commands.map(({ name, calls, failed }) => [name, calls, failed]),
    [['get', 2, 1]],
  );
  assert.deepEqual(first.errors, [{ code: 'ERR', count: 1 }]);
  assert.deepEqual(first.slots, [{ groupId: 7, commands: 2, crossSlotCommands: 1, cuts: [] }]);
  assert.equal(first.process!.cpuMs, 500);
  const second = harness.take();
  assert.deepEqual([second.commands, second.errors, second.slots], [[], [], []]);
  assert.equal(harness.reader.take(), undefined, 'an immediate second report is skipped');
});

test('commands applied as a follower are not reported, even after the replica becomes leader', () => {
  const harness = new ActivityHarness();
  harness.isLeader = false;
  harness.runCounts.get(7)!.runs += 100;
  assert.deepEqual(harness.take().slots, []);
  harness.isLeader = true;
  harness.runCounts.get(7)!.runs += 1;
  assert.deepEqual(harness.take().slots, [{ groupId: 7, commands: 1, crossSlotCommands: 0, cuts: [] }]);
});

test('slow commands are reported once, with long argument lists truncated', () => {
  const harness = new ActivityHarness();
  const long = Array.from({ length: 20 }, (_, at) => Buffer.from(`word-${at}`));
  harness.slowCalls.record('mset', 50, long, CALLER);
  const [slow] = harness.take().slowCommands;
  assert.deepEqual([slow!.words.length, `${slow!.words.at(-1)}`], [9, '...']);
  assert.deepEqual(harness.take().slowCommands, []);
  harness.slowCalls.record('get', 50, [Buffer.from('get')], CALLER);
  assert.equal(harness.take().slowCommands.length, 1);
});

test('blocking commands report no latency', () => {
  const harness = new ActivityHarness();
  harness.call('blpop', 0);
  const [blpop] = harness.take().commands;
  assert.deepEqual([blpop!.calls, blpop!.latencies], [1, []]);
});

test('metrics are not affected by CONFIG RESETSTAT, and latencies form a valid histogram', async () => {
  const harness = new ActivityHarness();
  const registry = new Registry();
  commandMetrics(registry, () => harness.commandStats);
  harness.call('get', 100);
  harness.call('get', 5000);
  await registry.metrics();
  harness.commandStats.reset();
  harness.call('get', 100, error('ERR no'));
  const text = await registry.metrics();
  const value = (name: string): string | undefined => text.split('\n').find((line) => line.startsWith(name));
  assert.equal(value('talus_commands_total'), 'talus_commands_total{command="get"} 3');
  assert.equal(value('talus_errors_total'), 'talus_errors_total{code="ERR"} 1');
  assert.match(text, /^# TYPE talus_command_seconds histogram$/m);
  const bucket = (le: string): string => `talus_command_seconds_bucket{command="get",le="${le}"}`;
  assert.equal(value(bucket('0.000128')), `${bucket('0.000128')} 2`);
  assert.equal(value(bucket('0.008192')), `${bucket('0.008192')} 3`);
  assert.equal(value(bucket('+Inf')), `${bucket('+Inf')} 3`);
  assert.equal(value('talus_command_seconds_sum'), 'talus_command_seconds_sum{command="get"} 0.0052');
});
