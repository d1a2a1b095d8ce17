/**
 * Builds the command tree of the `talus` CLI. Each command is registered by its own file.
 *
 * Commands load their dependencies with dynamic imports when they run. Otherwise a node would load the
 * placement manager's code, and `talus status` would load the code of both.
 */

import { Command } from 'commander';
import { packageVersion } from '../rpc/grpc/package-root.js';
import { registerCa } from './admin/ca.js';
import { registerCompact } from './admin/compact.js';
import { registerOperations } from './admin/operations.js';
import { registerSlot } from './admin/slots.js';
import { registerTable } from './admin/tables.js';
import { registerUser } from './admin/users.js';
import { addOptionChecks } from './common/option-checks.js';
import { registerConfig } from './config/check-command.js';
import { registerBackup } from './data-transfer/backup.js';
import { registerExport } from './data-transfer/export.js';
import { registerImport } from './data-transfer/import.js';
import { registerBinlog } from './diagnostics/binlog.js';
import { registerDoctor } from './diagnostics/doctor.js';
import { registerSalvage } from './diagnostics/salvage.js';
import { registerStatus } from './diagnostics/status.js';
import { registerTop } from './diagnostics/top.js';
import { registerVerify } from './diagnostics/verify.js';
import { registerNode } from './server/node.js';
import { registerPm } from './server/pm.js';
import { registerInit } from './setup/init.js';
import { registerJoin } from './setup/join.js';
import { registerJoinToken } from './setup/token-command.js';
import { registerStart } from './start/start.js';

export function createProgram(): Command {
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
  registerStart(program);
  registerInit(program);
  registerJoin(program);
  registerJoinToken(program);
  registerCa(program);
  registerNode(program);
  registerPm(program);
  registerConfig(program);
  registerStatus(program);
  registerTop(program);
  registerDoctor(program);
  registerVerify(program);
  registerCompact(program);
  registerTable(program);
  registerUser(program);
  registerSlot(program);
  registerOperations(program);
  registerImport(program);
  registerExport(program);
  registerBackup(program);
  registerBinlog(program);
  registerSalvage(program);
  return program;
}
