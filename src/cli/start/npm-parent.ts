/**
 * `npx talus start` runs the command in a shell of npm's, and a signal for npm ends that shell at most: the cluster would go on alone. So the
 * launcher watches npm itself, and stops when it has gone.
 */
import { readFile } from 'node:fs/promises';
import { type Env, pause } from '../../runtime/env.js';

const POLL_MS = 500;
/** npm, its shell, this process. */
const ANCESTOR_DEPTH_MAX = 2;

/** Resolves when the npm that runs this command has ended; never where there is none, or its script left this command in the background. */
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

/** Recognizes npm by its process title, which an ended process no longer has. */
async function isNpm(pid: number): Promise<boolean> {
  return /^np[mx]\b/.test(await readProcFile(pid, 'cmdline'));
}

/** A file of /proc; empty when the system has no such files, or no such process. */
function readProcFile(pid: number, name: string): Promise<string> {
  return readFile(`/proc/${pid}/${name}`, 'utf8').catch(() => '');
}
