/**
 * Decides the cross-slot transactions that hold locks at a consistent cut, as the cluster does after a crash: those
 * that are committed are completed, and the others are aborted. It reads the history of other slots without replaying
 * it, so that each slot can be restored on its own.
 */
import { parseCoordinatorId } from '../../node/mixed-cluster/txn-id.js';
import { type InternalCommand, isOnlyPart } from '../../slot/model/internal-commands.js';
import { internalNameOf } from '../../slot/model/key-encoding.js';
import { lockRecordName } from '../../slot/txn/key-locks.js';
import { COMMITTED_PREFIX, UNRESOLVED_PREFIX } from '../../slot/txn/part.js';
import { decodeTxnRecord, encodeTxnRecord, txnRecordName } from '../../slot/txn/txn-records.js';
import type { GroupHistory } from '../catalog/history.js';
import { baseAt } from '../catalog/lineage.js';
import type { PackReader } from '../catalog/packs.js';
import { StoredLog } from '../catalog/stored-log.js';
import { internalCommandsOf, type TxnLogRecord } from './consistent-cut.js';

/** A group and its last entry in the cut. */
interface LogEnd {
  readonly group: GroupHistory;
  readonly index: number;
}

/** A slot's internal records of transactions, by name. Only the transaction records of two-phase commit have values. */
type TxnState = Map<string, Buffer>;

const EMPTY = Buffer.alloc(0);
const PREFIXES = [UNRESOLVED_PREFIX, COMMITTED_PREFIX, lockRecordName('')];

export class TxnOutcomes {
  private readonly states = new Map<LogEnd, Promise<TxnState>>();
  /** The transactions that have a part or a lock after the cut. */
  private readonly unprepared = new Set<string>();
  /** The transactions that a slot near the cut has resolved as committed. */
  private readonly committed = new Set<string>();

  /** `records` are those from which the cut was computed. */
  constructor(
    private readonly packs: PackReader,
    private readonly ends: ReadonlyMap<number, LogEnd>,
    records: readonly TxnLogRecord[],
  ) {
    for (const { kind, txnId, groupId, index } of records) {
      if (kind === 'resolve') this.committed.add(txnId);
      else if ((kind === 'part' || kind === 'lock') && index > ends.get(groupId)!.index)
        this.unprepared.add(txnId);
    }
  }

  /**
   * Decides a transaction that has an unresolved part at the cut, with the same result for each of its slots. If some
   * of `groupIds` are not backed up, only a resolution can prove the commit.
   */
  async commits(txnId: string, groupIds: readonly number[]): Promise<boolean> {
    if (this.unprepared.has(txnId)) return false;
    if (this.committed.has(txnId)) return true;
    let hasAllParts = true;
    for (const groupId of groupIds) {
      const end = this.ends.get(groupId);
      const state = end && (await this.stateAt(end));
      if (state?.has(COMMITTED_PREFIX + txnId)) return true;
      hasAllParts &&= state?.has(UNRESOLVED_PREFIX + txnId) === true;
    }
    return hasAllParts;
  }

  /** Returns the write set with which a group ends a two-phase commit. It is empty for an abort. */
  async writeSetOf(txnId: string, groupId: number): Promise<Buffer> {
    const coordinatorId = parseCoordinatorId(txnId);
    if (coordinatorId === groupId || this.unprepared.has(txnId)) return EMPTY;
    const coordinator = this.ends.get(coordinatorId);
    if (coordinator === undefined) return this.laterWriteSet(txnId, this.ends.get(groupId)!);
    const record = (await this.stateAt(coordinator)).get(txnRecordName(txnId));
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

  private stateAt(end: LogEnd): Promise<TxnState> {
    return this.states.getOrInsertComputed(end, () => this.readState(end));
  }

  /** No transaction passes from one group to another in a split or merge. */
  private async readState({ group, index }: LogEnd): Promise<TxnState> {
    const state: TxnState = new Map();
    const base = baseAt(group, index)!;
    for await (const rows of base.snapshot === undefined ? [] : this.packs.rows(base.snapshot))
      for (const { key, value } of rows) {
        const name = internalNameOf(key);
        if (name === undefined) continue;
        if (name.startsWith(txnRecordName(''))) state.set(name, Buffer.from(value));
        else if (PREFIXES.some((prefix) => name.startsWith(prefix))) state.set(name, EMPTY);
      }
    for await (const step of this.steps(group, base.index, index)) track(state, step);
    return state;
  }

  private async *steps(
    group: GroupHistory,
    afterIndex: number,
    lastIndex: number,
  ): AsyncGenerator<InternalCommand, void> {
    const log = new StoredLog(this.packs, group);
    for await (const entry of log.txnEntries(await log.ranges(afterIndex, lastIndex), afterIndex, lastIndex))
      yield* internalCommandsOf(entry);
  }
}

function track(state: TxnState, step: InternalCommand): void {
  switch (step.kind) {
    case 'part':
      if (!isOnlyPart(step)) state.set(UNRESOLVED_PREFIX + step.txnId, EMPTY);
      break;
    case 'resolve':
      if (state.delete(UNRESOLVED_PREFIX + step.txnId) && step.commits)
        state.set(COMMITTED_PREFIX + step.txnId, EMPTY);
      break;
    case 'forgetParts':
      for (const txnId of step.txnIds) state.delete(COMMITTED_PREFIX + txnId);
      break;
    case 'lock':
      state.set(lockRecordName(step.txnId), EMPTY);
      break;
    case 'commit':
      if (state.delete(lockRecordName(step.txnId)) && step.participants.length > 0)
        state.set(txnRecordName(step.txnId), encodeTxnRecord(step.participants));
      break;
    case 'finish':
      state.delete(lockRecordName(step.txnId));
      break;
    case 'forget':
      state.delete(txnRecordName(step.txnId));
  }
}
