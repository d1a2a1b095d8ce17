/**
 * Runs a node in the current process, together with the built-in placement manager (PM) if the configuration
 * enables it. On a machine with several nodes, runs their supervisor instead. Used by `talus node`,
 * `talus init` and `talus join`.
 */
import type { NodeConfig } from '../../node/config/config.js';
import { isSupervised } from '../../node/supervisor-link.js';
import { localNodeNumbers } from '../config/local-nodes.js';
import { detectAddress } from '../config/node-directory.js';
import type { NodeLaunch } from '../start/supervisor.js';

/**
 * Runs the node until SIGTERM or SIGINT. Rejects with a one-line error if the node cannot start.
 * `initialNotes` are messages about the configuration to write to the log.
 */
export async function runNodeProcess(
  storedConfig: NodeConfig,
  initialNotes: readonly string[] = [],
  launch: NodeLaunch = { args: process.argv.slice(2) },
): Promise<void> {
  const notes = [...initialNotes];
  // The supervisor detects the address once for all of its nodes.
  const config = isSupervised() ? storedConfig : await detectAddress(storedConfig, notes);
  if (!isSupervised() && localNodeNumbers(config).length > 1)
    return (await import('../start/supervisor.js')).runSupervisor(config, notes, launch);
  if (config.bootstrap && !config.manager)
    throw new Error(
      'bootstrap: only nodes that run the built-in placement manager can bootstrap a cluster: set manager to true',
    );
  const { runNode } = await import('../../node/process.js');
  if (!config.manager) return runNode(config, notes);
  const { startBuiltInPm } = await import('../../pm/built-in.js');
  await runNode(config, notes, undefined, (node) => startBuiltInPm(config, node));
}
