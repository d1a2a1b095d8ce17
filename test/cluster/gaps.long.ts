/**
 * The measurements of failover in their short forms: one fault each. What they measure is for `npm run bench`; here they must run,
 * and every slot whose leader was struck must take writes again.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { run } from '../../testkit/child.js';
import { temporaryDirectory } from '../../testkit/directories.js';

const BENCH = join(packageRoot(), 'dist', 'bench', 'main.js');

async function measured(context: TestContext, ...words: readonly string[]): Promise<string> {
  const directory = temporaryDirectory(context);
  const outcome = await run(process.execPath, [BENCH, ...words], { environment: { BENCH_OUT: directory } });
  assert.ok([0, 1, 2].includes(outcome.code), outcome.stdout + outcome.stderr);
  assert.equal(outcome.stderr, '');
  return outcome.stdout;
}

test('a killed leader', async (context) => {
  const said = await measured(context, 'failover', '--kills', '1');
  assert.match(said, /^kill 1, node-\d: [1-9]\d* slots, longest gap \d+ ms$/m);
});

test('a leader cut off from its peers by a network that drops packets in silence', async (context) => {
  const said = await measured(context, 'drops', '--drops', '1');
  const skipped = /^SKIPPED (.*)$/m.exec(said)?.[1];
  if (skipped !== undefined) return context.skip(skipped);
  assert.match(said, /^drop 1, node-\d: [1-9]\d* slots, longest gap \d+ ms$/m);
});
