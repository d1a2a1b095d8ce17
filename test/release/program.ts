/** Runs one of the repository's test programs as a test. */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { run } from '../../testkit/child.js';

const TIMEOUT_MS = 3 * 3_600_000;
const SHOWN_LENGTH_MAX = 10_000;

/** The log names the command, so that a failure with a random seed can be repeated. */
export async function assertPasses(context: TestContext, commandLine: string): Promise<void> {
  context.diagnostic(`node ${commandLine}`);
  const { code, stdout, stderr } = await run(process.execPath, commandLine.split(' '), {
    timeoutMs: TIMEOUT_MS,
  });
  assert.equal(code, 0, stdout.slice(-SHOWN_LENGTH_MAX) + stderr.slice(-SHOWN_LENGTH_MAX));
}
