/**
 * Detects when the npm process that launched `talus start` exits.
 *
 * `npx talus start` runs the command in a shell that npm spawns. A signal sent to npm terminates that shell
 * at most, which would leave the cluster running. The launcher therefore monitors npm and stops when npm
 * exits.
 */
import { readFile } from 'node:fs/promises';
import { type Env, pause } from '../../runtime/env.js';

const POLL_MS = 500;
/** Number of ancestors to check: npm's shell, then npm itself. */
const ANCESTOR_DEPTH_MAX = 2;

/**
 * Resolves when the npm process that runs this command exits. Never resolves if the command was not started
 * by npm, or if the npm script put it in the background.
 */
export async function waitForNpmExit(
  env: Pick<Env, 'after'>,
  { npm_lifecycle_script: script }: NodeJS.ProcessEnv = process.env,
): Promise<void> {
  const npmPid =
    script === undefined || /(^|[^&])&([^&]|$)/.test(script) ? undefined : await findNpmAncestor();
  if (npmPid === undefined) return new Promise(() => {});
  while (await isNpm(npmPid)) await pause(env, POLL_MS);
}

async function findNpmAncestor(): Promise<number | undefined> {
  let pid = process.ppid;
  for (let depth = 1; depth <= ANCESTOR_DEPTH_MAX; depth++) {
    if (await isNpm(pid)) return pid;
    const [, parent] = /^PPid:\s*(\d+)$/m.exec(await readProcFile(pid, 'status')) ?? [];
    pid = Number(parent);
  }
  return undefined;
}

/** Identifies npm by its process title. A process that has exited has no title. */
async function isNpm(pid: number): Promise<boolean> {
  return /^np[mx]\b/.test(await readProcFile(pid, 'cmdline'));
}

/**
 * Reads a file in /proc/<pid>. Returns an empty string if the process does not exist or the system has no
 * /proc.
 */
function readProcFile(pid: number, name: string): Promise<string> {
  return readFile(`/proc/${pid}/${name}`, 'utf8').catch(() => '');
}
