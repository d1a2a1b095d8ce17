/**
 * Checks a transaction against size limits and free disk space before it runs. Its slots see only its changes, and
 * cannot tell whether the commands add data.
 */
import { lookupCommand } from '../../commands/core/command-table.js';
import { mayNeedSpace } from '../../commands/core/state-machine.js';
import { keyInOtherDatabase } from '../../commands/keys/databases.js';
import type { Reply } from '../../resp/reply.js';
import { type SpaceShortage, withShortage } from '../../slot/model/call-flags.js';
import type { StateMachine } from '../../slot/model/state-machine.js';
import type { DiskPressure } from '../replicas/disk-pressure.js';
import type { TableCommand } from '../routing/dist-txn.js';
import type { TopologyView } from '../topology/topology-view.js';
import type { DeclaredKeys } from './participant.js';
import { collectKeys, type PendingTxn } from './pending-txn.js';

/** Returns the reason for a rejection, or the transaction to run, in which scripts are told about a shortage. */
export function checkSpace(
  txn: PendingTxn,
  topology: TopologyView,
  stateMachine: StateMachine<Reply>,
  limits: { isFull(tableId: number): boolean },
  disks: DiskPressure,
): PendingTxn | SpaceShortage {
  if (disks.areAllOk && txn.tables === '' && !limits.isFull(txn.anchor.descriptor.tableId)) return txn;
  const shortageOf = (command: TableCommand): SpaceShortage | undefined => {
    const destination = keyInOtherDatabase(command.argv)?.tableId;
    if (destination === undefined && !mayNeedSpace(command.argv)) return undefined;
    const table = topology.tableById(destination ?? command.tableId);
    if (table === undefined) return undefined;
    if (limits.isFull(table.tableId)) return 'tableFull';
    const declared = new Map<number, DeclaredKeys>();
    collectKeys(declared, [command], topology, stateMachine);
    // A script may write keys that it has not declared.
    const written = table.groups.filter(({ groupId }) => isScript(command) || declared.has(groupId));
    return written.some((group) => disks.isLow(group)) ? 'diskFull' : undefined;
  };
  const units: TableCommand[][] = [];
  for (const unit of txn.units) {
    units.push([]);
    for (const command of unit) {
      const shortage = shortageOf(command);
      if (shortage && !isScript(command)) return shortage;
      units.at(-1)!.push(shortage ? withShortage(command, shortage) : command);
    }
  }
  return { ...txn, units };
}

function isScript({ argv }: TableCommand): boolean {
  return lookupCommand(argv)?.scripts?.kind === 'call';
}
