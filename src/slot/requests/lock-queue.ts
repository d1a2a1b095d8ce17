/**
 * Requests that wait, before the slot takes them, for units over several slots to let go of their keys.
 *
 * - A write waits until the entry is logged that lets go of its keys: it comes behind that.
 * - A read waits until that entry is applied. Of one key it may see what was there before a lock that is newer than itself; several it must see
 *   as they were at one moment.
 * - Who looks at the whole slot waits for the locks that were there when it came, and a write of the whole slot for all, while no further
 *   lock is taken.
 *
 * A session's later requests wait behind its earlier ones. A lock doesn't pass what waits for the same keys and came before it. All are refused when
 * their time is over: what the unit waits for may be a slot without a majority.
 */
import type { Env, Timer } from '../../env.js';
import { type Group, keysNamedBy, namesNoKey } from '../model/group.js';
import { nameOf } from '../model/keys.js';
import { type Lock, LockTable } from '../model/lock-table.js';
import type { KeyLocks } from '../model/locks.js';
import type { StateMachine } from '../model/machine.js';
import { type LockStep, lockOf, releasedBy, type Step } from '../model/steps.js';
import type { RefusalReason, SlotRequest, TakenWrite } from './request.js';

/** What a unit wants to lock. */
interface Wanted {
  readonly step: LockStep;
  readonly lock: Lock;
}

interface Waiting<R> {
  readonly request: SlotRequest<R>;
  readonly wanted: Wanted | undefined;
  /**
   * The newest lock that was there when it came. undefined while a new leader has not applied what its forerunners may have logged: the unit
   * of any lock in there may have been done before it came.
   */
  newestLock: number | undefined;
}

/** Between two looks for those whose time is over. */
const SWEEP_MS = 10;

export interface LockQueueHost<R> {
  /**
   * Leads, and has applied all that earlier leaders may have logged: then every lock is known from the moment at which it is taken in.
   */
  isReady(): boolean;
  take(request: SlotRequest<R>): void;
}

export class LockQueue<R> {
  private waiting: Waiting<R>[] = [];
  /** How many of them each session has. */
  private readonly sessions = new Map<string, number>();
  /** Keys that they want, where no later lock may come first. */
  private readonly wanted = new LockTable<Waiting<R>>();
  /** Behind them, while the queue is looked through: those that were not looked at yet. */
  private unseen: Waiting<R>[] = [];
  /** As it was when the queue was last looked through. */
  private seen = { freed: 0, isReady: false };
  private timer: Timer | undefined;
  /** For a unit that looks at the whole slot, and would never find it unchanged: others' writes wait for a moment. */
  private held: { readonly unit: string | undefined } | undefined;
  /** No unit gets its first lock here: the slot is about to be split. */
  private isClosing = false;

  constructor(
    private readonly env: Pick<Env, 'after' | 'monotonicMs'>,
    private readonly locks: KeyLocks,
    private readonly machine: Pick<StateMachine<R>, 'keys'>,
    private readonly host: LockQueueHost<R>,
  ) {}

  get size(): number {
    return this.waiting.length + this.unseen.length;
  }

  /** Whether a read that comes now may be answered without a further look. */
  isFree(session: string, group: Group): boolean {
    this.heed(group);
    if (this.isQuiet) return this.host.isReady();
    const isBehind =
      this.sessions.has(session) || this.unseen.some(({ request }) => request.session === session);
    return !isBehind && !this.isHidden(group, this.locks.newest);
  }

  /**
   * Whether a read that is about to run was taken before a lock that is there now. At a leader it may see one key as it was, but not
   * beside others as they are; a follower doesn't know what was there first.
   */
  isLate({ here, group }: SlotRequest<R>): boolean {
    if (this.locks.isEmpty) return false;
    const mayBeOld = here || keysNamedBy(group, this.machine).length > 1;
    return mayBeOld && this.isHidden(group, here ? this.locks.newest : 0);
  }

  /** Whether a lock that came later is there already: the request was taken and, behind others of its session, is in no entry yet. */
  isOvertaken({ group, kind }: SlotRequest<R>): boolean {
    if (kind === 'read') return this.isHidden(group, this.locks.newest);
    return group.kind !== 'step' && this.isTaken(group, undefined);
  }

