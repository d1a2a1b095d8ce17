/**
 * Holds requests back, before the slot admits them (admission.ts), while units over several slots have their keys locked.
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

import type { Timer } from '../../runtime/env.js';
import { invariant } from '../../util/assert.js';
import { Queue } from '../../util/queue.js';
import { type LockStep, lockOf, releasedBy, type Step } from '../model/internal-commands.js';
import { nameOf } from '../model/key-encoding.js';
import { type Lock, LockTable } from '../model/lock-table.js';
import { type Group, keysNamedBy, namesNoKey } from '../model/request-body.js';
import type { StateMachine } from '../model/state-machine.js';
import type { KeyLocks } from '../txn/key-locks.js';
import type { Taken, TakenWrite } from './pending-request.js';
import type { RefusalReason, SlotRequest } from './request.js';
import type { ServedSlot } from './served-slot.js';

/** What a unit wants to lock. */
interface Wanted {
  readonly step: LockStep;
  readonly lock: Lock;
}

interface Waiting<R> {
  readonly taken: Taken<R>;
  readonly wanted: Wanted | undefined;
  /**
   * Ordinal of the newest lock when the request arrived. undefined until a new leader has applied the entries of earlier terms: any lock in
   * them may belong to a unit that committed before the request arrived.
   */
  newestLock: number | undefined;
}

/** Time between two checks for requests past their deadline. */
const SWEEP_MS = 10;

export interface LockQueueListener<R> {
  /** No lock is in the request's way any more. */
  passedLocks(taken: Taken<R>): void;
}

export class LockQueue<R> {
  /** Number of requests in `waiting` and `unchecked`. */
  size = 0;
  /** True while the slot is about to be split or merged: no unit gets its first lock here. */
  isClosed = false;
  /** Set while other writes are paused for a unit that reads the whole slot, and would otherwise never find it unchanged. */
  pause: { readonly unit: string | undefined } | undefined;
  private waiting: Waiting<R>[] = [];
  /** The requests that the running `checkAll` has not come to yet. They come after those in `waiting`. */
  private unchecked = new Queue<Waiting<R>>();
  /** Number of requests in `waiting`, by session. */
  private readonly sessions = new Map<string, number>();
  /** The keys that waiting requests need: no later lock may take them first. */
  private readonly wanted = new LockTable<Waiting<R>>();
  /** Number of writes in `waiting` that need the whole slot: no later lock may take any key first. */
  private wholeSlotWrites = 0;
  /** The conditions at the last `recheck`: while they stay the same, checking the requests again is useless. */
  private seen = { freed: 0, isUpToDate: false };
  private timer: Timer | undefined;
  private readonly locks: KeyLocks;
  private readonly machine: StateMachine<R>;

  constructor(
    private readonly slot: ServedSlot<R>,
    private readonly admission: LockQueueListener<R>,
  ) {
    this.locks = slot.state.locks;
    this.machine = slot.machine;
  }

  /** Passes the request on to the admission, now or later, or refuses it. */
  add(taken: Taken<R>): void {
    const { group, here } = taken.request;
    this.pauseIfAsked(group);
    const newestLock = here || this.slot.isLeaderUpToDate ? this.locks.newest : undefined;
    const one = { taken, wanted: wantedBy(group), newestLock };
    if (this.unchecked.length === 0) return this.check(one);
    // A reply given during `checkAll` has brought the session's next request: it must stay behind those not checked yet.
    taken.moveTo('locked');
    this.unchecked.push(one);
    this.size++;
  }

  private check(one: Waiting<R>): void {
    const { taken, wanted } = one;
    if (this.mayPass(one)) return this.pass(one);
    // The unit has keys elsewhere, so waiting could deadlock (node/txn/lock-set.ts). It may wait for a unit that is already releasing its locks.
    if (wanted?.step.waits === false && !this.mayPass(one, true)) return refuse(one, 'busy');
    taken.moveTo('locked');
    this.waiting.push(one);
    this.size++;
    this.count(one, 1);
    this.wanted.set(one, wanted?.lock ?? this.neededBy(taken.request));
    this.sweepLater();
  }

