/**
 * Implements `talus pm`, which runs a placement manager (PM) in the foreground. Its subcommands are in
 * `cli/admin/pm-move.ts` and `cli/admin/pm-recover.ts`.
 */
import type { Command } from 'commander';
import { pmConfigSchema } from '../../pm/config.js';
import { addConfigOptions, loadConfig } from '../../runtime/config.js';
import { registerPmMove } from '../admin/pm-move.js';
import { registerPmRecover } from '../admin/pm-recover.js';

export function registerPm(program: Command): void {
  const command = program
    .command('pm')
    .description('run a placement manager (PM) in the foreground, or migrate or recover its metadata')
    .enablePositionalOptions();
  registerPmMove(command);
  registerPmRecover(command);
  addConfigOptions(command, pmConfigSchema).action(async (options: { readonly config?: string }) => {
    const notes: string[] = [];
    const config = loadConfig(pmConfigSchema, {
      file: options.config,
      flags: { ...options },
      env: process.env,
      note: (line) => notes.push(line),
    });
    const { runPm } = await import('../../pm/process.js');
    await runPm(config, notes);
    // Exit explicitly, so that a library's timer cannot keep the process alive after PM has stopped.
    process.exit(0);
  });
}