  /** Takes it, now or later, or refuses it. */
  add(request: SlotRequest<R>): void {
    this.heed(request.group);
    const wanted = wantedBy(request.group);
    if (this.isQuiet && this.held === undefined && (request.here || this.host.isReady()))
      return this.pass(request, wanted);
    const isKnown = request.here || this.host.isReady();
    const one = { request, wanted, newestLock: isKnown ? this.locks.newest : undefined };
    // An answer that is given while the queue is looked through may bring the session's next request.
    if (this.unseen.length > 0) this.unseen.push(one);
    else this.takeIn(one);
  }

  /** These stand in the leader's log now, in this order, before all that is taken from now on. */
  logged(writes: readonly TakenWrite<R>[]): void {
    if (this.locks.isEmpty) return;
    for (const { request } of writes) if (request.group.kind === 'step') this.stepLogged(request.group.step);
    this.look();
  }

  /** Called when something was logged or applied: keys may be free now. */
  look(): void {
    if (this.waiting.length === 0) return;
    const { freed } = this.locks;
    const isReady = this.host.isReady();
    if (freed === this.seen.freed && isReady === this.seen.isReady) return;
    this.seen = { freed, isReady };
    this.passAll();
  }

  /**
   * Whether this request would free a unit's keys at once. A new leader that isn't ready says no: the step would wait here, and so would each
   * repetition of it.
   */
  freesKeys(group: Group): boolean {
    return this.host.isReady() && this.unitFreedBy(group) !== undefined;
  }

  /** The unit that has keys here and lets go of them by this step. undefined also where another such step is under way. */
  private unitFreedBy(group: Group): string | undefined {
    const unit = group.kind === 'step' ? releasedBy(group.step) : undefined;
    return unit !== undefined && this.locks.hasUnit(unit) && !this.locks.ending.has(unit) ? unit : undefined;
  }

  close(): void {
    this.isClosing = true;
  }

  reopen(): void {
    this.isClosing = false;
    this.passAll();
  }

  refuseAll(why: RefusalReason = 'notLeader'): void {
    const all = [...this.takeWaiting(() => true), ...this.unseen.splice(0)];
    for (const { request } of all) refuse(request, why);
  }

  /** Only so that it gets on: what the unit has seen is looked at once more in any case. */
  private heed(group: Group): void {
    if (group.kind !== 'step' || group.step.kind !== 'listKeys' || this.held !== undefined) return;
    const { unit, holdWritesMs } = group.step;
    if (holdWritesMs === 0) return;
    const hold = { unit };
    this.held = hold;
    this.env.after(holdWritesMs, () => {
      if (this.held !== hold) return;
      this.held = undefined;
      this.passAll();
    });
  }

  private stepLogged(step: Step): void {
    const released = releasedBy(step);
    if (released !== undefined) this.locks.logged(released, undefined);
    if (released !== undefined && released === this.held?.unit) this.held = undefined;
    if (step.kind !== 'lock') return;
    this.locks.logged(step.unit, lockOf(step));
    this.locks.takenIsOver(step);
  }

  private get isQuiet(): boolean {
    return this.size === 0 && this.locks.isEmpty && !this.isClosing;
  }

  /** Called again by what it does, it leaves the rest to the call that is under way. */
  private passAll(): void {
    const isUnderWay = this.unseen.length > 0;
    this.unseen = [...this.takeWaiting(() => true), ...this.unseen];
    if (isUnderWay) return;
    for (let one = this.unseen.shift(); one !== undefined; one = this.unseen.shift()) this.takeIn(one);
  }

  private takeIn(one: Waiting<R>): void {
    if (this.mayPass(one)) return this.pass(one.request, one.wanted);
    // A unit that has other keys: two could wait for each other (node/units/lock-set.ts). One whose last step is here waits for no other.
    if (one.wanted?.step.waits === false && !this.mayPass(one, true)) return refuse(one.request, 'busy');
    this.waiting.push(one);
    this.count(one, 1);
    this.wanted.set(one, one.wanted?.lock ?? this.neededBy(one.request));
    this.sweepLater();
  }

  private takeWaiting(which: (one: Waiting<R>) => boolean): readonly Waiting<R>[] {
    const taken = this.waiting.filter(which);
    this.waiting = this.waiting.filter((one) => !which(one));
    for (const one of taken) {
      this.wanted.set(one, undefined);
      this.count(one, -1);
    }
    return taken;
  }

  private count({ request: { session } }: Waiting<R>, more: number): void {
    const count = (this.sessions.get(session) ?? 0) + more;
    if (count === 0) this.sessions.delete(session);
    else this.sessions.set(session, count);
  }

