/**
 * Runs a unit's commands in order, in the memory of its home's leader, on the keys that the unit has locked.
 *
 * When a command misses data, that is loaded and only this command runs again, so the cost stays linear in the number of commands. The run yields
 * to the event loop between commands, so that other clients are served during a large unit.
 */

import { error, type Reply } from '../../resp/reply.js';
import { type Env, isTurnSpent, nextTurn } from '../../runtime/env.js';
import { seededRandom } from '../../runtime/random.js';
import { keyOf, nameOf } from '../../slot/model/key-encoding.js';
import type { StateMachine } from '../../slot/model/state-machine.js';
import type { SlotState } from '../../slot/state/slot-state.js';
import { grouped } from '../../util/group-by.js';
import type { LocksByGroup, TableCommand } from '../routing/dist-txn.js';
import { type UnitTables, UnitTxns } from './dist-txn-tables.js';
import { TableFault, type UnitTxn, WHOLE_TABLE } from './table-txn.js';
import type { WholeSlots } from './whole-slot-reader.js';

export interface CommandsHost {
  readonly env: Pick<Env, 'defer' | 'turnMs'>;
  readonly machine: Pick<StateMachine<Reply>, 'apply'>;
  readonly home: number;
  /** Slot time of the home. */
  readonly nowMs: number;
  /** Seeds the unit's random numbers. Each run must draw the same ones, or it could need other keys each time. */
  readonly seed: number;
  /** The cluster's feature level. Every replica must be able to read what the commands write. */
  readonly featureLevel: number;
  /** Whether keyspace events must be recorded. */
  readonly isFollowed: boolean;
  /** Reads an internal record of the home slot, such as a script. */
  internal(name: string): Buffer | undefined;
}

export interface Ran {
  readonly replies: readonly Reply[];
  readonly txns: UnitTxns;
}

/** Keys loaded between two checks of the turn's time. */
const LOADED_AT_ONCE = 256;
/** When a command misses data, at most this many later commands are tried to find what they miss. */
const AHEAD_MAX = 32;

export class UnitCommands {
  private readonly states = new Map<number, SlotState>();
  private readonly txns: UnitTxns;
  private looksAhead = true;

  constructor(
    private readonly tables: UnitTables,
    /** undefined: the cluster's feature level doesn't allow reading whole slots. */
    private readonly whole: WholeSlots | undefined,
    private readonly host: CommandsHost,
  ) {
    const { nowMs, isFollowed, internal } = host;
    const homeTableId = tables.ofGroup(host.home)?.tableId;
    const stateOf = (tableId: number): SlotState => this.stateOf(tableId);
    const isCounted = (tableId: number): boolean => whole?.isCounted(tableId) === true;
    this.txns = new UnitTxns(tables, { stateOf, isCounted, homeTableId, nowMs, isFollowed, internal });
  }

  /** `locked`: the keys to preload. Resolves to a single error instead of the replies if the unit can't run over several slots. */
  async run(commands: readonly TableCommand[], locked: LocksByGroup): Promise<Ran | Reply> {
    await this.loadLocked(locked);
    const replies: Reply[] = [];
    while (replies.length < commands.length) {
      const fault = this.runOne(commands[replies.length]!, replies);
      if (fault !== undefined && !(await this.loadAhead(fault, commands, replies.length)))
        return error(WHOLE_TABLE);
      await this.letOthers();
    }
    return { replies, txns: this.txns };
  }

  /** Runs a command and adds its reply. If it misses data, it is rolled back and the fault is returned. */
  private runOne(command: TableCommand, replies: Reply[]): TableFault | undefined {
    const { ran, back } = this.attempt(command, replies.length);
    if (ran instanceof TableFault || ran.failed) back();
    if (ran instanceof TableFault) return ran;
    replies.push(ran.reply);
    return undefined;
  }

  /** Runs a command; `back` rolls it back. */
  private attempt(
    { tableId, argv, user }: TableCommand,
    at: number,
  ): { readonly ran: TableFault | ReturnType<StateMachine<Reply>['apply']>; readonly back: () => void } {
    const { machine, nowMs, seed, featureLevel } = this.host;
    const txn: UnitTxn = this.txns.of(tableId);
    const back = this.txns.savepoint();
    const context = { nowMs, index: 0, rules: featureLevel, random: seededRandom(seed, at), user };
    try {
      return { ran: txn.within(() => machine.apply(txn, argv, context)), back };
    } catch (thrown) {
      if (thrown instanceof TableFault) return { ran: thrown, back };
      throw thrown;
    }
  }

  private async loadLocked(locked: LocksByGroup): Promise<void> {
    for (const [groupId, lock] of locked) {
      const table = this.tables.ofGroup(groupId);
      if (table === undefined) continue;
      const keys = [...lock.keys()].map(keyOf);
      for (let at = 0; at < keys.length; at += LOADED_AT_ONCE) {
        await this.stateOf(table.tableId).load(keys.slice(at, at + LOADED_AT_ONCE));
        await this.letOthers();
      }
    }
  }

  /**
   * Loads what the fault names, and with it the records that the next commands miss in a trial run, to save round trips. Looking ahead stops for
   * good once it finds nothing, as when each command depends on the one before. Returns the result of `load`.
   */
  private async loadAhead(
    fault: TableFault,
    commands: readonly TableCommand[],
    done: number,
  ): Promise<boolean> {
    const lacking = new Map(recordsOf(fault));
    const known = lacking.size;
    const end = this.looksAhead ? Math.min(commands.length, done + 1 + AHEAD_MAX) : 0;
    for (let at = done + 1; at < end && !isTurnSpent(this.host.env); at++) {
      const { ran, back } = this.attempt(commands[at]!, at);
      back();
      if (ran instanceof TableFault) for (const [name, one] of recordsOf(ran)) lacking.set(name, one);
    }
    this.looksAhead = lacking.size > known;
    const byTable = grouped([...lacking.values()], ({ tableId }) => tableId);
    await Promise.all(
      [...byTable].map(([tableId, keys]) => this.stateOf(tableId).load(keys.map(({ key }) => key))),
    );
    return this.load(fault);
  }

  /** Loads what a command missed. False if that can't be had from several slots. */
  private async load({ tableId, needs }: TableFault): Promise<boolean> {
    const state = this.stateOf(tableId);
    await state.load(needs.flatMap((need) => (need.kind === 'record' ? [need.key] : [])));
    await state.loadPages(needs.flatMap((need) => (need.kind === 'page' ? [need] : [])));
    for (const need of needs) {
      if (need.kind === 'record' || need.kind === 'page') continue;
      const isLoaded = need.kind === 'range' && this.whole?.load(state, this.tables.get(tableId), need.walk);
      if (!(await isLoaded)) return false;
    }
    return true;
  }

  private async letOthers(): Promise<void> {
    if (isTurnSpent(this.host.env)) await nextTurn(this.host.env);
  }

  private stateOf(tableId: number): SlotState {
    const state = this.states.get(tableId) ?? this.tables.newState(tableId);
    this.states.set(tableId, state);
    return state;
  }
}

interface TableKey {
  readonly tableId: number;
  readonly key: Buffer;
}

function recordsOf({ tableId, needs }: TableFault): readonly (readonly [name: string, one: TableKey])[] {
  return needs.flatMap((need) =>
    need.kind === 'record' ? [[`${tableId}/${nameOf(need.key)}`, { tableId, key: need.key }] as const] : [],
  );
}
