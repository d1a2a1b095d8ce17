/** Runs a test file or a batch with a time limit, and removes the processes and files that it leaves behind. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, closeSync, mkdtempSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { removeDirectory } from '../../testkit/directories.js';
import { processesInheriting, signal, waitForExit } from '../../testkit/processes.js';
import { batchModule } from './batches.js';
import type { TestOutcome } from './reporter.js';
import type { FileResult } from './results.js';

/** With V8's default, the simulator and the models spend much of their time in minor garbage collections. */
const SEMI_SPACE = '--max-semi-space-size=64';
const REPORTER = new URL('./reporter.js', import.meta.url).href;
const EXIT_TIMEOUT_MS = 10_000;

export interface FileOptions {
  readonly logPath: string;
  readonly timeoutMs: number;
  readonly interrupt?: AbortSignal;
}

export async function runFile(
  paths: readonly string[],
  { logPath, timeoutMs, interrupt }: FileOptions,
): Promise<FileResult> {
  const startedMs = performance.now();
  const scratch = mkdtempSync(join(tmpdir(), 'talus-'));
  // Some tests start programs as another user.
  chmodSync(scratch, 0o1777);
  const path = paths.length === 1 ? paths[0]! : join(scratch, 'batch.mjs');
  if (paths.length > 1) writeFileSync(path, batchModule(paths));
  const report = join(scratch, 'outcomes.jsonl');
  writeFileSync(report, '');
  const reporters = [
    ['--test-reporter=spec', '--test-reporter-destination=stdout'],
    [`--test-reporter=${REPORTER}`, `--test-reporter-destination=${report}`],
  ].flat();
  const log = openSync(logPath, 'w');
  const child = spawn(process.execPath, [SEMI_SPACE, '--test', ...reporters, path], {
    env: { ...process.env, TMPDIR: scratch, NODE_TEST_CONTEXT: undefined },
    stdio: ['ignore', log, log],
  });
  closeSync(log);

  const problem = await new Promise<string | undefined>((resolve, reject) => {
    const onInterrupt = (): void => resolve('interrupted');
    const timer = setTimeout(resolve, timeoutMs, `timed out after ${timeoutMs / 1000} s`);
    interrupt?.addEventListener('abort', onInterrupt);
    once(child, 'exit').then(([code, signalName]) => {
      clearTimeout(timer);
      interrupt?.removeEventListener('abort', onInterrupt);
      resolve(code === 0 ? undefined : `exited with ${code ?? signalName}`);
    }, reject);
  });
  const hasExited = child.exitCode !== null;
  await killAll(`TMPDIR=${scratch}`);

  const lines = readFileSync(report, 'utf8').split('\n').slice(0, -1);
  const tests = lines.map((line): TestOutcome => JSON.parse(line));
  if (problem !== undefined && !(hasExited && statusOf(tests) === 'failed'))
    tests.push({ name: problem, status: 'failed' });
  try {
    removeDirectory(scratch);
  } catch (error) {
    tests.push({ name: `could not clean up: ${(error as Error).message}`, status: 'failed' });
  }
  return { status: statusOf(tests), seconds: Math.round(performance.now() - startedMs) / 1000, tests };
}

/** Finds the processes by their environment, which they keep when they are orphaned or leave the process group. */
async function killAll(variable: string): Promise<void> {
  // A process may start another one before it is killed.
  for (let pids = processesInheriting(variable); pids.length > 0; pids = processesInheriting(variable)) {
    for (const pid of pids) signal(pid, 'SIGKILL');
    const exits = await Promise.all(pids.map((pid) => waitForExit(pid, EXIT_TIMEOUT_MS)));
    if (exits.includes(false)) return;
  }
}

function statusOf(tests: readonly TestOutcome[]): FileResult['status'] {
  if (tests.some(({ status }) => status === 'failed')) return 'failed';
  return tests.some(({ status }) => status === 'passed') ? 'passed' : 'skipped';
}
