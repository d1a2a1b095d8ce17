/**
 * Runs a node in the current process, together with the built-in placement manager (PM) if the configuration
 * enables it. Used by `talus node`, `talus init` and `talus join`.
 */
import type { NodeConfig } from '../../node/config/config.js';
import { detectAddress } from '../config/node-directory.js';

/**
 * Runs the node until SIGTERM or SIGINT. Rejects with a one-line error if the node cannot start.
 * `initialNotes` are messages about the configuration to write to the log.
 */
export async function runNodeProcess(
  storedConfig: NodeConfig,
  initialNotes: readonly string[] = [],
): Promise<void> {
  const notes = [...initialNotes];
  const config = await detectAddress(storedConfig, notes);
  if (config.bootstrap && !config.manager)
    throw new Error(
      'bootstrap: only nodes that run the built-in placement manager can bootstrap a cluster: set manager to true',
    );
  const { runNode } = await import('../../node/process.js');
  if (!config.manager) return runNode(config, notes);
  const { startBuiltInPm } = await import('../../pm/built-in.js');
  await runNode(config, notes, undefined, (node) => startBuiltInPm(config, node));
}
