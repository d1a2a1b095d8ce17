/**
 * Runs commands on the participants of one attempt, in memory (docs/internals/transactions.md). A *unit* is what takes
 * effect as a whole: a command, a script or a MULTI block.
 *
 * A command that needs data that is not in memory runs again after the load. A script waits instead, and yields the
 * event loop if it runs for long.
 */
import type { TableInfo } from '../../cluster/topology.js';
import { isRead, lookupCommand } from '../../commands/core/command-table.js';
import type { Reply } from '../../resp/reply.js';
import { type Env, isLoopBudgetSpent, LOOP_BUDGET_MS, yieldToEventLoop } from '../../runtime/env.js';
import { type Random, seededRandom } from '../../runtime/random.js';
import { hasFlag, ONE_SLOT } from '../../slot/model/call-flags.js';
import { toKeyName } from '../../slot/model/key-encoding.js';
import {
  announceAndWait,
  stallMsOfArguments,
  stallMsOfRead,
} from '../../slot/model/long-running-commands.js';
import type { Outcome, StateMachine, Suspension } from '../../slot/model/state-machine.js';
import { groupIdAt, groupIdOfKey } from '../../slot/model/table-layout.js';
import {
  ANY_KEY,
  PageFault,
  type PageNeed,
  type Savepoint,
  type WriteContext,
} from '../../slot/model/txn.js';
import { firstWatchedExpiryMs } from '../../slot/requests/watch-check.js';
import type { SlotState } from '../../slot/state/slot-state.js';
import { pushAll } from '../../util/lists.js';
import type { NodeSlot } from '../node-slot.js';
import type { TableCommand, Watched } from '../routing/dist-txn.js';
import type { TopologyView } from '../topology/topology-view.js';
import { BatchMemory } from './batch-memory.js';
import { Interruptible } from './interruptible.js';
import { AttemptJournal } from './journal.js';
import {
  AttemptLost,
  Blocked,
  NeedsDatabases,
  type Participant,
  type Participants,
  Refused,
} from './participant.js';
import { DatabasesFault, type SurroundingsNode, TableSurroundings } from './surroundings.js';
import { InternalFault, slotOfRange, TableFault, TableTxn } from './table-txn.js';
import { tablesOfTxn } from './txn-id.js';

export interface ExecutionDeps {
  readonly env: Env;
  readonly topology: TopologyView;
  /** The state machine for commands that cannot be attributed to one local slot. */
  readonly stateMachine: StateMachine<Reply>;
  readonly keyspaceEventsEnabled: boolean;
  /** Absent in a mixed cluster. */
  readonly node?: SurroundingsNode | undefined;
  /** Returns a state without keys for the table (see `TableTxnDeps`). `slot` supplies the scripts and functions. */
  stateOf(table: TableInfo, slot: NodeSlot): SlotState;
}

/** The client's request to which a unit belongs. */
export interface UnitSource {
  /** The slot to which it was sent. */
  readonly anchor: NodeSlot;
  readonly session: string;
  /** The tables that it uses, as in the id of an attempt (`node/txn/txn-id.ts`). */
  readonly tables?: string;
  readonly trackingNodeId: number | undefined;
  /** The limit on the pages that one of its reads may load. */
  readonly readBytesMax: number;
}

const COMMANDS_PER_MEMORY_CHECK = 32;
const REHEARSED_NEEDS_MAX = 256;

export class Execution implements Suspension {
  readonly txns = new Map<number, TableTxn>();
  readonly script = new Interruptible(this);
  readonly memory: BatchMemory;
  /** The caller must commit it or roll it back. */
  readonly journal = new AttemptJournal();
  /** The command that is running. */
  command!: TableCommand;
  /** The number of times that a command has waited for data. */
  loadCount = 0;
  /** The number of changes and messages so far. A unit that leaves it unchanged can safely run again. */
  private writeCount = 0;
  private source!: UnitSource;
  private readonly loaded = new Set<Participant>();
  private readonly random: Random;
  private sliceStartMs = 0;
  private commandCount = 0;
  private seed = 0;
  private draws: Random | undefined;

