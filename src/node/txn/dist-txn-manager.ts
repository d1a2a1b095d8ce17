/**
 * This node's part in units over several slots: it drives those whose home it leads, and releases orphaned locks.
 *
 * No slot runs a unit, so the node's replicas hand such requests over (replicas/replicas.ts). All that a unit's safety needs is in the logs. This
 * node's memory only says which units may still commit in the term that it leads.
 */

import { SHARED_LOCKS_LEVEL, UNLOGGED_READS_LEVEL } from '../../cluster/features.js';
import type { TableInfo } from '../../cluster/topology.js';
import { findRow, isRead } from '../../commands/core/command-table.js';
import { keyElsewhere } from '../../commands/keys/databases.js';
import { integer, type Reply } from '../../resp/reply.js';
import type { Env, Timer } from '../../runtime/env.js';
import { isOfWholeSlot } from '../../slot/model/internal-commands.js';
import type { Interval } from '../../slot/model/position.js';
import { type Group, stepGroup } from '../../slot/model/request-body.js';
import type { StateMachine } from '../../slot/model/state-machine.js';
import { intervalOfGroup } from '../../slot/model/table-layout.js';
import { Trials } from '../../slot/read-only-fast-path.js';
import type { Outcome, SlotRequest } from '../../slot/requests/request.js';
import { invariant } from '../../util/assert.js';
import { maxOf } from '../../util/lists.js';
import type { NodeSlot } from '../node-slot.js';
import type { Channels } from '../pubsub/pubsub.js';
import type { Replicas, UnitDriver } from '../replicas/replicas.js';
import { declaredLocks, joinedLocks, type LocksByGroup, type Unit } from '../routing/dist-txn.js';
import type { RouteOutcome } from '../routing/route.js';
import type { Router } from '../routing/router.js';
import { SessionQueue, sendToSlot } from '../routing/session-queue.js';
import type { CommandCosts } from '../stats/command-costs.js';
import type { TopologyView } from '../topology/topology-view.js';
import { Finisher } from './commit-resolver.js';
import { refusalOf, tellAll, UnitRun, type UnitRunParts } from './coordinator.js';
import { type QueuedUnit, UnitQueue } from './dist-txn-queue.js';
import { ReadRun } from './optimistic-read.js';
import { CHECK_MS, OrphanLocks } from './orphan-locks.js';

interface UnitsNode {
  readonly incarnation: string;
  readonly router: Router;
  readonly channels: Pick<Channels, 'keysAreFollowed' | 'tellAll'>;
  readonly view: { readonly costs: Pick<CommandCosts, 'around'> };
  topology(): TopologyView;
  publishedTopology(): Pick<TopologyView, 'isGone'>;
}

export interface UnitsHost {
  readonly env: Env;
  readonly replicas: Replicas;
  readonly machine: StateMachine<Reply>;
  readonly node: UnitsNode;
  fatal(why: unknown): void;
}

/** A unit as it came from a client's node. */
interface PendingUnit extends QueuedUnit {
  readonly unit: Unit;
  /** The topology by which `locks` assigns keys to groups. */
  readonly topology: TopologyView;
  readonly deadlineMs: number;
  answer(outcome: Outcome<Reply>): void;
}

/** Units whose home this node leads in this term. */
interface Home {
  readonly slot: NodeSlot;
  readonly term: number;
  readonly queue: UnitQueue<PendingUnit>;
}

/** Attempts at a read-only unit without locks. */
const READS_MAX = 3;
/** Units that this node drives or queues at a time; more are refused. */
const UNITS_MAX = 4096;
const NOT_LEADER = { kind: 'refused', why: 'notLeader' } as const;
const TIMED_OUT = { kind: 'refused', why: 'timeout' } as const;
/** The reply to `isOpen` for a unit that may still commit. */
const MAY_YET_BE = integer(1);

export class Units implements UnitDriver {
  /** Ids of the units that may still commit in the term in which this node leads their home. */
  private readonly underWay = new Set<string>();
  /** Key: the home's group. */
  private readonly homes = new Map<number, Home>();
  /** Remembers which commands and scripts wrote when they were tried as reads. */
  private readonly trials = new Trials();
  private readonly finisher: Finisher;
  private readonly orphans: OrphanLocks;
  private timer: Timer | undefined;
  private runs = 0;
  private count = 0;

