/**
 * Units over several slots on this node: those whose home it leads are driven here, and locks that nobody drives any more are undone.
 *
 * Stands before the node's replicas on the road of requests, and takes off it what no slot runs. What is needed for a unit's safety is
 * in the logs; this node's memory only says which units may still be committed in the term that it leads.
 */

import { SHARED_LOCKS_LEVEL, UNLOGGED_READS_LEVEL } from '../../cluster/features.js';
import type { TableInfo } from '../../cluster/topology.js';
import { keyElsewhere } from '../../commands/databases.js';
import { findRow, isRead } from '../../commands/table.js';
import type { Env, Timer } from '../../env.js';
import { maxOf } from '../../lists.js';
import { integer, type Reply } from '../../resp/reply.js';
import { type Group, stepGroup } from '../../slot/model/group.js';
import { intervalOfGroup } from '../../slot/model/layout.js';
import type { StateMachine } from '../../slot/model/machine.js';
import type { Interval } from '../../slot/model/position.js';
import { isOfWholeSlot } from '../../slot/model/steps.js';
import type { Outcome, SlotRequest } from '../../slot/requests/request.js';
import { Trials } from '../../slot/trials.js';
import type { Channels } from '../channels/channels.js';
import type { CommandCosts } from '../measures/command-costs.js';
import type { Replicas } from '../replicas/replicas.js';
import { askSlot } from '../routing/ask-slot.js';
import type { Asked } from '../routing/asked.js';
import type { LocalSlots } from '../routing/forwarder.js';
import type { RouteOutcome, Router, RouterSession } from '../routing/router.js';
import { declaredLocks, joinedLocks, type LocksByGroup, type Unit } from '../routing/unit.js';
import type { NodeSlot } from '../world/node-slot.js';
import type { TopologyView } from '../world/topology.js';
import { Finisher } from './finisher.js';
import { LOOK_MS, OrphanLocks } from './orphan-locks.js';
import { ReadRun } from './read-run.js';
import { type QueuedUnit, UnitQueue } from './unit-queue.js';
import { refusalOf, tellAll, UnitRun, type UnitRunParts } from './unit-run.js';

interface UnitsNode {
  readonly incarnation: string;
  readonly router: Router;
  readonly channels: Pick<Channels, 'keysAreFollowed' | 'tellAll'>;
  readonly view: { readonly costs: Pick<CommandCosts, 'around'> };
  topology(): TopologyView;
  keysMoved(groupId: number, asked: TableInfo): void;
}

export interface UnitsHost {
  readonly env: Env;
  readonly replicas: Replicas;
  readonly machine: StateMachine<Reply>;
  readonly node: UnitsNode;
  fatal(why: unknown): void;
}

/** As it came from a client's node. */
interface AskedUnit extends QueuedUnit {
  readonly unit: Unit;
  /** `locks` names the groups of its keys as they are here. */
  readonly topology: TopologyView;
  readonly deadlineMs: number;
  answer(outcome: Outcome<Reply>): void;
}

/** Units whose home this node leads in this term. */
interface Home {
  readonly slot: NodeSlot;
  readonly term: number;
  readonly queue: UnitQueue<AskedUnit>;
}

/** So often a unit that only reads is tried without locks. */
const READS_MAX = 3;
/** At this node at a time; more are refused. */
const UNITS_MAX = 4096;
const NOT_LEADER = { kind: 'refused', why: 'notLeader' } as const;
const TIMED_OUT = { kind: 'refused', why: 'timeout' } as const;
const MAY_YET_BE = integer(1);

export class Units implements LocalSlots {
  /** Those that may be committed in the term in which this node leads their home. */
  private readonly underWay = new Set<string>();
  /** Key: the home's group. */
  private readonly homes = new Map<number, Home>();
  /** Commands and scripts that may write, and whether they did. */
  private readonly trials = new Trials();
  private readonly finisher: Finisher;
  private readonly orphans: OrphanLocks;
  private timer: Timer | undefined;
  private runs = 0;
  private count = 0;

  constructor(private readonly host: UnitsHost) {
    const { env, replicas, node } = host;
    let own: RouterSession | undefined;
    const session = (): RouterSession => {
      own ??= node.router.session(`${node.incarnation}:units`);
      return own;
    };
    const isGone = (groupId: number): boolean => node.topology().isGone(groupId);
    const isLeader = (groupId: number): boolean => replicas.get(groupId)?.isLeader === true;
    this.finisher = new Finisher(env, session, isLeader, isGone);
    const isUnderWay = (unit: string): boolean => this.underWay.has(unit);
    this.orphans = new OrphanLocks(replicas, this.finisher, session, isUnderWay, isGone);
  }