  /** What must be free for it at one moment, though others might have it in turn for ever. */
  private neededBy({ kind, group }: SlotRequest<R>): Lock | undefined {
    const keys = keysNamedBy(group, this.machine);
    if (kind === 'read' && keys.length < 2) return undefined;
    return new Map(keys.map((key) => [nameOf(key), kind === 'read' ? 'shared' : 'exclusive']));
  }

  /** Those in `waiting` came before it. `isEndingFree`: once units have let go whose last step is taken in. */
  private mayPass(one: Waiting<R>, isEndingFree = false): boolean {
    const { request, wanted } = one;
    const { group, kind, session, here } = request;
    if (!here && !this.host.isReady()) return false;
    one.newestLock ??= this.locks.newest;
    if (wanted === undefined && passesLocks(group)) return true;
    if (this.sessions.has(session)) return false;
    if (wanted !== undefined && this.isClosing && !this.locks.hasUnit(wanted.step.unit)) return false;
    if (kind === 'read') return !this.isHidden(group, one.newestLock);
    if (this.held !== undefined && this.held.unit !== wanted?.step.unit) return false;
    if (wanted !== undefined && this.isWantedBefore(wanted)) return false;
    return !this.isTaken(group, wanted, isEndingFree);
  }

  private isWantedBefore({ lock }: Wanted): boolean {
    for (const [name, mode] of lock) if (this.wanted.isInTheWay(name, mode)) return true;
    return this.waiting.some(({ request }) => request.kind === 'write' && this.seesAll(request.group));
  }

  /** From a read. */
  private isHidden(group: Group, newestLock: number): boolean {
    const { locks } = this;
    if (locks.isEmpty || passesLocks(group)) return false;
    if (this.seesAll(group)) return locks.isOlderHeld(newestLock);
    const keys = keysNamedBy(group, this.machine);
    return keys.some((key) => locks.isHidden(nameOf(key), keys.length > 1 ? undefined : newestLock));
  }

  /** From a write. One that leans on what it has seen must also see what was done. */
  private isTaken(group: Group, wanted: Wanted | undefined, isEndingFree = false): boolean {
    const { locks } = this;
    if (locks.isEmpty) return false;
    const unit = wanted?.step.unit;
    const keys = keysNamedBy(group, this.machine);
    if (group.watched !== undefined && keys.some((key) => locks.isHidden(nameOf(key), undefined, unit)))
      return true;
    if (wanted !== undefined)
      return [...wanted.lock].some(([name, mode]) => locks.isTaken(name, mode, unit, isEndingFree));
    return this.seesAll(group) || keys.some((key) => locks.isTaken(nameOf(key), 'exclusive'));
  }

  private seesAll(group: Group): boolean {
    return group.kind !== 'step' && namesNoKey(group, this.machine);
  }

  private pass(request: SlotRequest<R>, wanted: Wanted | undefined): void {
    if (wanted === undefined) return this.passOther(request);
    const { step, lock } = wanted;
    this.locks.take(step, lock);
    this.host.take({
      ...request,
      done: (outcome) => {
        this.locks.takenIsOver(step);
        if (outcome.kind === 'refused') this.look();
        request.done(outcome);
      },
    });
  }

  private passOther(request: SlotRequest<R>): void {
    const unit = this.unitFreedBy(request.group);
    if (unit === undefined) return this.host.take(request);
    this.locks.ending.add(unit);
    this.host.take({
      ...request,
      done: (outcome) => {
        this.locks.ending.delete(unit);
        // Locks that have waited for it are refused now.
        if (outcome.kind === 'refused') this.passAll();
        request.done(outcome);
      },
    });
  }

  private sweepLater(): void {
    this.timer ??= this.env.after(SWEEP_MS, () => {
      this.timer = undefined;
      const nowMs = this.env.monotonicMs();
      const late = this.takeWaiting(({ request }) => request.deadlineMs <= nowMs);
      for (const { request } of late) refuse(request, 'timeout');
      if (late.length > 0) this.passAll();
      if (this.waiting.length > 0) this.sweepLater();
    });
  }
}

function wantedBy(group: Group): Wanted | undefined {
  return group.kind === 'step' && group.step.kind === 'lock'
    ? { step: group.step, lock: lockOf(group.step) }
    : undefined;
}

/** Locks don't hold up the steps of units, as they do what clients ask; but for a unit's first read of keys that it doesn't lock. */
function passesLocks(group: Group): boolean {
  return group.kind === 'step' && group.step.kind !== 'readKeys';
}

function refuse<R>(request: SlotRequest<R>, why: RefusalReason): void {
  request.done({ kind: 'refused', why });
}