  constructor(private readonly host: UnitsHost) {
    const { env, replicas, node } = host;
    let own: SessionQueue | undefined;
    const session = (): SessionQueue => {
      own ??= new SessionQueue(node.router, `${node.incarnation}:units`);
      return own;
    };
    // Locks and effects are dropped for a group that is gone, so a routing hint is not enough here.
    const isGone = (groupId: number): boolean => node.publishedTopology().isGone(groupId);
    const isLeader = (groupId: number): boolean => replicas.get(groupId)?.isLeader === true;
    this.finisher = new Finisher(env, session, isLeader, isGone);
    const isUnderWay = (unit: string): boolean => this.underWay.has(unit);
    this.orphans = new OrphanLocks(
      replicas,
      replicas.newRestless(),
      this.finisher,
      session,
      isUnderWay,
      isGone,
    );
  }

  start(): void {
    this.timer = this.host.env.after(CHECK_MS, () => {
      this.orphans.sweep();
      for (const home of this.homes.values()) this.refuseInVain(home);
      this.start();
    });
  }

  close(): void {
    this.timer?.cancel();
    this.finisher.close();
  }

  /** Answers whether a unit may still commit. Memory is checked before the log, so a unit that has committed in between is not missed. */
  isOpen(groupId: number, request: SlotRequest<Reply>, unit: string, expectedTerm: number): void {
    if (this.underWay.has(unit)) return request.done({ kind: 'done', replies: [MAY_YET_BE] });
    const done: typeof request.done = (outcome) => request.done(outcome);
    this.host.replicas.execute(groupId, { ...request, kind: 'read', done }, expectedTerm);
  }

  begin(
    groupId: number,
    request: Pick<SlotRequest<Reply>, 'deadlineMs' | 'done'>,
    unit: Unit,
    expectedTerm: number,
  ): void {
    const home = this.homeOf(groupId);
    if (home === undefined || (expectedTerm !== 0 && expectedTerm !== home.term))
      return request.done(NOT_LEADER);
    if (this.count >= UNITS_MAX) return request.done({ kind: 'refused', why: 'busy' });
    const topology = this.host.node.topology();
    if (!knowsTables(topology, unit)) return request.done(NOT_LEADER);
    this.count++;
    const answer = once((outcome: Outcome<Reply>) => {
      this.count--;
      request.done(outcome);
    });
    const pending: PendingUnit = {
      ...{ unit, answer, deadlineMs: request.deadlineMs, isAlone: unit.watched.length > 0 },
      ...{ topology, locks: this.locksIn(topology, unit) },
    };
    const trials = this.trialsOf(unit, topology);
    if (trials === undefined) home.queue.add(pending);
    else this.readFirst(home, pending, trials).catch(this.host.fatal);
  }

  /**
   * The names in `trials` of the unit's commands that may or may not write, such as scripts. undefined: the unit isn't tried as a read,
   * because it writes, is expected to, or has watched keys.
   */
  private trialsOf({ watched, commands }: Unit, topology: TopologyView): readonly string[] | undefined {
    if (watched.length > 0 || topology.featureLevel < UNLOGGED_READS_LEVEL) return undefined;
    const trials: string[] = [];
    for (const { argv } of commands) {
      const row = findRow(argv);
      if (row !== undefined && isRead(row)) continue;
      const name = this.host.machine.mayOnlyRead?.(argv);
      if (name === undefined) return undefined;
      trials.push(name);
    }
    return trials.every((name) => this.trials.isDue(name)) ? trials : undefined;
  }

  /** Tries the unit as a read without locks. Queues it for locks if it writes, or if its keys keep changing. */
  private async readFirst(home: Home, pending: PendingUnit, trials: readonly string[]): Promise<void> {
    for (let attempt = 0; attempt < READS_MAX; attempt++) {
      const parts = this.partsOf(home, [pending]);
      // While the coordinator's time is ahead, other slots' keys would look expired. Locks wait until it is corrected.
      if (parts === undefined || home.slot.clock.isAhead) break;
      const outcome = await new ReadRun({ ...parts, mayWrite: trials.length > 0 }).run();
      if (outcome === 'changed') continue;
      if (outcome === 'writes') {
        for (const name of trials) this.trials.wouldWrite(name);
        break;
      }
      if ('kind' in outcome) {
        // A unit with locks may still succeed: it fetches rows in parts.
        if (outcome.why === 'replyTooLarge') break;
        return pending.answer(refusalOf(outcome.why));
      }
      for (const name of trials) this.trials.hasRead(name);
      tellAll(outcome.txns, parts.tell);
      return pending.answer({ kind: 'done', replies: outcome.replies });
    }
    home.queue.add(pending);
  }

