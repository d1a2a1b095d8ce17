/** Runs the Jepsen-style fault harness from a test, as a child process in a temporary directory. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { run } from '../../testkit/child.js';
import { temporaryDirectory } from '../../testkit/directories.js';

const JEPSEN = join(packageRoot(), 'dist', 'jepsen-style', 'main.js');
/** Time allowed in addition to the fault phase, for startup, healing, reading back and checking. */
const OVERHEAD_SECONDS = 600;

/** Runs the harness, asserts that it passes, and returns its output. */
export async function faultRun(
  context: TestContext,
  seconds: number,
  ...args: readonly string[]
): Promise<string> {
  const directory = temporaryDirectory(context);
  const minimum = args.includes('everything') ? [] : ['--operations-min', '500'];
  const options = ['--time', `${seconds}`, ...minimum, '--dir', directory];
  const limits = { timeoutMs: (seconds + OVERHEAD_SECONDS) * 1000 };
  const outcome = await run(process.execPath, [JEPSEN, ...options, ...args], limits);
  assert.equal(outcome.code, 0, outcome.stdout + outcome.stderr);
  assert.match(outcome.stdout, /^passed$/m);
  return outcome.stdout;
}
