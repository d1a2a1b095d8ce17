/**
 * Checks a cross-slot transaction against size limits and free disk space. The coordinator does this, because the
 * participants see only locks and write sets, and cannot tell whether the commands add data.
 */
import { lookupCommand } from '../../commands/core/command-table.js';
import { mayNeedSpace } from '../../commands/core/state-machine.js';
import { keyInOtherDatabase } from '../../commands/keys/databases.js';
import { type SpaceShortage, withShortage } from '../../slot/model/call-flags.js';
import type { DiskPressure } from '../replicas/disk-pressure.js';
import type { DistTxn, LocksByGroup, TableCommand } from '../routing/dist-txn.js';
import type { TopologyView } from '../topology/topology-view.js';

/** Returns the reason for a rejection, or the transaction to run, in which scripts are told about a shortage. */
export function checkSpace(
  { distTxn, locks, topology }: { distTxn: DistTxn; locks: LocksByGroup; topology: TopologyView },
  limits: { isFull(tableId: number): boolean },
  disks: DiskPressure,
): DistTxn | SpaceShortage {
  const shortageOf = (command: TableCommand): SpaceShortage | undefined => {
    const destination = keyInOtherDatabase(command.argv)?.tableId;
    if (destination === undefined && !mayNeedSpace(command.argv)) return undefined;
    const tableId = destination ?? command.tableId;
    if (limits.isFull(tableId)) return 'tableFull';
    const groups = disks.areAllOk ? [] : (topology.tableById(tableId)?.groups ?? []);
    // A script may write keys that it has not declared.
    const written = isScript(command) ? groups : groups.filter(({ groupId }) => locks.has(groupId));
    return written.some((group) => disks.isLow(group)) ? 'diskFull' : undefined;
  };
  const commands: TableCommand[] = [];
  for (const command of distTxn.commands) {
    const shortage = shortageOf(command);
    if (shortage && !isScript(command)) return shortage;
    commands.push(shortage ? withShortage(command, shortage) : command);
  }
  return { ...distTxn, commands };
}

function isScript({ argv }: TableCommand): boolean {
  return lookupCommand(argv)?.scripts?.kind === 'call';
}