  private locksIn(topology: TopologyView, unit: Unit): LocksByGroup {
    const tableOf = (tableId: number): TableInfo => topology.tableById(tableId)!;
    return declaredLocks(unit, this.host.machine, tableOf, topology.featureLevel >= SHARED_LOCKS_LEVEL);
  }

  private homeOf(groupId: number): Home | undefined {
    const slot = this.host.replicas.get(groupId);
    if (slot?.isLeader !== true) return undefined;
    const known = this.homes.get(groupId);
    if (known !== undefined && leads(known)) return known;
    const { term } = slot.raft;
    const queue = new UnitQueue<PendingUnit>((units) => this.drive(home, units));
    const home: Home = { slot, term, queue };
    if (known !== undefined) this.refuseInVain(known);
    this.homes.set(groupId, home);
    return home;
  }

  /** Refuses the queued units whose deadline has passed, or all of them if this node no longer leads the home in that term. */
  private refuseInVain(home: Home): void {
    const nowMs = this.host.env.monotonicMs();
    const isLed = leads(home);
    const isInVain = ({ deadlineMs }: PendingUnit): boolean => !isLed || deadlineMs <= nowMs;
    for (const { answer } of home.queue.takeWaiting(isInVain)) answer(isLed ? TIMED_OUT : NOT_LEADER);
  }

  /** Runs a batch as one unit and splits the replies. If the batch fails as a whole, for example by its size, each unit runs alone. */
  private async drive(home: Home, units: readonly PendingUnit[]): Promise<void> {
    const outcome = await this.runOne(home, units);
    if (units.length > 1 && isOfTheWhole(outcome, units)) {
      await Promise.all(units.map((one) => this.drive(home, [one])));
      return;
    }
    let at = 0;
    for (const { unit, answer } of units) {
      const isShared = outcome.kind === 'done' && units.length > 1;
      const to = at + unit.commands.length;
      answer(isShared ? { ...outcome, replies: outcome.replies.slice(at, to) } : outcome);
      at = to;
    }
  }

  /**
   * Resolves when the unit's outcome is known, or with `unknown` if its commit takes longer than the request timeout.
   *
   * Locks and effects use one topology: a change to a key that was locked in one slot and assigned to another would be lost.
   */
  private runOne(home: Home, units: readonly PendingUnit[]): Promise<Outcome<Reply>> {
    const { env, node, fatal } = this.host;
    const parts = this.partsOf(home, units);
    if (parts === undefined) return Promise.resolve(NOT_LEADER);
    const { id, sender } = parts;
    if (parts.deadlineMs <= env.monotonicMs()) return Promise.resolve(TIMED_OUT);
    return new Promise((answer) => {
      let late: Timer | undefined;
      const run = new UnitRun({
        ...parts,
        commit: (step) => {
          // A deposed leader may learn the outcome much later. The unit stays under way until then, but its client gets `unknown` on time.
          late = env.after(node.router.settings.requestTimeoutMs, () => answer({ kind: 'unknown' }));
          return sender.atHome('write', stepGroup(step), Number.POSITIVE_INFINITY);
        },
        finish: (others) => this.finisher.finish(id, parts.home, others),
      });
      this.underWay.add(id);
      run.run().then((outcome) => {
        this.underWay.delete(id);
        late?.cancel();
        answer(outcome);
      }, fatal);
    });
  }

