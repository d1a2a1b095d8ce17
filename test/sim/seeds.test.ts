/**
 * Random simulation runs of the short form. One in ten seeds runs twice and must produce the same trace.
 * Replay a seed with `npm run sim -- --short --seed N`.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createJobs, runBatch } from './batch.js';
import { coverageMinimums } from './scenario.js';
import { simulate } from './simulate.js';
import { Totals } from './totals.js';

/** seeds.long.ts runs many more. */
const SEEDS = 27;
/** Any change of timing shifts the rare events to other seeds, so further seeds run until all have occurred. */
const SEEDS_MAX = 150;
/** Nondeterminism shows up in many seeds, so a sample is enough. `npm run sim` runs every seed twice. */
const TWICE_EVERY = 10;

/** Events that these seeds must cover for the test to be meaningful. */
const REQUIRED_COUNTERS = [
  'commands done',
  'commands refused',
  'commands unknown',
  'strict calls done',
  'strict calls refused',
  'strict calls unknown',
  'leaders elected',
  'votes rejected',
  'unsynced data lost',
  'message lost',
  'message out of order',
  'message repeated',
  'end kill',
  'end drop',
  'end torn',
  'end scattered',
  'fault crashAll',
  'fault crashAtEffect',
  'fault stop',
  'fault partition',
  'fault clog',
  'fault flap',
  'fault pause',
  'fault block',
  'fault clockJump',
  'fault placement',
  'fault transfer',
  'fault diskFull',
  'fault slowDisk',
  'fault membership',
  'fault misroute',
  'slots split',
  'slots merge',
  'added members elected',
  'snapshot begin',
  'snapshot cancel',
  'snapshot busy',
  'snapshots installed',
  'pages compared',
  'replica digests compared',
  'queue values delivered',
  'live value found by garbage collection',
  'value log file collected',
];

test(`${SEEDS} random runs satisfy all invariants, and repeated runs are deterministic`, async () => {
  const totals = new Totals(coverageMinimums('short'));
  const failures: string[] = [];
  const missing = () => REQUIRED_COUNTERS.filter((what) => !totals.counters.has(what));
  await runBatch({
    jobs: createJobs(1, SEEDS_MAX, { form: 'short' }, TWICE_EVERY),
    // Other test files use the other cores, and each worker would have to JIT-compile the program again.
    workers: 1,
    onReport: (report) => {
      totals.add(report);
      if (report.kind === 'failed') failures.push(`seed ${report.seed}: ${report.message}`);
      return report.seed >= SEEDS && missing().length === 0;
    },
  });
  assert.deepEqual(failures, []);
  assert.deepEqual(totals.coverageGaps(), []);
  assert.deepEqual(missing(), []);
});

test('runs that consist mostly of the strict workload are strictly serializable', async () => {
  for (const seed of [1, 2, 3, 4]) await simulate(seed, { form: 'short', isStrict: true });
});

test('draining microtasks synchronously gives the same trace as one event loop iteration per event', async () => {
  for (const seed of [1, 2, 3]) {
    const { traceHash } = await simulate(seed, { form: 'short' });
    assert.equal((await simulate(seed, { form: 'short', turnEach: true })).traceHash, traceHash);
  }
});

test('a run with a subset of its faults, clients and commands passes and is deterministic', async () => {
  const smaller = { form: 'short', faults: [1, 3], clients: [2], commands: 20 } as const;
  const { traceHash, faults } = await simulate(5, smaller);
  assert.equal((await simulate(5, smaller)).traceHash, traceHash);
  assert.ok(faults.length <= 2);
});
