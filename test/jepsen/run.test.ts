/**
 * Complete runs against a mock store. The harness must detect each injected error, and must pass the store
 * when it behaves correctly.
 */
import assert from 'node:assert/strict';
import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { parseOptions, type WorkloadName } from '../../jepsen-style/options.js';
import { type CheckResult, overallVerdict } from '../../jepsen-style/report.js';
import { newWorkload, Run } from '../../jepsen-style/run.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { type Fault, FaultyStore } from './faulty-store.js';

/** A run of a fixed duration would inject too few errors on a busy machine. */
const COMMANDS_PER_RUN = 10_000;

interface RunSummary {
  readonly verdict: CheckResult['verdict'];
  readonly failed: readonly string[];
  readonly isKept: boolean;
}

/**
 * Uses six clients. Five share a key, and the sixth has its own, so that concurrency cannot mask an error.
 */
async function runAgainstStore(
  t: TestContext,
  workload: WorkloadName,
  fault: Fault,
  more: string[] = [],
): Promise<RunSummary> {
  const store = new FaultyStore(fault);
  const directory = temporaryDirectory();
  t.after(() => {
    store.close();
    rmSync(directory, { recursive: true, force: true });
  });
  const nodes = await Promise.all([store.listen(), store.listen(), store.listen()]);
  const against = nodes.map(({ host, port }) => `${host}:${port}`).join(',');
  const sizes = ['--operations-min', '100', '--clients', '6'];
  const args = ['--against', against, ...sizes, '--workload', workload, ...more];
  const options = { ...parseOptions(args, 1), timeMs: 0 };
  const load = newWorkload(workload);
  const drive = load.drive.bind(load);
  load.drive = (context) => drive(context, () => store.commands >= COMMANDS_PER_RUN);
  const run = new Run(options, load, join(directory, 'run'), () => {});
  const results = await run.runAndCheck();
  const failed = results.filter((result) => result.verdict === 'fail').map((result) => result.check);
  return {
    verdict: overallVerdict(results),
    failed,
    isKept: existsSync(join(directory, 'run', 'history.ndjson')),
  };
}

test('a correct store passes both workloads, and the files of the run are deleted', async (t) => {
  assert.deepEqual(await runAgainstStore(t, 'register', 'none'), {
    verdict: 'pass',
    failed: [],
    isKept: false,
  });
  assert.deepEqual(await runAgainstStore(t, 'set-counter', 'none'), {
    verdict: 'pass',
    failed: [],
    isKept: false,
  });
});

test('lost writes fail both workloads, and the history is kept', async (t) => {
  assert.deepEqual(await runAgainstStore(t, 'register', 'lost write'), {
    verdict: 'fail',
    failed: ['linearizable'],
    isKept: true,
  });
  assert.deepEqual(await runAgainstStore(t, 'set-counter', 'lost write'), {
    verdict: 'fail',
    failed: ['set'],
    isKept: true,
  });
});

test('stale reads fail the register workload', async (t) => {
  assert.deepEqual((await runAgainstStore(t, 'register', 'stale read')).failed, ['linearizable']);
});

test('an increment that is applied twice fails the counter check', async (t) => {
  assert.deepEqual((await runAgainstStore(t, 'set-counter', 'increment twice')).failed, ['counter']);
});

test('a rejected write that took effect fails both workloads', async (t) => {
  assert.deepEqual((await runAgainstStore(t, 'register', 'refused, yet done')).failed, ['linearizable']);
  assert.deepEqual((await runAgainstStore(t, 'set-counter', 'refused, yet done')).failed, ['set']);
});

test('atomic transactions pass, and partially applied ones fail', async (t) => {
  for (const workload of ['strict', 'append', 'bank'] as const)
    assert.deepEqual((await runAgainstStore(t, workload, 'none')).failed, []);
  for (const workload of ['strict', 'append'] as const)
    assert.deepEqual((await runAgainstStore(t, workload, 'half a transaction')).failed, ['one order']);
  assert.deepEqual((await runAgainstStore(t, 'bank', 'half a transaction')).failed, ['bank']);
});

test('a reply that belongs to another command is detected', async (t) => {
  assert.ok((await runAgainstStore(t, 'register', 'swapped reply')).failed.includes('replies'));
});

test('an injected stale read fails a run against a correct store', async (t) => {
  const { verdict, failed } = await runAgainstStore(t, 'register', 'none', ['--plant', 'stale-read']);
  assert.equal(verdict, 'fail');
  assert.deepEqual(failed, ['linearizable']);
});

test('a run with too few operations is invalid', async (t) => {
  assert.equal(
    (await runAgainstStore(t, 'register', 'none', ['--operations-min', '100000000'])).verdict,
    'invalid',
  );
});
