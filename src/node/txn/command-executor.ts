/**
 * Executes the commands of a cross-slot transaction, whose keys are in several slots (shards). The commands
 * run in order, in the memory of the node that leads the coordinator slot, on the keys that the transaction
 * has locked. Their changes stay in memory until the caller commits them.
 *
 * Commands are synchronous, so a command that needs data from a slot throws a fault (`TableFault`). The fault
 * lists the missing data: a key's record (its metadata and, if small, its value), a page of a large value, or
 * a range of key names. The data is loaded and only that command runs again, so the cost stays linear in the
 * number of commands. The executor yields to the event loop between commands, so that other clients are
 * served during a large transaction.
 */

import { error, type Reply } from '../../resp/reply.js';
import { type Env, isLoopBudgetSpent, yieldToEventLoop } from '../../runtime/env.js';
import { seededRandom } from '../../runtime/random.js';
import { fromKeyName, toKeyName } from '../../slot/model/key-encoding.js';
import type { StateMachine } from '../../slot/model/state-machine.js';
import type { Savepoint } from '../../slot/model/txn.js';
import { Restarts } from '../../slot/state/pool/restarts.js';
import type { SlotState } from '../../slot/state/slot-state.js';
import type { LocksByGroup, TableCommand } from '../routing/dist-txn.js';
import { chunk } from './chunk.js';
import { type DistTxnTables, TableTxns } from './dist-txn-tables.js';
import { NEEDS_WHOLE_TABLE, TableFault, type TableTxn } from './table-txn.js';
import type { WholeSlotReader } from './whole-slot-reader.js';

export interface CommandExecutorDeps {
  readonly env: Pick<Env, 'defer' | 'loopIterationMs'>;
  readonly stateMachine: Pick<StateMachine<Reply>, 'apply'>;
  /** The Raft group id of the coordinator slot. */
  readonly coordinator: number;
  /** The current time on the coordinator slot's clock, which the commands use for key expiry. */
  readonly nowMs: number;
  /**
   * Seeds the transaction's random numbers. Every attempt must draw the same numbers, or each attempt could
   * need different keys.
   */
  readonly seed: number;
  /** The cluster's feature level. Every replica must be able to read what the commands write. */
  readonly featureLevel: number;
  /** Whether keyspace events must be recorded. */
  readonly keyspaceEventsEnabled: boolean;
  /** Reads an internal record of the coordinator slot, such as a script. */
  readInternal(name: string): Buffer | undefined;
  readonly accessHistories: { of(tableId: number): SlotState['accesses'] };
}

export interface ExecutionResult {
  readonly replies: readonly Reply[];
  readonly txns: TableTxns;
}

/** Number of keys loaded between two checks of the event loop's time budget. */
const LOAD_BATCH_KEYS = 256;
/** Records count toward the read limit only when they arrive, so few may be in flight. */
const FETCH_BATCH_KEYS = 1000;
/**
 * When a command needs data that is not loaded, up to this many later commands are run speculatively to find
 * out what they need.
 */
const LOOKAHEAD_COMMANDS_MAX = 32;

export class CommandExecutor {
  private readonly states = new Map<number, SlotState>();
  private readonly txns: TableTxns;
  private shouldPrefetch = true;

  constructor(
    private readonly tables: DistTxnTables,
    private readonly wholeSlotReader: WholeSlotReader,
    private readonly deps: CommandExecutorDeps,
  ) {
    const { nowMs, keyspaceEventsEnabled, readInternal } = deps;
    const coordinatorTableId = tables.tableOfGroup(deps.coordinator)?.tableId;
    const getState = (tableId: number): SlotState => this.getState(tableId);
    const isCounted = (tableId: number): boolean => wholeSlotReader.isCounted(tableId);
    this.txns = new TableTxns(tables, {
      getState,
      isCounted,
      coordinatorTableId,
      nowMs,
      keyspaceEventsEnabled,
      readInternal,
    });
  }

  /**
   * Executes the commands, after preloading the keys in `locked`. Resolves to a single error reply if the
   * transaction cannot run across slots.
   */
  async run(commands: readonly TableCommand[], locked: LocksByGroup): Promise<ExecutionResult | Reply> {
    await this.loadLocked(locked);
    const replies: Reply[] = [];
    while (replies.length < commands.length) {
      const command = commands[replies.length]!;
      const fault = this.runOne(command, replies);
      const { progress } = this.txns.forTable(command.tableId);
      progress.restarts = fault && (progress.restarts ?? new Restarts(this, command.argv.length));
      const state = this.getState(command.tableId);
      const pagesAhead =
        fault?.tableId === command.tableId ? progress.restarts!.onFault(state, fault.needs, 0) : [];
      if (fault !== undefined && !(await this.loadWithPrefetch(fault, commands, replies.length)))
        return error(NEEDS_WHOLE_TABLE);
      if (pagesAhead.length > 0) await this.tables.readAhead(state, pagesAhead);
      await this.yieldIfNeeded();
    }
    return { replies, txns: this.txns };
  }

