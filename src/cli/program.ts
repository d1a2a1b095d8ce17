/**
 * All commands, each registered by its file. A command imports what only it needs when it runs: else a node would load PM, and
 * `talus status` both.
 */
import { Command } from 'commander';
import { packageVersion } from '../rpc/package-root.js';
import { registerBackup } from './backup.js';
import { registerBinlog } from './binlog.js';
import { registerDoctor } from './doctor.js';
import { registerExport } from './export.js';
import { registerImport } from './import.js';
import { registerInit } from './init.js';
import { registerJoin } from './join.js';
import { registerNode } from './node.js';
import { registerOperations } from './operations.js';
import { registerPm } from './pm.js';
import { registerSlot } from './slot.js';
import { registerStart } from './start.js';
import { registerStatus } from './status.js';
import { registerTable } from './table.js';
import { registerTicket } from './ticket.js';
import { registerTop } from './top.js';
import { registerUser } from './user.js';
import { registerVerify } from './verify.js';

export function talusProgram(): Command {
  const program = new Command('talus')
    .description('Raft-first, Redis-compatible, persistent key-value cluster')
    .version(packageVersion())
    // `node` and `pm` run a process, or take a subcommand: an option belongs to the last word before it.
    .enablePositionalOptions()
    .addHelpText(
      'after',
      `
Examples:
  talus start                     a cluster of three nodes on this machine, to try it
  talus init                      the first machine of a cluster; it shows what to type on the others
  talus node --config node.yaml   one node; every option is also a key of the file and a variable (TALUS_PORT)
  talus status --watch            nodes, tables and slots as they are now
  talus top                       the busiest nodes, slots, commands and keys
  talus node --help               all settings of a node`,
    );

  registerStart(program);
  registerInit(program);
  registerJoin(program);
  registerTicket(program);
  registerNode(program);
  registerPm(program);
  registerStatus(program);
  registerTop(program);
  registerDoctor(program);
  registerVerify(program);
  registerTable(program);
  registerUser(program);
  registerSlot(program);
  registerOperations(program);
  registerImport(program);
  registerExport(program);
  registerBackup(program);
  registerBinlog(program);
  return program;
}