  /** Without grants (`isReadOnly`), slots change whenever it waits, so a unit then starts over. */
  constructor(
    private readonly deps: ExecutionDeps,
    private readonly participants: Participants,
    public nowMs: number,
    private readonly isReadOnly: boolean,
  ) {
    this.memory = new BatchMemory(deps.env.memory.transactionValues, this.txns);
    const next = (): Random => {
      this.txns.get(this.command.tableId)!.onRandom();
      this.draws ??= seededRandom(this.seed);
      return this.draws;
    };
    this.random = {
      u32: () => next().u32(),
      float: () => next().float(),
      below: (bound) => next().below(bound),
    };
  }

  get hasKeyEvents(): boolean {
    return this.deps.keyspaceEventsEnabled;
  }

  /** Returns true if no watched key has changed or expired. */
  async isUntouched(watched: readonly Watched[], source: UnitSource): Promise<boolean> {
    this.source = source;
    if (this.nowMs >= firstWatchedExpiryMs(watched)) return false;
    for (const item of watched) {
      // A token is valid only in the slot that issued it.
      const table = this.deps.topology.locate(item.groupId)?.table;
      if (table === undefined) return false;
      await this.participants.require([item.groupId]);
      const txn = this.txnFor(table.tableId);
      const names = item.keys.map(toKeyName);
      for (const name of names) txn.noteRead(item.groupId, name);
      if (names.some((name) => txn.hasChanged(name))) return false;
      if (!(await this.participants.find(item.groupId)!.isUntouched(item))) return false;
    }
    return true;
  }

  /**
   * Runs a unit, and appends its replies. Returns whether it has changed or published anything. If it throws, it has
   * had no effect.
   */
  run(unit: readonly TableCommand[], source: UnitSource, replies: Reply[]): boolean | Promise<boolean> {
    this.source = source;
    if (unit.length !== 1) return this.runSeveral(unit, replies);
    const { writeCount } = this;
    const reply = this.runCommand(unit[0]!, true);
    if (reply instanceof Promise)
      return this.finishUnit(reply, 0, unit, replies).then(() => this.writeCount > writeCount);
    replies.push(reply);
    return this.writeCount > writeCount;
  }

  private runSeveral(unit: readonly TableCommand[], replies: Reply[]): boolean | Promise<boolean> {
    const start = { replies: replies.length, writes: this.writeCount };
    const savepoint = this.savepoint();
    const finish = (): boolean => {
      savepoint.release();
      return this.writeCount > start.writes;
    };
    const fail = (error: unknown): never => {
      savepoint.rollBack();
      replies.length = start.replies;
      throw error;
    };
    try {
      const pending = this.runCommands(unit, replies);
      return pending === undefined ? finish() : pending.then(finish, fail);
    } catch (error) {
      return fail(error);
    }
  }

  private runCommands(unit: readonly TableCommand[], replies: Reply[]): Promise<void> | undefined {
    for (let at = 0; at < unit.length; at++) {
      const reply = this.runCommand(unit[at]!, true);
      const mustYield = at + 1 < unit.length && !this.isReadOnly && isLoopBudgetSpent(this.deps.env);
      if (reply instanceof Promise || mustYield) return this.finishUnit(reply, at, unit, replies);
      replies.push(reply);
    }
    return undefined;
  }

  private async finishUnit(
    pending: Reply | Promise<Reply>,
    at: number,
    unit: readonly TableCommand[],
    replies: Reply[],
  ): Promise<void> {
    replies.push(pending instanceof Promise ? await pending : pending);
    for (const command of unit.slice(at + 1)) {
      if (isLoopBudgetSpent(this.deps.env)) await this.yield();
      const result = this.runCommand(command, true);
      replies.push(result instanceof Promise ? await result : result);
    }
  }