  /**
   * Executes a command and appends its reply. If the command needs data that is not loaded, rolls it back and
   * returns the fault.
   */
  private runOne(command: TableCommand, replies: Reply[]): TableFault | undefined {
    const { result, savepoint } = this.attempt(command, replies.length);
    if (result instanceof TableFault || result.failed) savepoint.rollBack();
    else savepoint.release();
    if (result instanceof TableFault) return result;
    replies.push(result.reply);
    return undefined;
  }

  /** Executes a command. Returns its result and the savepoint before it. */
  private attempt(
    { tableId, argv, user, flags }: TableCommand,
    at: number,
  ): {
    readonly result: TableFault | ReturnType<StateMachine<Reply>['apply']>;
    readonly savepoint: Savepoint;
  } {
    const { stateMachine, nowMs, seed, featureLevel } = this.deps;
    const txn: TableTxn = this.txns.forTable(tableId);
    const savepoint = this.txns.savepoint();
    const context = { nowMs, index: 0, featureLevel, random: seededRandom(seed, at), user, flags };
    try {
      return { result: txn.withTableFaults(() => stateMachine.apply(txn, argv, context)), savepoint };
    } catch (error) {
      if (error instanceof TableFault) return { result: error, savepoint };
      throw error;
    }
  }

  private async loadLocked(locked: LocksByGroup): Promise<void> {
    for (const [groupId, lock] of locked) {
      const table = this.tables.tableOfGroup(groupId);
      if (table === undefined) continue;
      const keys = [...lock.keys()].map(fromKeyName);
      for (let at = 0; at < keys.length; at += LOAD_BATCH_KEYS) {
        await this.getState(table.tableId).load(keys.slice(at, at + LOAD_BATCH_KEYS));
        await this.yieldIfNeeded();
      }
    }
  }

  /**
   * Loads the data that caused the fault. To save round trips, also prefetches the records that the next
   * commands need in a speculative run. Prefetching stops permanently once it finds nothing, as happens when
   * each command depends on the previous one. Returns the result of `load`.
   */
  private async loadWithPrefetch(
    fault: TableFault,
    commands: readonly TableCommand[],
    commandIndex: number,
  ): Promise<boolean> {
    const missing = new Map(missingRecords(fault));
    const initialCount = missing.size;
    const end = this.shouldPrefetch
      ? Math.min(commands.length, commandIndex + 1 + LOOKAHEAD_COMMANDS_MAX)
      : 0;
    for (let at = commandIndex + 1; at < end && !isLoopBudgetSpent(this.deps.env); at++) {
      const { result, savepoint } = this.attempt(commands[at]!, at);
      savepoint.rollBack();
      if (result instanceof TableFault)
        for (const [name, tableKey] of missingRecords(result)) missing.set(name, tableKey);
    }
    this.shouldPrefetch = missing.size > initialCount;
    const byTable = Map.groupBy([...missing.values()], ({ tableId }) => tableId);
    await Promise.all([...byTable].map(([tableId, keys]) => this.loadRecords(tableId, keys)));
    return this.load(fault);
  }

  private async loadRecords(tableId: number, keys: readonly TableKey[]): Promise<void> {
    for (const batch of chunk(keys, FETCH_BATCH_KEYS)) {
      await this.getState(tableId).load(batch.map(({ key }) => key));
    }
  }

  /** Loads the data that a command needs. Resolves to false if that data cannot be read across slots. */
  private async load({ tableId, needs }: TableFault): Promise<boolean> {
    const state = this.getState(tableId);
    await state.load(needs.flatMap((need) => (need.kind === 'record' ? [need.key] : [])));
    await state.loadPages(needs.flatMap((need) => (need.kind === 'page' ? [need] : [])));
    for (const need of needs) {
      if (need.kind === 'record' || need.kind === 'page') continue;
      const isLoaded =
        need.kind === 'range' && this.wholeSlotReader.load(state, this.tables.get(tableId), need.scanRange);
      if (!(await isLoaded)) return false;
    }
    return true;
  }

  private async yieldIfNeeded(): Promise<void> {
    if (isLoopBudgetSpent(this.deps.env)) await yieldToEventLoop(this.deps.env);
  }

  private getState(tableId: number): SlotState {
    const state = this.states.get(tableId) ?? this.tables.newState(tableId);
    state.accesses = this.deps.accessHistories.of(tableId);
    this.states.set(tableId, state);
    return state;
  }
}

interface TableKey {
  readonly tableId: number;
  readonly key: Buffer;
}

function missingRecords({
  tableId,
  needs,
}: TableFault): readonly (readonly [name: string, tableKey: TableKey])[] {
  return needs.flatMap((need) =>
    need.kind === 'record'
      ? [[`${tableId}/${toKeyName(need.key)}`, { tableId, key: need.key }] as const]
      : [],
  );
}
