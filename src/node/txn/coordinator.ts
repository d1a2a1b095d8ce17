/**
 * One unit over several slots, driven by the leader of its home (docs/units.md): lock, run, commit.
 *
 * Until its commit is proposed nothing has happened, and whatever goes wrong is a refusal. The commit is one entry in the log of the
 * home: from then on only that log knows whether the unit was done. commit-resolver.ts delivers the effects to the other slots.
 */

import { UNLOGGED_READS_LEVEL } from '../../cluster/features.js';
import { error, type Reply } from '../../resp/reply.js';
import { type Env, pause } from '../../runtime/env.js';
import type { CommitStep, SlotEffects, Step } from '../../slot/model/internal-commands.js';
import { nameOf } from '../../slot/model/key-encoding.js';
import { type Group, stepGroup } from '../../slot/model/request-body.js';
import type { StateMachine } from '../../slot/model/state-machine.js';
import type { Notice } from '../../slot/model/txn.js';
import type { Outcome } from '../../slot/requests/request.js';
import { invariant } from '../../util/assert.js';
import { joinedLocks, type KeyOfGroup, type LocksByGroup, lockOf, type Unit } from '../routing/dist-txn.js';
import type { RouteOutcome } from '../routing/route.js';
import type { TopologyView } from '../topology/topology-view.js';
import { type Ran, UnitCommands } from './command-executor.js';
import { TooMuchSeen, UnitTables, type UnitTxns } from './dist-txn-tables.js';
import { type Failure, LockSet } from './lock-set.js';
import { LockFirst, RowsUnknown } from './remote-rows-engine.js';
import { SlotsChanged, WholeSlots } from './whole-slot-reader.js';

export interface UnitRunParts {
  readonly env: Env;
  readonly machine: StateMachine<Reply>;
  readonly id: string;
  readonly home: number;
  /** The topology at the start of the unit. */
  readonly topology: TopologyView;
  readonly unit: Unit;
  /** The keys that it has declared. */
  readonly locks: LocksByGroup;
  /** On the monotonic clock. */
  readonly deadlineMs: number;
  /** Slot time of the home. */
  nowMs(): number;
  /** Reads an internal record of the home slot, such as a script. */
  internal(name: string): Buffer | undefined;
  /** Sends a request to a group; requests to one group keep their order. The home accepts them only in the term in which the unit began. */
  ask(kind: 'read' | 'write', groupId: number, group: Group): Promise<RouteOutcome>;
  /** Writes the commit to the home, and waits without a deadline for its outcome. */
  commit(step: CommitStep): Promise<Outcome<Reply>>;
  /** Whether keyspace events must be recorded. */
  readonly isFollowed: boolean;
  /** Publishes the unit's messages and keyspace events once it is done. `groupId`: any group of the table that they concern. */
  tell(notices: readonly Notice[], groupId: number): void;
  /** Hands the committed unit's effects on other slots to the finisher. */
  finish(others: readonly SlotEffects[]): void;
}

/**
 * A unit that finds it needs more keys locks them and runs again; each run locks more, so this ends. After this many runs the unit's deadline
 * applies as well.
 */
const UNTIMED_RUNS_MAX = 8;
/** Runs of a unit that reads whole slots before it makes other writes wait: one to find the keys to lock, and one with those locks. */
const UNHELD_RUNS_MAX = 2;
/** Pause before a run is repeated because slots have changed. */
const AGAIN_MS = 5;
const TOO_MANY_RUNS = error('TRYAGAIN the keys that the command needs keep changing');
const TOO_MUCH = error('ERR keys of several slots hold more than one command may see');

export class UnitRun {
  private readonly locks: LockSet;
  private readonly tables: UnitTables;
  /** The locks known to be needed so far. The home is always among them, even without keys: a commit requires the unit's lock there. */
  private wanted: LocksByGroup;
  /** What the newest run has read of whole slots. */
  private whole: WholeSlots | undefined;
  private isHolding = false;
  /** Set when a read was refused because its slot was split or merged: the unit must start over with a newer topology. */
  private moved: Failure | undefined;
  /** Time and seed stay the same for all runs under one set of locks; otherwise each run could need other keys. */
  private moment: { readonly nowMs: number; readonly seed: number } | undefined;