  private runCommand(command: TableCommand, isFirstAttempt: boolean): Reply | Promise<Reply> {
    this.command = command;
    if (isFirstAttempt) {
      if (!this.isReadOnly && ++this.commandCount % COMMANDS_PER_MEMORY_CHECK === 0) this.memory.check();
      this.seed = this.deps.env.random.u32();
      const stallMs = stallMsOfArguments(this.deps.stateMachine.weight!(command.argv));
      if (stallMs > 0) return this.announce(stallMs).then(() => this.runCommand(command, false));
    }
    this.draws = undefined;
    this.sliceStartMs = Number.POSITIVE_INFINITY;
    const txn = this.txnFor(command.tableId);
    const noticeCount = txn.notices.length;
    const savepoint = this.savepoint();
    try {
      const outcome = this.apply(txn, command, this.script);
      if (outcome instanceof Promise) return this.awaitCommand(outcome, savepoint, txn, noticeCount);
      return this.finishCommand(outcome, savepoint, txn, noticeCount);
    } catch (error) {
      return this.retryCommand(error, savepoint);
    }
  }

  private awaitCommand(
    pending: Promise<Outcome<Reply>>,
    savepoint: Savepoint,
    txn: TableTxn,
    noticeCount: number,
  ): Promise<Reply> {
    return pending.then(
      (outcome) => this.finishCommand(outcome, savepoint, txn, noticeCount),
      (error) => this.retryCommand(error, savepoint),
    );
  }

  private finishCommand(
    { reply, failed }: Outcome<Reply>,
    savepoint: Savepoint,
    txn: TableTxn,
    noticeCount: number,
  ): Reply {
    if (failed) savepoint.rollBack();
    else this.keep(savepoint, txn, noticeCount);
    this.endCommand(txn);
    return reply;
  }

  private retryCommand(error: unknown, savepoint: Savepoint): Promise<Reply> {
    savepoint.rollBack();
    if (!(error instanceof PageFault) || this.isReadOnly) throw error;
    const { command } = this;
    return this.load(error).then(() => this.runCommand(command, false));
  }

  private apply(
    txn: TableTxn,
    { argv, user, flags }: TableCommand,
    suspension: Suspension,
  ): Outcome<Reply> | Promise<Outcome<Reply>> {
    const { topology } = this.deps;
    const { anchor, trackingNodeId } = this.source;
    const spec = lookupCommand(argv);
    const keys = this.deps.stateMachine.keys(argv);
    const isInOneSlot = keys.length === 1 || txn.table.slots === 1 || hasFlag({ flags }, ONE_SLOT);
    const groupId =
      keys.length > 0 && isInOneSlot ? groupIdOfKey(txn.table, keys[0]!) : anchor.descriptor.groupId;
    const slot = isInOneSlot ? this.participants.find(groupId)?.slot : undefined;
    const stateMachine =
      slot?.descriptor.tableId === txn.table.tableId ? slot.stateMachine : this.deps.stateMachine;
    const isReadCommand = spec !== undefined && isRead(spec);
    // A script without keys gets the first slot, whichever is the anchor of its batch.
    const ownGroupId = keys.length === 0 ? txn.table.groups[0]!.groupId : groupId;
    txn.confinedTo = hasFlag({ flags }, ONE_SLOT) ? ownGroupId : undefined;
    txn.nowMs = this.nowMs;
    txn.startCommand();
    const { hits, misses } = txn;
    const ctx: WriteContext = {
      nowMs: this.nowMs,
      index: 0,
      featureLevel: topology.featureLevel,
      random: this.random,
      user,
      flags,
    };
    const outcome = stateMachine.applySuspendable!(txn, argv, ctx, suspension);
    if (isReadCommand) {
      anchor.shared.stats.keysFound += txn.hits - hits;
      anchor.shared.stats.keysMissed += txn.misses - misses;
    }
    if (trackingNodeId !== undefined && (isReadCommand || spec?.group === 'scripting'))
      for (const [id, ofSlot] of Map.groupBy(keys, (key) => groupIdOfKey(txn.table, key)))
        this.participants.find(id)?.track(trackingNodeId, ofSlot);
    return outcome;
  }

