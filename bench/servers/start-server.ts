/** Starts a server as a child process that does not outlive this one. */
import { Child, findProgram } from '../../testkit/child.js';
import { Unavailable } from './system.js';

const READY_TIMEOUT_MS = 30_000;

/** Resolves when the output matches `ready` or the check passes. Rejects with `NotHere` if there is no such program. */
export async function startServer(
  program: string,
  args: readonly string[],
  ready: RegExp | (() => Promise<boolean>),
): Promise<Child> {
  if (findProgram(program) === undefined) throw new Unavailable(`${program} is not installed`);
  const child = new Child([program, ...args]);
  const kill = (): void => child.signal('SIGKILL');
  process.prependListener('exit', kill);
  void child.done.then(() => process.off('exit', kill));
  await child.waitFor(ready, READY_TIMEOUT_MS);
  return child;
}