  constructor(private readonly parts: UnitRunParts) {
    this.wanted = joinedLocks([new Map([[parts.home, new Map()]]), parts.locks]);
    this.tables = new UnitTables(parts.id, parts.topology, {
      isLocked: (groupId, name) => this.locks.modeOf(groupId, name) !== undefined,
      readRows: (groupId, unit, rows) => this.read(groupId, { kind: 'readRows', unit, rows }),
    });
    this.locks = new LockSet(parts.id, {
      watched: parts.unit.watched,
      write: (groupId, group) => parts.ask('write', groupId, group),
      found: (groupId, key, row) => this.tables.offer(groupId, key, row),
    });
  }

  async run(): Promise<Outcome<Reply>> {
    let failure = await this.lockAll();
    for (let runs = 1; failure === undefined; runs++) {
      this.isHolding = runs > UNHELD_RUNS_MAX;
      const ran = await this.compute();
      if (this.moved !== undefined) return this.giveUp(this.moved);
      if (ran !== undefined && 'kind' in ran) return this.giveUp(ran);
      const lacking = this.lackingAfter(ran);
      const isSeen = ran !== undefined && lacking.length === 0;
      if (isSeen && (await this.whole?.areQuiet()) !== false) return this.commit(ran);
      if (runs > UNTIMED_RUNS_MAX && this.parts.env.monotonicMs() > this.parts.deadlineMs)
        return this.giveUp(said(TOO_MANY_RUNS));
      if (lacking.length === 0) {
        await pause(this.parts.env, AGAIN_MS);
        continue;
      }
      const more = lockOf(lacking, 'exclusive');
      this.wanted = joinedLocks([this.wanted, more]);
      if (!(await this.locks.takeMore(more))) failure = await this.lockAll();
    }
    return this.giveUp(failure);
  }

  private lockAll(): Promise<Failure | undefined> {
    this.tables.forget();
    this.moment = undefined;
    return this.locks.takeAll(this.wanted);
  }

  /** Keys that the run read without a lock, or changed without an exclusive one. If there are any, its result is discarded. */
  private lackingAfter(ran: Ran | undefined): readonly KeyOfGroup[] {
    const changed = ran?.txns.changedKeys ?? [];
    return [...this.tables.takeUnlocked(), ...changed.filter((one) => !this.isOwned(one))];
  }

  private isOwned({ groupId, key }: KeyOfGroup): boolean {
    return this.locks.modeOf(groupId, nameOf(key)) === 'exclusive';
  }

  /** Runs the commands once. undefined: they must run again, because keys must be locked first or a slot has changed. */
  private async compute(): Promise<Ran | Outcome<Reply> | undefined> {
    const { parts, tables } = this;
    const { env, machine, home, isFollowed, internal, unit } = parts;
    this.moment ??= { nowMs: parts.nowMs(), seed: env.random.u32() };
    this.whole = wholeSlots(parts.id, parts, (groupId, step) => this.read(groupId, step), this.isHolding);
    const commands = new UnitCommands(tables, this.whole, {
      env,
      machine,
      home,
      isFollowed,
      internal,
      featureLevel: parts.topology.featureLevel,
      ...this.moment,
    });
    try {
      const ran = await commands.run(unit.commands, this.wanted);
      return 'txns' in ran ? ran : said(ran);
    } catch (thrown) {
      if (thrown instanceof LockFirst || thrown instanceof SlotsChanged) return undefined;
      if (thrown instanceof TooMuchSeen) return said(TOO_MUCH);
      if (thrown instanceof RowsUnknown) return TIMED_OUT;
      throw thrown;
    }
  }

