/**
 * `talus node`: one node process in the foreground; with a word behind it, something about the cluster's nodes (cli/admin/nodes.ts).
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
    // A library's timer must not keep a stopped node running.
    process.exit(0);
  });
}