  private keep(savepoint: Savepoint, txn: TableTxn, noticeCount: number): void {
    txn.finishCommand();
    savepoint.release();
    const { notices } = txn;
    for (let at = noticeCount; at < notices.length; at++)
      if ('event' in notices[at]! && notices[at] !== ANY_KEY)
        notices[at] = { ...notices[at]!, writer: this.source.session };
    if (notices.length > noticeCount) this.writeCount++;
    // COPY may change only another table.
    for (const each of this.txns.values()) if (each.takeWrites()) this.writeCount++;
  }

  private endCommand(txn: TableTxn): void {
    txn.progress.announcedEntries = 0;
    if (this.loaded.size === 0) return;
    for (const participant of this.loaded) participant.endCommand();
    this.loaded.clear();
  }

  /** Runs scripts in order, undoes them, and loads together what they have missed. */
  async rehearse(scripts: Iterable<readonly [TableCommand, UnitSource]>): Promise<void> {
    const needs: PageNeed[] = [];
    const savepoint = this.savepoint();
    try {
      for (const [command, source] of scripts) {
        if (isLoopBudgetSpent(this.deps.env)) await this.yield();
        const missed = this.rehearseScript(command, source);
        if (missed === undefined || needs.length + missed.length > REHEARSED_NEEDS_MAX) break;
        pushAll(needs, missed);
      }
    } finally {
      savepoint.rollBack();
      for (const txn of this.txns.values()) txn.takeWrites();
    }
    if (needs.length > 0)
      await this.loadFor(new PageFault(needs)).finally(() =>
        this.endCommand(this.txnFor(this.command.tableId)),
      );
  }

  /** Returns undefined if the script needs more than the data of some keys. */
  private rehearseScript(command: TableCommand, source: UnitSource): readonly PageNeed[] | undefined {
    [this.command, this.source] = [command, source];
    this.sliceStartMs = Number.POSITIVE_INFINITY;
    const { position } = this.journal;
    try {
      void this.apply(this.txnFor(command.tableId), command, this.rehearsal);
      return [];
    } catch (error) {
      if (!(error instanceof PageFault)) throw error;
      const { needs, isInOtherView } = error;
      const isForKeys = needs.length > 0 && needs.every(({ kind }) => kind === 'record' || kind === 'page');
      return isForKeys && !isInOtherView ? needs : undefined;
    } finally {
      // A full journal treats its entries as final.
      this.journal.rollBack(position);
    }
  }

  private get rehearsal(): Suspension {
    const refuse = () => Promise.reject(new Blocked());
    return { isRehearsal: true, shouldYield: () => this.shouldYield(), load: refuse, yield: refuse };
  }

  // The `Suspension` of scripts.

  /** A script starts over when it first yields, so it gets a whole slice of its own. */
  shouldYield(): boolean {
    const loopMs = this.deps.env.loopIterationMs();
    this.sliceStartMs = Math.min(this.sliceStartMs, loopMs);
    return loopMs - this.sliceStartMs >= LOOP_BUDGET_MS;
  }

  async yield(): Promise<void> {
    if (this.isReadOnly) throw new Blocked();
    this.memory.check();
    await yieldToEventLoop(this.deps.env);
    this.participants.check();
  }

  load(fault: PageFault): Promise<void> {
    return this.isReadOnly ? Promise.reject(fault) : this.loadFor(fault);
  }

