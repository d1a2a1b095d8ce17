/**
 * Runs short versions of the failover benchmarks, with one fault each. The timings are left to `npm run
 * bench`. These tests only check that the benchmarks run and that every slot whose leader failed accepts
 * writes again.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { run } from '../../testkit/child.js';
import { temporaryDirectory } from '../../testkit/directories.js';

const BENCH = join(packageRoot(), 'dist', 'bench', 'main.js');

async function runBenchmark(context: TestContext, ...args: readonly string[]): Promise<string> {
  const directory = temporaryDirectory(context);
  const outcome = await run(process.execPath, [BENCH, ...args], { environment: { BENCH_OUT: directory } });
  assert.ok([0, 1, 2].includes(outcome.code), outcome.stdout + outcome.stderr);
  assert.equal(outcome.stderr, '');
  return outcome.stdout;
}

test('slots accept writes again after their leader is killed', async (context) => {
  const output = await runBenchmark(context, 'failover', '--kills', '1');
  assert.match(output, /^kill 1, node-\d: [1-9]\d* slots, longest gap \d+ ms$/m);
});

test('slots accept writes again after the network silently drops the packets of their leader', async (context) => {
  const output = await runBenchmark(context, 'drops', '--drops', '1');
  const skipped = /^SKIPPED (.*)$/m.exec(output)?.[1];
  if (skipped !== undefined) return context.skip(skipped);
  assert.match(output, /^drop 1, node-\d: [1-9]\d* slots, longest gap \d+ ms$/m);
});
