/**
 * Random worlds of the short form: each seed is another one, and one in ten runs twice and must leave the same trace.
 * `npm run sim -- --short --seed N` plays one again.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { jobsOf, runBatch } from './batch.js';
import { simulate } from './simulate.js';
import { floorsOf } from './swarm.js';
import { Totals } from './totals.js';

/** seeds.long.ts runs many more. */
const SEEDS = 20;
/** Whatever makes two runs differ shows in many seeds; `npm run sim` runs each of them twice. */
const TWICE_EVERY = 10;

/** What so many seeds must have met, or they prove little. */
const MUST_HAVE_MET = [
  'commands done',
  'commands refused',
  'commands unknown',
  'leaders elected',
  'votes refused',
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
  'newcomers elected',
  'snapshot begin',
  'snapshot cancel',
  'snapshot busy',
  'snapshots installed',
  'pages compared',
  'replica digests compared',
  'words given',
];

test(`${SEEDS} random worlds keep every promise, and some of them twice in the same way`, async () => {
  const totals = new Totals(floorsOf('short'));
  const failures: string[] = [];
  await runBatch({
    jobs: jobsOf(1, SEEDS, { form: 'short' }, TWICE_EVERY),
    // Other test files have the other cores, and each worker compiles the program anew.
    workers: 1,
    take: (report) => {
      totals.add(report);
      if (report.kind === 'failed') failures.push(`seed ${report.seed}: ${report.message}`);
      return false;
    },
  });
  assert.deepEqual(failures, []);
  assert.deepEqual(totals.shortcomings(), []);
  assert.deepEqual(
    MUST_HAVE_MET.filter((what) => !totals.counters.has(what)),
    [],
  );
});

test('draining the microtasks at once is the same as a turn of the event loop for each event', async () => {
  for (const seed of [1, 2, 3]) {
    const { traceHash } = await simulate(seed, { form: 'short' });
    assert.equal((await simulate(seed, { form: 'short', turnEach: true })).traceHash, traceHash);
  }
});

test('a world without some of its faults, clients and commands is a world too, and the same one twice', async () => {
  const smaller = { form: 'short', faults: [1, 3], clients: [2], commands: 20 } as const;
  const { traceHash, faults } = await simulate(5, smaller);
  assert.equal((await simulate(5, smaller)).traceHash, traceHash);
  assert.ok(faults.length <= 2);
});