  start(): void {
    this.timer = this.host.env.after(LOOK_MS, () => {
      this.orphans.look();
      for (const home of this.homes.values()) this.refuseInVain(home);
      this.start();
    });
  }

  close(): void {
    this.timer?.cancel();
    this.finisher.close();
  }

  readonly readNow: LocalSlots['readNow'] = (groupId, session, group, term, meant, reader) =>
    this.host.replicas.readNow(groupId, session, group, term, meant, reader);

  execute(groupId: number, request: SlotRequest<Reply, Asked>, expectedTerm: number): void {
    if (isForSlot(request)) this.toSlot(groupId, request, expectedTerm);
    else if (request.group.kind === 'unit') this.begin(groupId, request, request.group, expectedTerm);
  }

  private toSlot(groupId: number, request: SlotRequest<Reply>, expectedTerm: number): void {
    const { replicas } = this.host;
    const { group, kind } = request;
    if (kind === 'read' || group.kind !== 'step' || group.step.kind !== 'isOpen')
      return replicas.execute(groupId, request, expectedTerm);
    if (this.underWay.has(group.step.unit)) return request.done({ kind: 'done', replies: [MAY_YET_BE] });
    // This node's memory was asked first: a unit that has ended since is in the log.
    const done: typeof request.done = (outcome) => request.done(outcome);
    replicas.execute(groupId, { ...request, kind: 'read', done }, expectedTerm);
  }

  leadership: LocalSlots['leadership'] = (groupId) => this.host.replicas.leadership(groupId);

  standing: LocalSlots['standing'] = (groupId, memberId, term) =>
    this.host.replicas.standing(groupId, memberId, term);

  askAcks: LocalSlots['askAcks'] = (groupId, question) => this.host.replicas.askAcks(groupId, question);

  leave: LocalSlots['leave'] = (groupId, session, part) => this.host.replicas.leave(groupId, session, part);

  private begin(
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
    const asked: AskedUnit = {
      ...{ unit, answer, deadlineMs: request.deadlineMs, isAlone: unit.watched.length > 0 },
      ...{ topology, locks: this.locksIn(topology, unit) },
    };
    const trials = this.trialsOf(unit, topology);
    if (trials === undefined) home.queue.add(asked);
    else this.readFirst(home, asked, trials).catch(this.host.fatal);
  }

  /**
   * Names under which it is remembered whether the unit's commands that may write do so. undefined: the unit writes, or depends on keys that it
   * has watched, so it isn't tried as a read.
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

  /** Without locks, and with them where others change too often what it reads. */
  private async readFirst(home: Home, asked: AskedUnit, trials: readonly string[]): Promise<void> {
    for (let attempt = 0; attempt < READS_MAX; attempt++) {
      const parts = this.partsOf(home, [asked]);
      if (parts === undefined) break;
      const outcome = await new ReadRun({ ...parts, mayWrite: trials.length > 0 }).run();
      if (outcome === 'changed') continue;
      if (outcome === 'writes') {
        for (const name of trials) this.trials.wouldWrite(name);
        break;
      }
      if ('kind' in outcome) {
        // Much to read is no matter for a unit with locks, which gets it in parts.
        if (outcome.why === 'replyTooLarge') break;
        return asked.answer(refusalOf(outcome.why));
      }
      for (const name of trials) this.trials.hasRead(name);
      tellAll(outcome.txns, parts.tell);
      return asked.answer({ kind: 'done', replies: outcome.replies });
    }
    home.queue.add(asked);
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
    const queue = new UnitQueue<AskedUnit>((units) => this.drive(home, units));
    const home: Home = { slot, term, queue };
    if (known !== undefined) this.refuseInVain(known);
    this.homes.set(groupId, home);
    return home;
  }

  /** Refuses units that wait for others at a home that is led elsewhere now, or whose time is over. */
  private refuseInVain(home: Home): void {
    const nowMs = this.host.env.monotonicMs();
    const isLed = leads(home);
    const isInVain = ({ deadlineMs }: AskedUnit): boolean => !isLed || deadlineMs <= nowMs;
    for (const { answer } of home.queue.takeWaiting(isInVain)) answer(isLed ? TIMED_OUT : NOT_LEADER);
  }

