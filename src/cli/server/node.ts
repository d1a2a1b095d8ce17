/**
 * Implements `talus node`, which runs one node in the foreground. Its subcommands for managing the cluster's
 * nodes are in `cli/admin/nodes.ts`.
 */
import type { Command } from 'commander';
import { nodeConfigSchema } from '../../node/config/config.js';
import { addConfigOptions, loadConfig } from '../../runtime/config.js';
import { registerNodeSubcommands } from '../admin/nodes.js';
import { runNodeProcess } from './node-process.js';

export function registerNode(program: Command): void {
  const command = program
    .command('node')
    .description("run a node in the foreground, or manage the cluster's nodes")
    .enablePositionalOptions();
  registerNodeSubcommands(command);
  addConfigOptions(command, nodeConfigSchema).action(async (options: { readonly config?: string }) => {
    const notes: string[] = [];
    const config = loadConfig(nodeConfigSchema, {
      file: options.config,
      flags: { ...options },
      env: process.env,
      note: (line) => notes.push(line),
    });
    await runNodeProcess(config, notes);
    // Exit explicitly, so that a library's timer cannot keep the process alive after the node has stopped.
    process.exit(0);
  });
}