  /** Whether the request may go on now; those in `waiting` came before it. `isEndingFree`: ignore locks whose release is under way. */
  private mayPass(one: Waiting<R>, isEndingFree = false): boolean {
    const { wanted } = one;
    const { group, kind, session, here } = one.taken.request;
    if (!here && !this.slot.isLeaderUpToDate) return false;
    one.newestLock ??= this.locks.newest;
    if (wanted === undefined && passesLocks(group)) return true;
    if (this.sessions.has(session)) return false;
    const isClosed = this.isClosed || this.slot.clock.isAhead;
    if (wanted !== undefined && isClosed && !this.locks.hasUnit(wanted.step.unit)) return false;
    if (kind === 'read') return !this.isHidden(group, one.newestLock);
    if (this.pause !== undefined && this.pause.unit !== wanted?.step.unit) return false;
    if (wanted !== undefined && this.isWantedBefore(wanted)) return false;
    return !this.isTaken(group, wanted, isEndingFree);
  }

  /** Passes a request on. A lock or a release counts from now until it is answered. */
  private pass({ taken, wanted }: Waiting<R>): void {
    const { request } = taken;
    const unit = this.unitFreedBy(request.group);
    if (wanted !== undefined) {
      this.locks.take(wanted.step, wanted.lock);
      taken.request = beforeAnswer(request, (isRefused) => {
        this.locks.takenIsOver(wanted.step);
        if (isRefused) this.recheck();
      });
    } else if (unit !== undefined) {
      this.locks.ending.add(unit);
      taken.request = beforeAnswer(request, (isRefused) => {
        this.locks.ending.delete(unit);
        // Lock requests that were allowed to wait for this release are refused now.
        if (isRefused) this.checkAll();
      });
    }
    this.admission.passedLocks(taken);
  }

