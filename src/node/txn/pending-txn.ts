/** A request that a client's node has sent to this node's transactions: one or more units, which run in order. */

import { keyInOtherDatabase } from '../../commands/keys/databases.js';
import { estimateReplyBytes } from '../../resp/encoder.js';
import type { Reply } from '../../resp/reply.js';
import type { WriteId } from '../../slot/model/receipts.js';
import type { StateMachine } from '../../slot/model/state-machine.js';
import { groupIdOfKey } from '../../slot/model/table-layout.js';
import type { Outcome } from '../../slot/requests/request.js';
import type { TableCommand, Watched } from '../routing/dist-txn.js';
import type { TopologyView } from '../topology/topology-view.js';
import type { UnitSource } from './execution.js';
import type { DeclaredKeys } from './participant.js';

/** The replies to a pipeline travel in one message, so it is cut short at this size. The client's node sends the rest again. */
const PIPELINE_REPLY_BYTES_MAX = 256 * 1024;

export interface PendingTxn extends UnitSource {
  readonly units: readonly (readonly TableCommand[])[];
  readonly watched: readonly Watched[];
  /** The term of the anchor. It is the only one in which the request may be logged. */
  readonly term: number;
  tables: string;
  /** Set once a command has needed the other numbered databases. */
  usesAllDatabases?: boolean;
  /** The node that has forwarded it, if any. */
  readonly from: number | undefined;
  readonly writeId: WriteId | undefined;
  /** Limits the wait for a turn. A transaction that has started may run for longer. */
  readonly deadlineMs: number;
  /** Set once a batch with this request has been too large. */
  runsAlone: boolean;
  complete(outcome: Outcome<Reply>): void;
}

export function isAnchorCurrent({ anchor, term }: PendingTxn): boolean {
  return anchor.isLeader && !anchor.isClosed && anchor.raft.term === term;
}

/** Tells when a pipeline has enough replies. */
export class ReplyBudget {
  private bytes = 0;
  private counted = 0;

  /** Removes the last replies if they exceed the budget and are not the first. A reply on its own is sent in parts. */
  dropsLast(replies: Reply[], count: number): boolean {
    const isDropped = replies.length > count && this.isSpent(replies);
    if (isDropped) replies.length -= count;
    return isDropped;
  }

  isSpent(replies: readonly Reply[]): boolean {
    while (this.counted < replies.length) this.bytes += estimateReplyBytes(replies[this.counted++]!);
    return this.bytes > PIPELINE_REPLY_BYTES_MAX;
  }
}

/** Adds the keys that the commands declare to their slots. Returns true if a command concerns the whole table. */
export function collectKeys(
  into: Map<number, DeclaredKeys>,
  commands: readonly TableCommand[],
  topology: TopologyView,
  stateMachine: StateMachine<Reply>,
): boolean {
  const add = (tableId: number, key: Buffer, isBlind: boolean): void => {
    const ofSlot = into.getOrInsertComputed(groupIdOfKey(topology.tableById(tableId)!, key), noKeys);
    (isBlind ? ofSlot.heads : ofSlot.keys).push(key);
  };
  let hasKeylessCommand = false;
  for (const { tableId, argv } of commands) {
    const keys = stateMachine.keys(argv);
    const isBlind = stateMachine.isBlind!(argv);
    for (const key of keys) add(tableId, key, isBlind);
    const destination = keyInOtherDatabase(argv);
    if (destination !== undefined) add(destination.tableId, destination.key, true);
    if (keys.length > 0 || stateMachine.undeclaredKeys!(argv) !== undefined) continue;
    hasKeylessCommand = true;
    for (const { groupId } of topology.tableById(tableId)!.groups) into.getOrInsertComputed(groupId, noKeys);
  }
  return hasKeylessCommand;
}

export function noKeys(): DeclaredKeys {
  return { keys: [], heads: [] };
}

export function knowsTables(topology: TopologyView, { units }: Pick<PendingTxn, 'units'>): boolean {
  const isKnown = ({ tableId, argv }: TableCommand): boolean =>
    topology.tableById(tableId) !== undefined &&
    topology.tableById(keyInOtherDatabase(argv)?.tableId ?? tableId) !== undefined;
  return units.every((unit) => unit.every(isKnown));
}
