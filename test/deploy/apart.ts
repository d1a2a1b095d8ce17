/** Runs a test's program in namespaces of its own: with its own network and mounts, and so with the usual ports and paths. Needs root. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';

/** All processes that the program has started end with it. */
const APART = ['--net', '--mount', '--pid', '--fork', '--mount-proc', '--kill-child'];
const SHOWN_MAX = 6000;

/** Fails with the end of the program's output unless it exits with 0. */
export function runApart(program: URL, ...words: readonly string[]): void {
  const command = [...APART, process.execPath, fileURLToPath(program), ...words];
  const { status, stdout, stderr } = spawnSync('unshare', command, { encoding: 'utf8', maxBuffer: 1 << 28 });
  assert.equal(status, 0, `${stdout.slice(-SHOWN_MAX)}${stderr.slice(-SHOWN_MAX)}`);
}
