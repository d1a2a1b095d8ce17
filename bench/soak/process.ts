/** Runs the `talus` command of a given build with the data directory of a given machine. */
import { Child, type ChildOptions } from '../../testkit/child.js';

const children = new Set<Child>();

/** Kills every process that `startTalus` has started. The signals are sent synchronously. */
export async function killAll(): Promise<void> {
  await Promise.all([...children].map((child) => child.stop('SIGKILL')));
}

export function startTalus(
  program: string,
  dataDir: string,
  args: readonly string[],
  options: ChildOptions,
): Child {
  // An inherited variable such as TALUS_PM would point the command at another cluster.
  const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith('TALUS_'));
  const env = { ...Object.fromEntries(inherited), TALUS_DATA_DIR: dataDir };
  const child = new Child([process.execPath, program, ...args], { ...options, env });
  children.add(child);
  void child.done.then(() => children.delete(child));
  return child;
}