  /** As one unit, whose commands are those of all. Where that is too much, or a slot that one of them needs has no leader, each by itself. */
  private async drive(home: Home, units: readonly AskedUnit[]): Promise<void> {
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
   * Resolves when it is known whether the unit was done, or when its client has waited long enough for that.
   *
   * All of it goes by one topology, the locks too: a key that is locked in one slot and changed in another would stay as it was.
   */
  private runOne(home: Home, units: readonly AskedUnit[]): Promise<Outcome<Reply>> {
    const { env, node, fatal } = this.host;
    const parts = this.partsOf(home, units);
    if (parts === undefined) return Promise.resolve(NOT_LEADER);
    const { id, asker } = parts;
    if (parts.deadlineMs <= env.monotonicMs()) return Promise.resolve(TIMED_OUT);
    return new Promise((answer) => {
      let late: Timer | undefined;
      const run = new UnitRun({
        ...parts,
        commit: (step) => {
          // A deposed leader may learn much later what became of it. Until then the unit is under way, and its client knows that nobody knows.
          late = env.after(node.router.settings.requestTimeoutMs, () => answer({ kind: 'unknown' }));
          return asker.atHome('write', stepGroup(step), Number.POSITIVE_INFINITY);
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

  /** What a run of these units needs, as one; undefined: this node doesn't know their tables. */
  private partsOf(
    { slot, term }: Home,
    units: readonly AskedUnit[],
  ): (Omit<UnitRunParts, 'commit' | 'finish'> & { readonly asker: UnitAsker }) | undefined {
    const { env, machine, node } = this.host;
    const home = slot.descriptor.groupId;
    const topology = node.topology();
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
    const asker = new UnitAsker(node.router.session(`unit:${id}`), slot, term, deadlineMs, nextDeadlineMs);
    return {
      ...{ asker, env, machine: node.view.costs.around(machine) },
      ...{ id, home, topology, unit, locks, deadlineMs },
      nowMs: () => slot.clock.nowMs(),
      internal: (name) => slot.state.internal.get(name),
      ask: async (kind, groupId, group) => {
        const table = topology.place(groupId)?.table;
        // What names no key must find all keys that the table has there.
        const isOfAll = table?.starts !== undefined && group.kind === 'step' && isOfWholeSlot(group.step);
        const outcome = await asker.ask(
          kind,
          groupId,
          group,
          isOfAll ? intervalOfGroup(table, groupId) : undefined,
        );
        if (outcome.kind === 'refused' && outcome.why === 'moved' && table) node.keysMoved(groupId, table);
        return outcome;
      },
      isFollowed: node.channels.keysAreFollowed,
      tell: (notices, groupId) => node.channels.tellAll(notices, groupId),
    };
  }
}

/** Nearly all are. */
function isForSlot(request: SlotRequest<Reply, Asked>): request is SlotRequest<Reply> {
  return request.group.kind !== 'unit';
}

function knowsTables(topology: TopologyView, { commands }: Unit): boolean {
  const ids = commands.flatMap(({ tableId, argv }) => [tableId, keyElsewhere(argv)?.tableId ?? tableId]);
  return ids.every((tableId) => topology.tableById(tableId) !== undefined);
}

function leads({ slot, term }: Home): boolean {
  return slot.isLeader && slot.raft.term === term;
}

/** Not what each of the units has come to: one answer for all, or something was in the way of one. */
function isOfTheWhole(outcome: Outcome<Reply>, units: readonly AskedUnit[]): boolean {
  if (outcome.kind === 'refused') return outcome.why !== 'notLeader';
  const commands = units.reduce((sum, { unit }) => sum + unit.commands.length, 0);
  return outcome.kind === 'done' && outcome.replies.length !== commands;
}

/** How one unit speaks with the slots. */
class UnitAsker {
  constructor(
    private readonly routed: RouterSession,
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
    // A large unit may have come far by then: what is left of it gets the time of a request, as at any other slot.
    if (groupId === this.home.descriptor.groupId)
      return this.atHome(kind, group, Math.max(this.deadlineMs, this.nextDeadlineMs()), meant);
    return askSlot(this.routed, groupId, kind, group, meant);
  }

  /** In the term in which the unit began, or not at all. */
  atHome(
    kind: 'read' | 'write',
    group: Group,
    deadlineMs: number,
    meant?: Interval,
  ): Promise<Parameters<SlotRequest<Reply>['done']>[0]> {
    const { home, term } = this;
    const session = this.routed.name;
    const replies = kind === 'read' ? home.serving.readNow(session, group, term, meant) : undefined;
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
