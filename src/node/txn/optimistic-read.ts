/**
 * An optimistic read-only transaction across slots (shards), which takes no locks and writes no log entries
 * (docs/internals/transactions.md). It is tried before the much more expensive locking protocol.
 *
 * The transaction reads each slot's keys at a different time. Each reply includes a read version, a token for
 * that point in time at the slot's leader. After running the commands, the transaction validates with each
 * slot that the keys are unchanged since that version. If they are, all values were current at a single point
 * in time, after the last read and before the first validation.
 */
import { error, type Reply } from '../../resp/reply.js';
import { OutOfMemory } from '../../runtime/memory/account.js';
import type { InternalCommand, ReadSet } from '../../slot/model/internal-commands.js';
import { fromKeyName, keyInState, parseRecordKey } from '../../slot/model/key-encoding.js';
import type { KeyLockSet } from '../../slot/model/lock-table.js';
import { internalBatch } from '../../slot/model/request-body.js';
import { isPageRow } from '../../slot/state/write-set.js';
import type { LocksByGroup } from '../routing/dist-txn.js';
import type { RouteOutcome } from '../routing/route.js';
import { CommandExecutor, type ExecutionResult } from './command-executor.js';
import { hasMessages, type TxnCoordinatorDeps } from './coordinator.js';
import { DistTxnTables, ReadLimitExceeded } from './dist-txn-tables.js';
import { MemoryContended } from './record-memory.js';
import { SlotsChanged, WholeSlotReader } from './whole-slot-reader.js';

export type OptimisticReadDeps = Pick<
  TxnCoordinatorDeps,
  | 'env'
  | 'accessHistories'
  | 'stateMachine'
  | 'coordinator'
  | 'topology'
  | 'distTxn'
  | 'locks'
  | 'memory'
  | 'nowMs'
  | 'readInternal'
  | 'cursorsOf'
  | 'keyspaceEventsEnabled'
  | 'send'
> & {
  /** Whether the transaction contains a command, such as a script, that may turn out to write. */
  readonly mayWrite: boolean;
};

/**
 * `changed` means that keys were modified during the attempt. `writes` means that the transaction needs
 * locks, for example because a script modified keys.
 */
export type ReadOutcome =
  ExecutionResult | 'changed' | 'writes' | Extract<RouteOutcome, { kind: 'rejected' }>;

/** Aborts the attempt when a slot rejects a read or reports a change. */
class ReadAborted extends Error {
  override readonly name = 'ReadAborted';

  constructor(readonly outcome: Extract<ReadOutcome, 'changed' | { kind: 'rejected' }>) {
    super();
  }
}

export class OptimisticRead {
  /** The reads so far, by Raft group id. Each has its keys and their read version. */
  private readonly readSet = new Map<number, ReadSet[]>();
  private readonly tables: DistTxnTables;

  constructor(private readonly deps: OptimisticReadDeps) {
    this.tables = new DistTxnTables(undefined, deps.topology, {
      cursorsOf: deps.cursorsOf,
      isLocked: () => true,
      readRows: (groupId, _txnId, rows) => this.readRows(groupId, rows),
    });
  }

  async run(): Promise<ReadOutcome> {
    const { env, stateMachine, coordinator, keyspaceEventsEnabled, readInternal, distTxn, locks } = this.deps;
    const nowMs = this.deps.nowMs();
    const { featureLevel } = this.deps.topology;
    const executorDeps = {
      env,
      accessHistories: this.deps.accessHistories,
      stateMachine,
      coordinator,
      keyspaceEventsEnabled,
      readInternal,
      featureLevel,
      nowMs,
      seed: env.random.u32(),
    };
    try {
      await this.readAllDeclaredKeys(locks);
      const wholeSlotReader = new WholeSlotReader(undefined, async (groupId, command) => {
        const outcome = await this.deps.send('read', groupId, internalBatch(command));
        if (outcome.kind === 'rejected') throw new ReadAborted(outcome);
        return outcome.kind === 'done' ? outcome.replies[0]! : error('');
      });
      const result = await new CommandExecutor(this.tables, wholeSlotReader, executorDeps).run(
        distTxn.commands,
        locks,
      );
      // A command needs the whole table in one slot. Fall back to the locking path, which reports that error.
      if (!('txns' in result)) return 'writes';
      if (result.txns.flushedGroups.length > 0) return 'writes';
      if (this.deps.mayWrite && (result.txns.changedKeys.length > 0 || hasMessages(result.txns)))
        return 'writes';
      const [isValid] = await Promise.all([wholeSlotReader.validate(), this.validateReads()]);
      return isValid ? result : 'changed';
    } catch (error) {
      if (error instanceof ReadAborted) return error.outcome;
      if (error instanceof SlotsChanged) return 'changed';
      if ([ReadLimitExceeded, OutOfMemory, MemoryContended].some((limit) => error instanceof limit))
        return 'writes';
      throw error;
    }
  }

  private async readAllDeclaredKeys(locks: LocksByGroup): Promise<void> {
    const { memory } = this.deps;
    if (!memory.acquire(locks)) return this.tables.fetchInBatches(locks, memory);
    await Promise.all([...locks].map(([groupId, lock]) => this.readDeclaredKeys(groupId, lock)));
  }

  private async readDeclaredKeys(groupId: number, lock: KeyLockSet): Promise<void> {
    const keys = [...lock.keys()].map(fromKeyName);
    if (keys.length === 0) return;
    const rows = await this.readKeys(groupId, keys);
    keys.forEach((key, at) => {
      const row = rows[at];
      this.tables.cacheRecord(groupId, key, row?.kind === 'bulk' ? row.bytes : undefined);
    });
  }

  private async readKeys(groupId: number, keys: readonly Buffer[]): Promise<readonly Reply[]> {
    const [readVersion, ...rows] = await this.sendRead(groupId, { kind: 'readKeys', keys });
    if (readVersion?.kind !== 'bulk') throw new ReadAborted('changed');
    const seen = { readVersion: readVersion.bytes.toString('latin1'), keys };
    const groupReads = this.readSet.getOrInsertComputed(groupId, () => []);
    groupReads.push(seen);
    return rows;
  }

  /**
   * Fetches storage engine rows that a command needs. They are either all records (one for each key) or all
   * pages of large values. Pages belong to keys whose records were read earlier, so the slot returns them
   * only if those keys are unchanged.
   */
  private async readRows(groupId: number, rows: readonly Buffer[]): Promise<Reply> {
    if (!isPageRow(rows[0]!)) {
      const keys = rows.map((row) => parseRecordKey(keyInState(0, row)).key);
      return { kind: 'array', items: [...(await this.readKeys(groupId, keys))] };
    }
    const seen = this.readSet.get(groupId) ?? [];
    return {
      kind: 'array',
      items: [...(await this.sendRead(groupId, { kind: 'compareKeys', readSets: seen, rows }))],
    };
  }

  /** Throws `ReadAborted` if a key has changed since it was read. */
  private async validateReads(): Promise<void> {
    const validations = [...this.readSet].map(([groupId, readSets]) =>
      this.sendRead(groupId, { kind: 'compareKeys', readSets, rows: [] }),
    );
    await Promise.all(validations);
  }

  private async sendRead(groupId: number, command: InternalCommand): Promise<readonly Reply[]> {
    const outcome = await this.deps.send('read', groupId, internalBatch(command));
    if (outcome.kind === 'rejected') throw new ReadAborted(outcome);
    const [reply] = outcome.kind === 'done' ? outcome.replies : [];
    if (reply?.kind !== 'array') throw new ReadAborted('changed');
    return reply.items;
  }
}
