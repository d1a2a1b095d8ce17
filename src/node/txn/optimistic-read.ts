/**
 * One unit that only reads, over several slots, without locks and without an entry in any log (docs/units.md).
 *
 * The run reads each slot's keys at a different moment, and then asks each slot whether they are unchanged. If so, all values were current at one
 * moment: after the last read, and before the first check. A read that ran alone, after all others, needs no check: its own time is that moment.
 */
import { error, type Reply } from '../../resp/reply.js';
import type { InternalCommand, ReadSet } from '../../slot/model/internal-commands.js';
import { fromKeyName, keyInState, parseRecordKey } from '../../slot/model/key-encoding.js';
import type { KeyLockSet } from '../../slot/model/lock-table.js';
import { internalBatch } from '../../slot/model/request-body.js';
import { isPageRow } from '../../slot/state/write-set.js';
import type { LocksByGroup } from '../routing/dist-txn.js';
import type { RouteOutcome } from '../routing/route.js';
import { chunk } from './chunk.js';
import { CommandExecutor, type ExecutionResult } from './command-executor.js';
import { createWholeSlotReader, type TxnCoordinatorDeps } from './coordinator.js';
import { DistTxnTables, ReadLimitExceeded } from './dist-txn-tables.js';
import { SlotsChanged } from './whole-slot-reader.js';

export type OptimisticReadDeps = Pick<
  TxnCoordinatorDeps,
  | 'env'
  | 'stateMachine'
  | 'coordinator'
  | 'topology'
  | 'distTxn'
  | 'locks'
  | 'nowMs'
  | 'readInternal'
  | 'keyspaceEventsEnabled'
  | 'send'
> & {
  /** The unit has a command, such as a script, that may turn out to write. */
  readonly mayWrite: boolean;
};

/** `changed`: keys changed during the run. `writes`: the unit needs locks, for example because a script changed keys. */
export type ReadOutcome = ExecutionResult | 'changed' | 'writes' | Extract<RouteOutcome, { kind: 'refused' }>;

/** Ends the run when a slot refuses a read or reports a change. */
class ReadAborted extends Error {
  constructor(readonly outcome: Extract<ReadOutcome, 'changed' | { kind: 'refused' }>) {
    super();
  }
}

/** Keys in one request. */
const KEYS_PER_REQUEST_MAX = 4096;

export class OptimisticRead {
  private readonly readSet = new Map<number, ReadSet[]>();
  /** Reads started so far, and how many of them are under way. */
  private readsStarted = 0;
  private readsInFlight = 0;
  /** The last read, if it overlapped no other. */
  private lastSoloRead: ReadSet | undefined;
  private readonly tables: DistTxnTables;

  constructor(private readonly deps: OptimisticReadDeps) {
    this.tables = new DistTxnTables(undefined, deps.topology, {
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
      const wholeSlotReader = createWholeSlotReader(undefined, this.deps, async (groupId, command) => {
        const outcome = await this.deps.send('read', groupId, internalBatch(command));
        if (outcome.kind === 'refused') throw new ReadAborted(outcome);
        return outcome.kind === 'done' ? outcome.replies[0]! : error('');
      });
      const result = await new CommandExecutor(this.tables, wholeSlotReader, executorDeps).run(
        distTxn.commands,
        locks,
      );
      // A command needs a whole table in one slot. The run with locks reports that error.
      if (!('txns' in result)) return 'writes';
      if (this.deps.mayWrite && result.txns.changedKeys.length > 0) return 'writes';
      const [isValid] = await Promise.all([
        wholeSlotReader?.validate(),
        this.validateReads(wholeSlotReader === undefined),
      ]);
      return isValid === false ? 'changed' : result;
    } catch (error) {
      if (error instanceof ReadAborted) return error.outcome;
      if (error instanceof SlotsChanged) return 'changed';
      if (error instanceof ReadLimitExceeded) return 'writes';
      throw error;
    }
  }

  /** Reads the declared keys. With one remote slot, that one is read last and alone, which saves the round trip of its check. */
  private async readAllDeclaredKeys(locks: LocksByGroup): Promise<void> {
    const { coordinator } = this.deps;
    const coordinatorLock = locks.get(coordinator);
    const others = [...locks].filter(([groupId]) => groupId !== coordinator);
    if (others.length === 1 && coordinatorLock !== undefined)
      await this.readDeclaredKeys(coordinator, coordinatorLock);
    else if (coordinatorLock !== undefined) others.push([coordinator, coordinatorLock]);
    await Promise.all(others.map(([groupId, lock]) => this.readDeclaredKeys(groupId, lock)));
  }

  private async readDeclaredKeys(groupId: number, lock: KeyLockSet): Promise<void> {
    const keys = [...lock.keys()].map(fromKeyName);
    const slices = chunk(keys, KEYS_PER_REQUEST_MAX).map(async (slice) => {
      const rows = await this.readKeys(groupId, slice);
      slice.forEach((key, at) => {
        const row = rows[at];
        this.tables.cacheRecord(groupId, key, row?.kind === 'bulk' ? row.bytes : undefined);
      });
    });
    await Promise.all(slices);
  }

  private async readKeys(groupId: number, keys: readonly Buffer[]): Promise<readonly Reply[]> {
    const isOnlyRead = this.readsInFlight++ === 0;
    const readNumber = ++this.readsStarted;
    this.lastSoloRead = undefined;
    const [readVersion, ...rows] = await this.sendRead(groupId, { kind: 'readKeys', keys });
    if (readVersion?.kind !== 'bulk') throw new ReadAborted('changed');
    const seen = { readVersion: readVersion.bytes.toString('latin1'), keys };
    const groupReads = this.readSet.get(groupId) ?? [];
    this.readSet.set(groupId, groupReads);
    groupReads.push(seen);
    this.readsInFlight--;
    if (isOnlyRead && readNumber === this.readsStarted) this.lastSoloRead = seen;
    return rows;
  }

  /** Reads records, or pages of keys whose records were read before. */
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

  /** Throws NotSeen if a key has changed since it was read. `skipLast`: skip the check of the last read. */
  private async validateReads(skipLast: boolean): Promise<void> {
    const validations = [...this.readSet].map(async ([groupId, all]) => {
      const seen = skipLast ? all.filter((read) => read !== this.lastSoloRead) : all;
      if (seen.length > 0) await this.sendRead(groupId, { kind: 'compareKeys', readSets: seen, rows: [] });
    });
    await Promise.all(validations);
  }

  private async sendRead(groupId: number, command: InternalCommand): Promise<readonly Reply[]> {
    const outcome = await this.deps.send('read', groupId, internalBatch(command));
    if (outcome.kind === 'refused') throw new ReadAborted(outcome);
    const [reply] = outcome.kind === 'done' ? outcome.replies : [];
    if (reply?.kind !== 'array') throw new ReadAborted('changed');
    return reply.items;
  }
}