  private async commit({ replies, txns }: Ran): Promise<Outcome<Reply>> {
    const { home, id } = this.parts;
    const done = { kind: 'done', replies } as const;
    const effects = txns.effects();
    if (effects.size === 0) return this.endUnchanged(done, txns);
    const { groups } = this.locks;
    invariant(groups.includes(home), 'a unit commits without a lock in its home', { id, home, groups });
    const lost = [...effects.keys()].filter((groupId) => !groups.includes(groupId));
    // Effects go only to locked slots, so a change in any other would be lost while the rest commits.
    invariant(lost.length === 0, 'a unit changed keys of slots that it has not locked', { id, lost });
    const effectsOf = (groupId: number): Buffer => effects.get(groupId) ?? NO_EFFECTS;
    const others = groups
      .filter((groupId) => groupId !== home)
      .map((groupId) => ({ groupId, effects: effectsOf(groupId) }));
    const outcome = await this.parts.commit({ kind: 'commit', unit: id, effects: effectsOf(home), others });
    if (outcome.kind === 'refused') return this.giveUp(outcome);
    // Keep the locks: the home's next leader finishes the unit or releases them.
    if (outcome.kind === 'unknown') return outcome;
    const [reply] = outcome.replies;
    if (reply?.kind === 'error') return this.giveUp(said(reply));
    tellAll(txns, this.parts.tell);
    this.parts.finish(others);
    return { ...done, ...(outcome.at && { at: outcome.at }) };
  }

  /**
   * Ends a unit that changed nothing. Its reads are consistent only if none of its locks was released as an orphan, which holds while this node
   * still leads the home in the unit's term.
   */
  private async endUnchanged(done: Outcome<Reply>, txns: UnitTxns): Promise<Outcome<Reply>> {
    const { ask, home, id: unit } = this.parts;
    const stillLeads = await ask('read', home, stepGroup({ kind: 'confirm', unit }));
    if (stillLeads.kind !== 'done') return this.giveUp(stillLeads);
    const [reply] = stillLeads.replies;
    if (reply?.kind === 'error') return this.giveUp(said(reply));
    tellAll(txns, this.parts.tell);
    return this.giveUp(done);
  }

  /** Releases the locks of a unit that commits nothing, and returns its outcome. */
  private giveUp(outcome: Outcome<Reply> | Failure): Outcome<Reply> {
    this.locks.letAllGo();
    if (outcome.kind !== 'refused') return outcome.kind === 'unknown' ? TIMED_OUT : outcome;
    return refusalOf(outcome.why);
  }

  private async read(groupId: number, step: Step): Promise<Reply> {
    const outcome = await this.parts.ask('read', groupId, stepGroup(step));
    if (outcome.kind === 'refused' && outcome.why === 'moved') this.moved = outcome;
    return outcome.kind === 'done' ? outcome.replies[0]! : error('');
  }
}

/** Also stands for a lock or read of unknown outcome: without a commit the unit certainly had no effect. */
const TIMED_OUT = { kind: 'refused', why: 'timeout' } as const;
const NO_EFFECTS = Buffer.alloc(0);

export function wholeSlots(
  unit: string | undefined,
  { topology }: Pick<UnitRunParts, 'topology'>,
  read: (groupId: number, step: Step) => Promise<Reply>,
  isHolding = false,
): WholeSlots | undefined {
  return topology.featureLevel < UNLOGGED_READS_LEVEL ? undefined : new WholeSlots(unit, read, isHolding);
}

/** The unit's outcome when a slot that it needs has refused a request. */
export function refusalOf(why: Extract<RouteOutcome, { kind: 'refused' }>['why']): Outcome<Reply> {
  return { kind: 'refused', why: why === 'noLeader' ? 'timeout' : why };
}

/** Publishes the unit's messages and keyspace events, table by table. */
export function tellAll({ notices }: UnitTxns, tell: UnitRunParts['tell']): void {
  for (const { table, notices: own } of notices) if (own.length > 0) tell(own, table.groups[0]!.groupId);
}

/** An outcome with one reply in place of those of all commands. */
function said(reply: Reply): Outcome<Reply> {
  return { kind: 'done', replies: [reply] };
}