  /** Makes the data of the current command's fault available. */
  async loadFor(fault: PageFault): Promise<void> {
    this.loadCount++;
    if (!this.isReadOnly) this.memory.check();
    if (fault instanceof DatabasesFault) throw new NeedsDatabases();
    if (fault instanceof InternalFault) {
      await this.participants.require([fault.groupId]);
      await this.participants.find(fault.groupId)?.loadInternal?.(fault.name);
      return this.participants.check();
    }
    const txn = this.txnFor(fault instanceof TableFault ? fault.tableId : this.command.tableId);
    const { table } = txn;
    const first = fault.needs[0]!;
    if (first.kind === 'announceStall') {
      // Allow twice as many entries, because each further announcement restarts the command.
      txn.progress.announcedEntries = 2 * first.entries;
      return this.announce(stallMsOfRead(first.entries));
    }
    if (first.kind === 'clock' || first.kind === 'log')
      throw this.isReadOnly ? new Blocked() : new AttemptLost();
    const isWholeTable = first.kind === 'range' && first.scanRange.count === 0;
    const byGroup = isWholeTable
      ? new Map(table.groups.map(({ groupId }) => [groupId, fault.needs]))
      : Map.groupBy(fault.needs, (need) => groupOfNeed(table, need));
    const groupIds = [...byGroup.keys()];
    await this.participants.require(isWholeTable ? groupIds : groupIds.slice(0, 1), isWholeTable);
    if (!isWholeTable && groupIds.length > 1)
      await this.participants.join(new Map(groupIds.map((groupId) => [groupId, { keys: [], heads: [] }])));
    const spec = lookupCommand(this.command.argv);
    const readBytesMax = spec !== undefined && isRead(spec) ? this.source.readBytesMax : undefined;
    const limits = { weight: this.command.argv.length, readBytesMax };
    const results = await Promise.allSettled(
      groupIds.map(async (groupId) => {
        const participant = this.participants.find(groupId);
        if (participant !== undefined) this.loaded.add(participant);
        await participant?.load(byGroup.get(groupId)!, limits);
      }),
    );
    this.participants.check();
    // A script that has missed one key only guesses the others.
    for (const [at, result] of results.entries()) {
      if (result.status === 'fulfilled') continue;
      const isOfGuess =
        at > 0 && !isWholeTable && (result.reason instanceof Blocked || result.reason instanceof Refused);
      if (!isOfGuess) throw result.reason;
    }
  }

  /** Warns the other nodes that a command will block the event loop. */
  private async announce(stallMs: number): Promise<void> {
    if (this.isReadOnly) throw new Blocked();
    await announceAndWait(this.source.anchor, stallMs);
    this.participants.check();
  }

  private txnFor(tableId: number): TableTxn {
    const existing = this.txns.get(tableId);
    if (existing !== undefined) return existing;
    const { topology, keyspaceEventsEnabled, node } = this.deps;
    const { journal } = this;
    const txnForTable = (other: number): TableTxn => this.txnFor(other);
    const table = topology.tableById(tableId)!;
    const txn = new TableTxn({
      table,
      participants: this.participants,
      nowMs: this.nowMs,
      isReadOnly: this.isReadOnly,
      state: this.deps.stateOf(table, this.source.anchor),
      keyspaceEventsEnabled,
      featureLevel: topology.featureLevel,
      journal,
      txnForTable,
    });
    if (node !== undefined) {
      const anchor = () => this.source.anchor.descriptor;
      const mayUse = (other: number): boolean =>
        this.isReadOnly || tablesOfTxn(this.source.tables ?? '').includes(other);
      txn.surroundings = new TableSurroundings({ node, topology, journal, anchor, mayUse, txnForTable }, txn);
    }
    this.txns.set(tableId, txn);
    return txn;
  }

  /** The savepoint covers all tables, because one command may change two. */
  private savepoint(): Savepoint {
    if (this.isReadOnly) return this.journal.savepoint();
    if (this.source.tables === '') return this.txnFor(this.source.anchor.descriptor.tableId).savepoint();
    const txns = [...this.txns.values()];
    const { position } = this.journal;
    const savepoints = txns.map((txn) => txn.savepoint());
    return {
      release: () => {
        for (const savepoint of savepoints) savepoint.release();
      },
      rollBack: () => {
        for (const savepoint of savepoints) savepoint.rollBack();
        for (const txn of this.txns.values().drop(txns.length)) txn.reset();
        this.journal.rollBack(position);
      },
    };
  }
}

function groupOfNeed(table: TableInfo, need: PageNeed): number {
  if (need.kind === 'record') return groupIdOfKey(table, need.key);
  if (need.kind === 'page') return groupIdAt(table, need.generation.originPosition);
  return table.groups[need.kind === 'range' ? slotOfRange(table, need.scanRange) : 0]!.groupId;
}
