/**
 * Holds requests back, before the slot takes them, while units over several slots have their keys locked.
 *
 * - A write waits until the lock's release is logged, and so follows it in the log.
 * - A read waits until the release is applied. A read of one key ignores locks that came after it, and sees the old value. A read of
 *   several keys waits for those, too, since it must see all its keys at one moment.
 * - A read of the whole slot (KEYS, DBSIZE) waits for the locks that existed when it arrived. A write of the whole slot (FLUSHDB) waits
 *   for all locks, and no further lock is granted meanwhile.
 *
 * A session's later requests wait behind its earlier ones. A lock doesn't overtake an earlier request that waits for the same keys. A
 * request is refused at its deadline: the unit that has its keys may be waiting for a slot without a majority.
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
   * Ordinal of the newest lock when the request arrived. undefined until a new leader has applied the entries of earlier terms: any lock in
   * them may belong to a unit that committed before the request arrived.
   */
  newestLock: number | undefined;
}

/** Time between two checks for requests past their deadline. */
const SWEEP_MS = 10;

export interface LockQueueHost<R> {
  /** Whether this replica leads and has applied all entries of earlier terms. Only then does it know every lock. */
  isReady(): boolean;
  take(request: SlotRequest<R>): void;
}

export class LockQueue<R> {
  private waiting: Waiting<R>[] = [];
  /** Number of requests in `waiting`, by session. */
  private readonly sessions = new Map<string, number>();
  /** The keys that waiting requests need: no later lock may take them first. */
  private readonly wanted = new LockTable<Waiting<R>>();
  /** The requests that the running `passAll` has not checked yet. They come after those in `waiting`. */
  private unseen: Waiting<R>[] = [];
  /** The conditions at the last `look`: while they stay the same, checking the requests again is useless. */
  private seen = { freed: 0, isReady: false };
  private timer: Timer | undefined;
  /** Set while other writes are paused for a unit that reads the whole slot, and would otherwise never find it unchanged. */
  private held: { readonly unit: string | undefined } | undefined;
  /** True while the slot is about to be split or merged: no unit gets its first lock here. */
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

  /** Whether a read that arrives now may bypass this queue. */
  isFree(session: string, group: Group): boolean {
    this.heed(group);
    if (this.isQuiet) return this.host.isReady();
    const isBehind =
      this.sessions.has(session) || this.unseen.some(({ request }) => request.session === session);
    return !isBehind && !this.isHidden(group, this.locks.newest);
  }

  /**
   * Whether a read that was taken earlier must not run now, because of a lock. At the leader a read of one key may still see the old value,
   * but a read of several must not mix old values with new ones. A follower can't tell whether the read or the lock came first.
   */
  isLate({ here, group }: SlotRequest<R>): boolean {
    if (this.locks.isEmpty) return false;
    const mayBeOld = here || keysNamedBy(group, this.machine).length > 1;
    return mayBeOld && this.isHidden(group, here ? this.locks.newest : 0);
  }

  /** Whether a request that its lane held back (lanes.ts) is blocked by a lock that was granted meanwhile. */
  isOvertaken({ group, kind }: SlotRequest<R>): boolean {
    if (kind === 'read') return this.isHidden(group, this.locks.newest);
    return group.kind !== 'step' && this.isTaken(group, undefined);
  }

  /** Passes the request on to the slot, now or later, or refuses it. */
  add(request: SlotRequest<R>): void {
    this.heed(request.group);
    const wanted = wantedBy(request.group);
    if (this.isQuiet && this.held === undefined && (request.here || this.host.isReady()))
      return this.pass(request, wanted);
    const isKnown = request.here || this.host.isReady();
    const one = { request, wanted, newestLock: isKnown ? this.locks.newest : undefined };
    // A reply given during `passAll` may bring the session's next request: it must stay behind those not checked yet.
    if (this.unseen.length > 0) this.unseen.push(one);
    else this.takeIn(one);
  }

  /** Called when the leader has appended these writes to its log, in this order. Every request taken from now on follows them. */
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

  /** The unit whose locks here this step releases. undefined also if another release of that unit is under way. */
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

  /** Pauses other writes if a `listKeys` step asks for it. This only helps the unit to finish: its reads are validated later in any case. */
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

  /** Checks all waiting requests again, in order. A reentrant call leaves the work to the call that is under way. */
  private passAll(): void {
    const isUnderWay = this.unseen.length > 0;
    this.unseen = [...this.takeWaiting(() => true), ...this.unseen];
    if (isUnderWay) return;
    for (let one = this.unseen.shift(); one !== undefined; one = this.unseen.shift()) this.takeIn(one);
  }

  private takeIn(one: Waiting<R>): void {
    if (this.mayPass(one)) return this.pass(one.request, one.wanted);
    // The unit has keys elsewhere, so waiting could deadlock (node/units/lock-set.ts). It may wait for a unit that is already releasing its locks.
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

  /** The keys that must all be free at once for the request. They are reserved, or units could lock them in turn for ever. */
  private neededBy({ kind, group }: SlotRequest<R>): Lock | undefined {
    const keys = keysNamedBy(group, this.machine);
    if (kind === 'read' && keys.length < 2) return undefined;
    return new Map(keys.map((key) => [nameOf(key), kind === 'read' ? 'shared' : 'exclusive']));
  }

  /** Whether the request may go on now; those in `waiting` came before it. `isEndingFree`: ignore locks whose release is under way. */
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

  /** Whether a lock blocks this read. */
  private isHidden(group: Group, newestLock: number): boolean {
    const { locks } = this;
    if (locks.isEmpty || passesLocks(group)) return false;
    if (this.seesAll(group)) return locks.isOlderHeld(newestLock);
    const keys = keysNamedBy(group, this.machine);
    return keys.some((key) => locks.isHidden(nameOf(key), keys.length > 1 ? undefined : newestLock));
  }

  /** Whether a lock blocks this write. A write guarded by WATCH waits until the release is applied, since its check must see the unit's changes. */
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
        // The release was refused: lock requests that were allowed to wait for it are refused now.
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

/** Locks don't block steps, except `readKeys`, by which a unit reads keys without locking them. */
function passesLocks(group: Group): boolean {
  return group.kind === 'step' && group.step.kind !== 'readKeys';
}

function refuse<R>(request: SlotRequest<R>, why: RefusalReason): void {
  request.done({ kind: 'refused', why });
}