  /** Whether a read that arrives now may bypass this queue. */
  isFree(session: string, group: Group): boolean {
    this.pauseIfAsked(group);
    if (this.size === 0 && this.locks.isEmpty && !this.isClosed) return this.slot.isLeaderUpToDate;
    if (this.sessions.has(session)) return false;
    for (const { taken } of this.unchecked) if (taken.request.session === session) return false;
    return !this.isHidden(group, this.locks.newest);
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

  /** Whether a request that its lane held back (pending-request.ts) is blocked by a lock that was granted meanwhile. */
  isOvertaken({ group, kind }: SlotRequest<R>): boolean {
    if (kind === 'read') return this.isHidden(group, this.locks.newest);
    return group.kind !== 'step' && this.isTaken(group, undefined);
  }

  /** Called when the leader has appended these writes to its log, in this order. Every request taken from now on follows them. */
  logged(writes: readonly TakenWrite<R>[]): void {
    for (const { request } of writes) if (request.group.kind === 'step') this.stepLogged(request.group.step);
    this.recheck();
  }

  /** Called when something was logged or applied: keys may be free now. */
  recheck(): void {
    if (this.waiting.length === 0) return;
    const { freed } = this.locks;
    const isUpToDate = this.slot.isLeaderUpToDate;
    if (freed === this.seen.freed && isUpToDate === this.seen.isUpToDate) return;
    this.seen = { freed, isUpToDate };
    this.checkAll();
  }

  /**
   * Whether this request would free a unit's keys at once. False at a new leader that isn't up to date: the step would wait here, and so would each
   * repetition of it.
   */
  freesKeys(group: Group): boolean {
    return this.slot.isLeaderUpToDate && this.unitFreedBy(group) !== undefined;
  }

  /** The unit whose locks here this step releases. undefined also if another release of that unit is under way. */
  private unitFreedBy(group: Group): string | undefined {
    const unit = group.kind === 'step' ? releasedBy(group.step) : undefined;
    return unit !== undefined && this.locks.hasUnit(unit) && !this.locks.ending.has(unit) ? unit : undefined;
  }

  waitingSessions(): readonly string[] {
    return [...this.waiting, ...this.unchecked].map(({ taken }) => taken.request.session);
  }

  close(): void {
    this.isClosed = true;
  }

  reopen(): void {
    this.isClosed = false;
    this.checkAll();
  }

  refuseAll(why: RefusalReason): void {
    const all = [...this.takeWaiting(() => true), ...this.unchecked];
    this.unchecked.clear();
    this.size = 0;
    for (const one of all) refuse(one, why);
  }

  /** Pauses other writes if a `listKeys` step asks for it. This only helps the unit to finish: its reads are validated later in any case. */
  private pauseIfAsked(group: Group): void {
    if (group.kind !== 'step' || group.step.kind !== 'listKeys' || this.pause !== undefined) return;
    const { unit, holdWritesMs } = group.step;
    if (holdWritesMs === 0) return;
    const pause = { unit };
    this.pause = pause;
    this.slot.env.after(holdWritesMs, () => {
      if (this.pause !== pause) return;
      this.pause = undefined;
      this.checkAll();
    });
  }

  private stepLogged(step: Step): void {
    const released = releasedBy(step);
    if (released !== undefined) this.locks.logged(released, undefined);
    if (released !== undefined && released === this.pause?.unit) this.pause = undefined;
    if (step.kind !== 'lock') return;
    this.locks.logged(step.unit, lockOf(step));
    this.locks.takenIsOver(step);
  }

  /** Checks all waiting requests again, in order. A reentrant call leaves the work to the call that is under way. */
  checkAll(): void {
    const isUnderWay = this.unchecked.length > 0;
    this.unchecked = new Queue([...this.takeWaiting(() => true), ...this.unchecked]);
    if (isUnderWay) return;
    for (let one = this.unchecked.shift(); one !== undefined; one = this.unchecked.shift()) {
      this.size--;
      one.taken.moveTo('arrived');
      this.check(one);
    }
    // A wrong `size` of 0 would let requests bypass this queue.
    const { size, waiting } = this;
    invariant(size === waiting.length, 'the lock queue has miscounted', { size, waiting: waiting.length });
  }

  /** Takes requests out of `waiting`. The caller counts them out of `size`. */
  private takeWaiting(which: (one: Waiting<R>) => boolean): readonly Waiting<R>[] {
    const chosen = this.waiting.filter(which);
    this.waiting = this.waiting.filter((one) => !which(one));
    for (const one of chosen) {
      this.wanted.set(one, undefined);
      this.count(one, -1);
    }
    return chosen;
  }

  private count({ taken }: Waiting<R>, more: number): void {
    const { session, group } = taken.request;
    if (taken.kind === 'write' && this.seesAll(group)) this.wholeSlotWrites += more;
    const count = (this.sessions.get(session) ?? 0) + more;
    if (count < 0) invariant(false, 'a request leaves the lock queue twice', { session });
    if (count === 0) this.sessions.delete(session);
    else this.sessions.set(session, count);
  }

  /** The keys that must all be free at once for the request. They are reserved, or units could lock them in turn for ever. */
  private neededBy({ kind, group }: SlotRequest<R>): Lock | undefined {
    const keys = keysNamedBy(group, this.machine);
    if (kind === 'read' && keys.length < 2) return undefined;
    return new Map(keys.map((key) => [nameOf(key), kind === 'read' ? 'shared' : 'exclusive']));
  }

  private isWantedBefore({ lock }: Wanted): boolean {
    for (const [name, mode] of lock) if (this.wanted.isInTheWay(name, mode)) return true;
    return this.wholeSlotWrites > 0;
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

  private sweepLater(): void {
    const { env } = this.slot;
    this.timer ??= env.after(SWEEP_MS, () => {
      this.timer = undefined;
      const nowMs = env.monotonicMs();
      const late = this.takeWaiting(({ taken }) => taken.request.deadlineMs <= nowMs);
      this.size -= late.length;
      for (const one of late) refuse(one, 'timeout');
      if (late.length > 0) this.checkAll();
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

function refuse<R>({ taken }: Waiting<R>, why: RefusalReason): void {
  taken.answer({ kind: 'refused', why });
}

/** The same request, which calls `first` before it is answered. */
function beforeAnswer<R>(request: SlotRequest<R>, first: (isRefused: boolean) => void): SlotRequest<R> {
  return {
    ...request,
    done: (outcome) => {
      first(outcome.kind === 'refused');
      request.done(outcome);
    },
  };
}
