/**
 * Processes as the operating system sees them: started, signalled by pid, waited for.
 *
 * A signal goes only to a process that the harness started or that a process of its own wrote a pid file for,
 * and, where /proc can tell, only while that pid still belongs to such a process: pids are used again.
 */
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';

const POLL_MS = 20;

export function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM';
  }
  return !isZombie(pid);
}

/** Dead, and only waiting for its parent to ask how it ended. */
function isZombie(pid: number): boolean {
  const stat = readProcessFile(pid, 'stat');
  return stat?.slice(stat.lastIndexOf(')') + 2, stat.lastIndexOf(')') + 3) === 'Z';
}

/** True unless /proc says that the pid belongs to a program with none of `marks` in its command line. */
export function mayBeOurs(pid: number, marks: readonly string[]): boolean {
  const commandLine = readProcessFile(pid, 'cmdline');
  return commandLine === undefined || marks.some((mark) => commandLine.includes(mark));
}

function readProcessFile(pid: number, name: string): string | undefined {
  try {
    return readFileSync(`/proc/${pid}/${name}`, 'utf8');
  } catch {
    return undefined;
  }
}

/** False when it is already gone. */
export function signal(pid: number, name: NodeJS.Signals): boolean {
  try {
    return process.kill(pid, name);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ESRCH') return false;
    throw error;
  }
}

export async function waitForExit(pid: number, timeoutMs: number): Promise<boolean> {
  return waitUntil(() => !isAlive(pid), timeoutMs);
}

/** Asks until the answer is yes; false when the time is over. */
export async function waitUntil(
  question: () => boolean | Promise<boolean>,
  timeoutMs: number,
  pollMs = POLL_MS,
): Promise<boolean> {
  const deadlineMs = performance.now() + timeoutMs;
  while (!(await question())) {
    if (performance.now() > deadlineMs) return false;
    await sleep(pollMs);
  }
  return true;
}
