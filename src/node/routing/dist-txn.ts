/** What a client's node sends to the node that runs a transaction (`node/txn/transactions.ts`). */
import type { Args } from '../../commands/core/command-spec.js';
import type { Flagged } from '../../slot/model/call-flags.js';
import type { WatchedKeys } from '../../slot/model/request-body.js';
import type { ScriptUser } from '../../slot/model/txn.js';

export interface Watched extends WatchedKeys {
  readonly groupId: number;
}

/** One command of a transaction, with the table that it runs in. */
export interface TableCommand extends Flagged {
  readonly tableId: number;
  readonly argv: Args;
  /** The user whose permissions a script runs with, if that user is restricted. */
  readonly user?: ScriptUser | undefined;
}

export interface DistTxn {
  readonly kind: 'distTxn';
  readonly watched: readonly Watched[];
  readonly commands: readonly TableCommand[];
  /** Set for a pipeline: the number of commands in each of its units. The replies may then end after any unit. */
  readonly unitSizes?: readonly number[];
}

export function unitsOf({ commands, unitSizes }: DistTxn): readonly (readonly TableCommand[])[] {
  if (unitSizes === undefined) return [commands];
  let end = 0;
  return unitSizes.map((size) => {
    end += size;
    return commands.slice(end - size, end);
  });
}
