/**
 * Runs a node as its configuration says: alone, or with the placement manager that it carries.
 */
import type { NodeConfig } from '../../node/config/config.js';
import { detectAddress } from '../config/node-directory.js';

/** Runs until SIGTERM or SIGINT. Rejects with one line when it can't start. `notes` on the configuration go into the log. */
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
