/**
 * Builds the command tree of the `talus` CLI. Each command is registered by its own file.
 *
 * Commands load their dependencies with dynamic imports when they run. Otherwise a node would load the
 * placement manager's code, and `talus status` would load the code of both.
 */

import { Command } from 'commander';
import { packageVersion } from '../rpc/grpc/package-root.js';
import { addOptionChecks } from './common/option-checks.js';

type Register = (program: Command) => void;

/** The commands that each file registers, in the order of the help text. */
const COMMAND_FILES: readonly (readonly [names: readonly string[], load: () => Promise<Register>])[] = [
  [['start'], async () => (await import('./start/start.js')).registerStart],
  [['init'], async () => (await import('./setup/init.js')).registerInit],
  [['join'], async () => (await import('./setup/join.js')).registerJoin],
  [['join-token'], async () => (await import('./setup/token-command.js')).registerJoinToken],
  [['ca'], async () => (await import('./admin/ca.js')).registerCa],
  [['node'], async () => (await import('./server/node.js')).registerNode],
  [['pm'], async () => (await import('./server/pm.js')).registerPm],
  [['config'], async () => (await import('./config/check-command.js')).registerConfig],
  [['status'], async () => (await import('./diagnostics/status.js')).registerStatus],
  [['top'], async () => (await import('./diagnostics/top.js')).registerTop],
  [['doctor'], async () => (await import('./diagnostics/doctor.js')).registerDoctor],
  [['verify'], async () => (await import('./diagnostics/verify.js')).registerVerify],
  [['compact'], async () => (await import('./admin/compact.js')).registerCompact],
  [['table'], async () => (await import('./admin/tables.js')).registerTable],
  [['user'], async () => (await import('./admin/users.js')).registerUser],
  [['slot'], async () => (await import('./admin/slots.js')).registerSlot],
  [['rebalance', 'operation'], async () => (await import('./admin/operations.js')).registerOperations],
  [['import'], async () => (await import('./data-transfer/import.js')).registerImport],
  [['export'], async () => (await import('./data-transfer/export.js')).registerExport],
  [['backup', 'restore'], async () => (await import('./data-transfer/backup.js')).registerBackup],
  [['binlog'], async () => (await import('./diagnostics/binlog.js')).registerBinlog],
  [['salvage'], async () => (await import('./diagnostics/salvage.js')).registerSalvage],
];

/** If `firstArgument` names a command, loads only that command's file, because loading dominates a short run. */
export async function createProgram(firstArgument = ''): Promise<Command> {
  const program = new Command('talus')
    .description('A persistent, Redis-compatible key-value database, replicated with Raft')
    .version(packageVersion())
    // `node` and `pm` either run a process or take a subcommand, so an option must apply to the last command
    // name before it.
    .enablePositionalOptions()
    .addHelpText(
      'after',
      `
Examples:
  talus start                     run a local three-node cluster for development
  talus init                      initialize a cluster and print the command for joining it
  talus node --config node.yaml   run one node from a configuration file
  talus status --watch            watch the status of nodes, tables and slots
  talus top                       show the busiest nodes, slots, commands and keys
  talus node --help               list all node settings

Every node setting can be given as a flag (--port), in the configuration file (port),
or as an environment variable (TALUS_PORT).`,
    );

  addOptionChecks(program);
  const named = COMMAND_FILES.filter(([names]) => names.includes(firstArgument));
  for (const [, load] of named.length > 0 ? named : COMMAND_FILES) (await load())(program);
  return program;
}
