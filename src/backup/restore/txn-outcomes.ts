/**
 * Decides the cross-slot transactions that hold locks at a consistent cut, as the cluster does after a crash: those
 * that their coordinator has committed are completed, and the others are aborted. It reads the coordinator's history
 * without replaying it, so that each slot can be restored on its own.
 */
import { parseCoordinatorId } from '../../node/mixed-cluster/txn-id.js';
import { internalNameOf } from '../../slot/model/key-encoding.js';
import { lockRecordName } from '../../slot/txn/key-locks.js';
import { decodeTxnRecord, encodeTxnRecord, txnRecordName } from '../../slot/txn/txn-records.js';
import type { GroupHistory } from '../catalog/history.js';
import { baseAt } from '../catalog/lineage.js';
import type { PackReader } from '../catalog/packs.js';
import { StoredLog } from '../catalog/stored-log.js';
import { type TxnStep, txnStepsOf } from './consistent-cut.js';

/** A group and its last entry in the cut. */
interface LogEnd {
  readonly group: GroupHistory;
  readonly index: number;
}

/** A slot's lock records and transaction records, by name. */
type TxnState = Map<string, Buffer>;

const EMPTY = Buffer.alloc(0);

export class TxnOutcomes {
  private readonly states = new Map<LogEnd, Promise<TxnState>>();

  /** `unprepared` has the transactions that take another lock after the cut. */
  constructor(
    private readonly packs: PackReader,
    private readonly ends: ReadonlyMap<number, LogEnd>,
    private readonly unprepared: ReadonlySet<string>,
  ) {}

  /** Returns the write set with which a group releases the transaction's locks. It is empty for an abort. */
  async writeSetOf(txnId: string, groupId: number): Promise<Buffer> {
    const coordinatorId = parseCoordinatorId(txnId);
    if (coordinatorId === groupId || this.unprepared.has(txnId)) return EMPTY;
    const coordinator = this.ends.get(coordinatorId);
    if (coordinator === undefined) return this.laterWriteSet(txnId, this.ends.get(groupId)!);
    if (!this.states.has(coordinator)) this.states.set(coordinator, this.stateAt(coordinator));
    const record = (await this.states.get(coordinator)!).get(txnRecordName(txnId));
    return (record && decodeTxnRecord(record).find((one) => one.groupId === groupId)?.writeSet) ?? EMPTY;
  }

  /**
   * If the coordinator's table is not backed up, the transaction ends as it later did. It holds all of its locks, so
   * it may be serialized at the cut.
   */
  private async laterWriteSet(txnId: string, { group, index }: LogEnd): Promise<Buffer> {
    for await (const step of this.steps(group, index, group.lastIndex))
      if (step.kind === 'finish' && step.txnId === txnId) return step.writeSet;
    return EMPTY;
  }

  /** No transaction passes from one group to another in a split or merge. */
  private async stateAt({ group, index }: LogEnd): Promise<TxnState> {
    const state: TxnState = new Map();
    const base = baseAt(group, index)!;
    for await (const rows of base.snapshot === undefined ? [] : this.packs.rows(base.snapshot))
      for (const { key, value } of rows) {
        const name = internalNameOf(key);
        if (name?.startsWith(lockRecordName('')) || name?.startsWith(txnRecordName('')))
          state.set(name, Buffer.from(value));
      }
    for await (const step of this.steps(group, base.index, index)) {
      if (step.kind === 'lock') state.set(lockRecordName(step.txnId), EMPTY);
      else if (step.kind === 'forget') state.delete(txnRecordName(step.txnId));
      else if (
        state.delete(lockRecordName(step.txnId)) &&
        step.kind === 'commit' &&
        step.participants.length > 0
      )
        state.set(txnRecordName(step.txnId), encodeTxnRecord(step.participants));
    }
    return state;
  }

  private async *steps(
    group: GroupHistory,
    afterIndex: number,
    lastIndex: number,
  ): AsyncGenerator<TxnStep, void> {
    const log = new StoredLog(this.packs, group);
    for await (const entry of log.txnEntries(await log.ranges(afterIndex, lastIndex), afterIndex, lastIndex))
      yield* txnStepsOf(entry);
  }
}
