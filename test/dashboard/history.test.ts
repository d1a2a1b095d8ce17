/**
 * Tests PM's one-hour activity history. It must be accurate even for late reports, and bounded in size for
 * any cluster.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Activity, CommandActivity } from '../../src/cluster/activity.js';
import type { TableInfo } from '../../src/cluster/topology.js';
import { ActivityHistory, stepAt } from '../../src/pm/dashboard/history.js';
import { HEAT_STEP_MS, SlotHeat, slotsPerRow } from '../../src/pm/dashboard/slot-heat.js';
import { HOUR_MS, STEP_MS, STEPS } from '../../src/pm/dashboard/time-series.js';
import { latencyBucket } from '../../src/util/latency-histogram.js';

const SECOND = 1000;

function commandActivity(name: string, micros: readonly number[], failed = 0): CommandActivity {
  return {
    name,
    calls: micros.length,
    failed,
    latencies: micros.flatMap((latency) => [latencyBucket(latency), 1]),
  };
}

function activity(changes: Partial<Activity> = {}): Activity {
  const nothing = { commands: [], errors: [], slots: [], slowCommands: [], process: null };
  return { spanMs: SECOND, ...nothing, ...changes };
}

function tableOf(slots: number, tableId = 0): TableInfo {
  const groups = Array.from({ length: slots }, (_, at) => ({ groupId: 1 + at, birthNodeIds: [1] }));
  return { tableId, name: `table-${tableId}`, slots, replicas: 1, mode: 'quorum', groups };
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}

test('calls from all nodes are summed and attributed to the steps in which they happened', () => {
  const history = new ActivityHistory();
  const atMs = 100 * STEP_MS;
  const commands = [commandActivity('get', Array(100).fill(50))];
  // Half of this report's second falls into the previous step.
  history.add(1, atMs + SECOND / 2, activity({ commands }), []);
  history.add(2, atMs + SECOND, activity({ commands }), []);
  assert.deepEqual(history.calls.between(98, 102), [0, 50, 150, 0]);
});

test('activity reported after a PM outage is spread over that period, up to one hour', () => {
  const history = new ActivityHistory();
  const commands = [commandActivity('get', Array(1000).fill(50))];
  history.add(1, 1000 * STEP_MS, activity({ spanMs: 10 * STEP_MS, commands }), []);
  assert.deepEqual(history.calls.between(989, 1001), [0, ...Array(10).fill(100), 0]);
  history.add(1, 5000 * STEP_MS, activity({ spanMs: 50 * HOUR_MS, commands }), []);
  assert.equal(Math.round(sum(history.calls.between(5000 - STEPS, 5001))), 1000);
});

test('activity is discarded after an hour, even if nothing has happened since', () => {
  const history = new ActivityHistory();
  history.add(1, HOUR_MS, activity({ commands: [commandActivity('get', [50])] }), []);
  const step = stepAt(HOUR_MS);
  assert.equal(sum(history.calls.between(0, step + 1)), 1);
  history.add(1, 2 * HOUR_MS + STEP_MS, activity(), []);
  assert.equal(sum(history.calls.between(0, step + 2 * STEPS)), 0);
  assert.deepEqual(history.commands.totals(2 * HOUR_MS + STEP_MS, 60).commands, []);
});

test('command percentiles are computed over all nodes', () => {
  const history = new ActivityHistory();
  history.add(1, SECOND, activity({ commands: [commandActivity('get', Array(98).fill(100))] }), []);
  history.add(
    2,
    SECOND,
    activity({ commands: [commandActivity('get', [5000, 9000], 2)], errors: [{ code: 'ERR', count: 2 }] }),
    [],
  );
  const { commands, errors } = history.commands.totals(SECOND, 1);
  const [get] = commands;
  assert.deepEqual([get!.name, get!.calls, get!.failed], ['get', 100, 2]);
  const near = (micros: number, wanted: number): boolean => micros >= wanted && micros <= wanted * 1.13;
  assert.ok(near(get!.latencies.percentile(50), 100) && near(get!.latencies.percentile(99), 5000));
  assert.deepEqual(errors, [['ERR', 2]]);
});

test('the number of distinct command names and error codes is limited', () => {
  const history = new ActivityHistory();
  const commands = Array.from({ length: 5000 }, (_, at) => commandActivity(`command-${at}`, [10]));
  const errors = commands.map(({ name }) => ({ code: name, count: 1 }));
  history.add(1, SECOND, activity({ commands, errors }), []);
  const totals = history.commands.totals(SECOND, 1);
  assert.ok(totals.commands.length <= 101 && totals.errors.length <= 65);
  assert.equal(sum(totals.commands.map(({ calls }) => calls)), 5000);
});

test('load is recorded per slot, or per group of adjacent slots in a large table', () => {
  const history = new ActivityHistory();
  const tables = [tableOf(16_384)];
  const slots = [
    { groupId: 1, commands: 5 },
    { groupId: 2, commands: 6 },
    { groupId: 16_384, commands: 7 },
    { groupId: 99_999, commands: 8 },
  ];
  history.add(1, HEAT_STEP_MS * 10.5, activity({ slots }), tables);
  const rows = history.heat.rowsForTable(0).map((row) => row.at(10));
  assert.equal(slotsPerRow(16_384), 128);
  assert.deepEqual([rows.length, rows[0], rows[127], sum(rows)], [128, 11, 7, 18]);
  history.add(1, HEAT_STEP_MS * 10.6, activity(), [tableOf(4, 1)]);
  assert.deepEqual(history.heat.rowsForTable(0), [], 'a dropped table is forgotten');
});

test('slow commands from all nodes are merged into one list, newest first', () => {
  const history = new ActivityHistory();
  const slow = (atMs: number) => ({
    atMs,
    micros: 20_000,
    words: [Buffer.from('get')],
    address: '',
    clientName: '',
  });
  history.add(1, SECOND, activity({ slowCommands: [slow(30), slow(10)] }), []);
  history.add(
    2,
    SECOND,
    activity({ slowCommands: Array.from({ length: 300 }, (_, at) => slow(20 - at)) }),
    [],
  );
  assert.deepEqual(
    history.slow.slice(0, 3).map(({ nodeId, atMs }) => [nodeId, atMs]),
    [
      [1, 30],
      [2, 20],
      [2, 19],
    ],
  );
  assert.equal(history.slow.length, 256);
});

test('a slot created by a split gets a heat map row, and the other slots keep their history', () => {
  const heat = new SlotHeat();
  const tablesOf = (...groupIds: number[]) => [
    { tableId: 0, groups: groupIds.map((groupId) => ({ groupId })) },
  ];
  const slotActivity = (groupId: number, commands: number) => [{ groupId, commands }];
  heat.add(1000, 1000, slotActivity(1, 5), tablesOf(1));
  heat.add(2000, 1000, slotActivity(2, 7), tablesOf(1, 2));
  assert.deepEqual(
    heat.rowsForTable(0).map((row) => row.at(0)),
    [5, 7],
  );
});