  /** The parts for running these units as one; undefined if this node doesn't know all their tables. */
  private partsOf(
    { slot, term }: Home,
    units: readonly PendingUnit[],
  ): (Omit<UnitRunParts, 'commit' | 'finish'> & { readonly sender: UnitSender }) | undefined {
    const { env, machine, node } = this.host;
    const home = slot.descriptor.groupId;
    const topology = node.topology();
    const mayBeOne = units.length === 1 || units.every(({ unit }) => unit.watched.length === 0);
    invariant(mayBeOne, 'a unit with watched keys is in a batch', { home, units: units.length });
    const unit: Unit = {
      kind: 'unit',
      watched: units[0]!.unit.watched,
      commands: units.flatMap(({ unit: { commands } }) => commands),
    };
    const deadlineMs = maxOf(units.map((one) => one.deadlineMs));
    if (!knowsTables(topology, unit)) return undefined;
    const locks = joinedLocks(
      units.map((one) => (one.topology === topology ? one.locks : this.locksIn(topology, one.unit))),
    );
    const id = `${home}.${term}.${node.incarnation}.${++this.runs}`;
    const { requestTimeoutMs } = node.router.settings;
    const nextDeadlineMs = (): number => env.monotonicMs() + requestTimeoutMs;
    const sender = new UnitSender(
      new SessionQueue(node.router, `unit:${id}`),
      slot,
      term,
      deadlineMs,
      nextDeadlineMs,
    );
    return {
      ...{ sender, env, machine: node.view.costs.around(machine) },
      ...{ id, home, topology, unit, locks, deadlineMs },
      nowMs: () => slot.clock.nowMs(),
      internal: (name) => slot.state.internal.get(name),
      ask: (kind, groupId, group) => {
        const table = topology.place(groupId)?.table;
        // A step on a whole slot names no key, so it carries the slot's interval: the slot refuses it after a split or merge.
        const isOfAll = table?.starts !== undefined && group.kind === 'step' && isOfWholeSlot(group.step);
        return sender.ask(kind, groupId, group, isOfAll ? intervalOfGroup(table, groupId) : undefined);
      },
      isFollowed: node.channels.keysAreFollowed,
      tell: (notices, groupId) => node.channels.tellAll(notices, groupId),
    };
  }
}

function knowsTables(topology: TopologyView, { commands }: Unit): boolean {
  const ids = commands.flatMap(({ tableId, argv }) => [tableId, keyElsewhere(argv)?.tableId ?? tableId]);
  return ids.every((tableId) => topology.tableById(tableId) !== undefined);
}

function leads({ slot, term }: Home): boolean {
  return slot.isLeader && slot.raft.term === term;
}

/** Whether the batch failed as a whole, with a refusal or one error for all commands, which may be due to only one of its units. */
function isOfTheWhole(outcome: Outcome<Reply>, units: readonly PendingUnit[]): boolean {
  if (outcome.kind === 'refused') return outcome.why !== 'notLeader';
  const commands = units.reduce((sum, { unit }) => sum + unit.commands.length, 0);
  return outcome.kind === 'done' && outcome.replies.length !== commands;
}

/** Sends one unit's requests to the slots. */
class UnitSender {
  constructor(
    private readonly queue: SessionQueue,
    private readonly home: NodeSlot,
    private readonly term: number,
    private readonly deadlineMs: number,
    /** The deadline of a request that is made now. */
    private readonly nextDeadlineMs: () => number,
  ) {}

  async ask(
    kind: 'read' | 'write',
    groupId: number,
    group: Group,
    meant: Interval | undefined,
  ): Promise<RouteOutcome> {
    if (groupId !== this.home.descriptor.groupId) return sendToSlot(this.queue, groupId, kind, group, meant);
    // A large unit may be past its deadline by now. Each request still gets the usual timeout, as it would at any other slot.
    const outcome = await this.atHome(kind, group, Math.max(this.deadlineMs, this.nextDeadlineMs()), meant);
    const { node } = this.queue.router;
    if (outcome.kind === 'refused' && outcome.why === 'moved')
      node.rangeReported(groupId, this.home.state.range, node.topology().epoch);
    return outcome;
  }

  /** Sends a request to the local home replica, which refuses it outside the term in which the unit began. */
  atHome(
    kind: 'read' | 'write',
    group: Group,
    deadlineMs: number,
    meant?: Interval,
  ): Promise<Parameters<SlotRequest<Reply>['done']>[0]> {
    const { home, term } = this;
    const session = this.queue.name;
    const replies = kind === 'read' ? home.admission.readNow(session, group, term, meant) : undefined;
    if (replies !== undefined) return Promise.resolve({ kind: 'done', replies });
    return new Promise((done) =>
      home.execute({ session, kind, here: false, group, meant, deadlineMs, done }, term),
    );
  }
}

function once<Value>(run: (value: Value) => void): (value: Value) => void {
  let isDone = false;
  return (value) => {
    if (isDone) return;
    isDone = true;
    run(value);
  };
}
