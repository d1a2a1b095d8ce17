/**
 * Request admission: the single entry point for requests to a slot. Every request passes through these stages
 * in order, and each stage may complete the request or make it wait:
 *
 * 1. `execute` rejects the request, serves it on the read-only fast path, or blocks it until an element
 *    arrives (`slot/blocked/blocked-clients.ts`).
 * 2. `enqueue` makes it wait while a transaction holds the slot's grant or locks on its keys
 *    (`slot/requests/lock-queue.ts`).
 * 3. `onLocksCleared` holds it while an earlier read of the same session acts as a *barrier* to later writes
 *    (`slot/requests/pending-request.ts`).
 * 4. `admit` runs the WATCH check and queues a write for the next log entry, or requests a read index for a
 *    read (`slot/requests/request-tracker.ts`).
 *
 * A slot is a shard that one Raft group replicates, and a session is one client connection. A request body of
 * kind `'step'` holds an internal command, such as a transaction's lock command, instead of client commands.
 *
 * A read that would not wait at any stage may skip all of them (`tryReadNow`).
 *
 * Invariants:
 * - The leader accepts all requests. A follower accepts only reads that allow follower reads.
 * - A request is rejected only if it has had no effect and never will.
 * - The requests of one session pass each stage in arrival order.
 */

import { NO_MEMBER } from '../raft/message.js';
import { invariant } from '../util/assert.js';
import {
  type BlockedClientNotifier,
  BlockedClients,
  type BlockedClientsDeps,
} from './blocked/blocked-clients.js';
import { checksOwnSpace, type SpaceShortage, withShortage } from './model/call-flags.js';
import type { GrantCommand, InternalCommand, ResolveCommand } from './model/internal-commands.js';
import { toKeyName } from './model/key-encoding.js';
import { containsKey, type Interval } from './model/position.js';
import {
  hasKeylessCommand,
  internalBatch,
  keysIncludingWatched,
  type RequestBody,
} from './model/request-body.js';
import type { BlockingRules } from './model/state-machine.js';
import { type View, WriteAttempted } from './model/txn.js';
import { ReadOnlyFastPath } from './read-only-fast-path.js';
import { isSearch, LockQueue, type LockQueueListener } from './requests/lock-queue.js';
import {
  PendingRead,
  type PendingRequest,
  PendingWrite,
  type SessionOrder,
} from './requests/pending-request.js';
import { ownsRequest } from './requests/range-check.js';
import { Reads } from './requests/reads.js';
import type { RejectionReason, SlotRequest } from './requests/request.js';
import { RequestTracker, type RequestTrackerListener } from './requests/request-tracker.js';
import { ReroutedSessions } from './requests/rerouted-sessions.js';
import type { ServedSlot } from './requests/served-slot.js';
import { checkWatchedKeys, firstWatchedExpiryMs, mayWriteAnyKey } from './requests/watch-check.js';
import { LoadProgress } from './state/scan/scan-index-loader.js';
import { ReadView } from './state/view.js';

/** Maximum number of keys tracked for client-side caching, across all slots of the node. */
const TRACKED_KEYS_MAX = 1_000_000;

export class Admission<R> implements BlockedClientsDeps<R>, LockQueueListener<R>, RequestTrackerListener<R> {
  /** Created when the first blocking command arrives. */
  blocked: BlockedClients<R> | undefined;
  readonly lockQueue: LockQueue<R>;
  readonly requests: RequestTracker<R>;
  readonly reads: Reads<R>;
  private readonly fastPath = new ReadOnlyFastPath();
  private readonly reroutedSessions: ReroutedSessions;

  constructor(
    private readonly slot: ServedSlot<R>,
    private readonly channels: BlockedClientNotifier,
  ) {
    this.reroutedSessions = new ReroutedSessions(slot.env);
    this.lockQueue = new LockQueue(slot, this);
    this.requests = new RequestTracker(slot, this);
    this.reads = new Reads(slot, this.requests, this.lockQueue);
  }

  /** Stage 1: accepts or rejects a request. An `expectedTerm` of 0 matches any term. */
  execute(request: SlotRequest<R>, expectedTerm: number): void {
    const reason = this.rejectionReason(request, expectedTerm);
    if (reason !== undefined) return request.done({ kind: 'rejected', reason });
    if (request.body.kind === 'step' && this.tryTxnCommand(request, request.body.command)) return;
    if (request.kind === 'write') {
      const shortage = this.spaceShortage(request.body);
      const flagged = shortage && this.flagScript(request, shortage);
      if (flagged !== undefined) return this.execute(flagged, expectedTerm);
      if (this.tryReadOnlyFastPath(request)) return;
      if (shortage !== undefined) return request.done({ kind: 'rejected', reason: shortage });
      const { unreadable } = this.slot;
      if (unreadable.blocksWrite(request.body)) {
        // An entry that has not been replayed yet may replace the key, so the request is routed again.
        const reason = this.slot.isLeaderUpToDate ? unreadable.rejection : 'notLeader';
        return request.done({ kind: 'rejected', reason });
      }
    }
    const { blocking } = this.slot.stateMachine;
    if (request.blockingPart !== undefined && blocking !== undefined)
      this.blockedClients(blocking).submit(request);
    else this.enqueue(request);
  }

  /** Runs a transaction's command that need not wait for a log entry. Returns false for any other. */
  private tryTxnCommand(request: SlotRequest<R>, command: InternalCommand): boolean {
    const { grants } = this.lockQueue;
    if (command.kind === 'resolve') return this.tryResolve(request, command);
    if (command.kind === 'grant') this.requestGrant(request, command);
    else if (command.kind === 'release' && request.kind === 'read')
      this.confirmAndRelease(request, command.txnId);
    else {
      if (command.kind === 'release') grants.release(command.txnId);
      else if (command.kind === 'track') this.trackKeys(command.nodeId, command.keys);
      else return false;
      request.done({ kind: 'done', replies: [this.slot.stateMachine.okReply!] });
    }
    return true;
  }

  private tryResolve(request: SlotRequest<R>, command: ResolveCommand): boolean {
    const { trackedKeys } = this.slot.state.watches;
    const { writer } = trackedKeys;
    trackedKeys.writer = request.writer ?? request;
    const replies = this.slot.earlyResolution.tryApply(request.body, command);
    trackedKeys.writer = writer;
    if (replies !== undefined) request.done({ kind: 'done', replies });
    return replies !== undefined;
  }

  private requestGrant(request: SlotRequest<R>, command: GrantCommand): void {
    const { expectedRange, from, deadlineMs } = request;
    this.lockQueue.grants.request({
      ...command,
      expectedRange,
      from,
      deadlineMs,
      done: (reason) => {
        if (reason !== undefined) request.done({ kind: 'rejected', reason });
        else this.fetch(request, command, (outcome) => request.done(outcome));
      },
    });
  }

  private confirmAndRelease(request: SlotRequest<R>, txnId: string): void {
    this.fetch(request, { txnId, heads: [], keys: [] }, (outcome) => {
      request.done(outcome);
      this.lockQueue.grants.release(txnId);
    });
  }

  private fetch(
    { session, deadlineMs }: SlotRequest<R>,
    { txnId, heads, keys }: Pick<GrantCommand, 'txnId' | 'heads' | 'keys'>,
    done: SlotRequest<R>['done'],
  ): void {
    const body = internalBatch({ kind: 'fetch', txnId, heads, keys, pages: [] });
    this.readWhenReady({ session, kind: 'read', allowFollowerRead: false, body, deadlineMs, done });
  }

  get queuedCount(): number {
    return this.requests.queuedCount;
  }

  /** Transactions are checked by the node that runs them, which knows their commands. */
  private spaceShortage(body: RequestBody): SpaceShortage | undefined {
    if (this.slot.isDiskFullFor(body)) return 'diskFull';
    const { state, stateMachine } = this.slot;
    if (state.usage?.isFull !== true || body.kind === 'step' || checksOwnSpace(body)) return undefined;
    return body.commands.some((argv) => stateMachine.mayNeedSpace?.(argv)) ? 'tableFull' : undefined;
  }

  /** Only running a script shows whether it needs space, so it is told about the shortage instead of being rejected. */
  private flagScript(request: SlotRequest<R>, shortage: SpaceShortage): SlotRequest<R> | undefined {
    const { body } = request;
    const { stateMachine } = this.slot;
    if (body.kind === 'step' || checksOwnSpace(body)) return undefined;
    const others = body.commands.filter((argv) => stateMachine.undeclaredKeys?.(argv) !== 'claimed');
    if (others.length === body.commands.length || others.some((argv) => stateMachine.mayNeedSpace?.(argv)))
      return undefined;
    return { ...request, body: withShortage(body, shortage), done: (outcome) => request.done(outcome) };
  }

  /** Stage 2: checks the request against the locks of cross-slot transactions. */
  enqueue(request: SlotRequest<R>): void {
    const pending = request.kind === 'write' ? new PendingWrite(request) : new PendingRead(request);
    const { body, allowFollowerRead } = request;
    if (pending.kind === 'write' && body.kind === 'step' && body.command.kind === 'part')
      return this.lockQueue.addPart(pending, body.command);
    const knowsAllLocks = allowFollowerRead || this.slot.isLeaderUpToDate;
    if (knowsAllLocks && !this.needsLockCheck(body)) this.onLocksCleared(pending);
    else this.lockQueue.add(pending);
  }

  /** Stage 3: orders the request within its session. */
  onLocksCleared(pending: PendingRequest<R>): void {
    const { request } = pending;
    if (request.trackingNodeId !== undefined && this.returnsData(request))
      this.trackKeysOf(request.trackingNodeId, request.body);
    const sessionOrder = this.requests.track(pending);
    if (sessionOrder.held.length === 0 && this.passesBarriers(pending)) {
      this.admit(pending);
    } else {
      pending.transitionTo('held');
      sessionOrder.held.push(pending);
    }
    if (pending.kind === 'write') this.slot.wakeToPropose();
    else this.slot.wake();
  }

  /** A read must run before the session's next write, so that write must not follow a lock that blocks the read. */
  private passesBarriers({ kind, sessionOrder }: PendingRequest<R>): boolean {
    if (kind === 'read') return true;
    if (sessionOrder.barriers === 0 && !this.slot.state.locks.isEmpty)
      for (const read of sessionOrder.trailingReads())
        if (this.lockQueue.willBlockRead(read.request.body)) this.requests.markAsBarrier(read);
    return sessionOrder.barriers === 0;
  }

  /** Stage 4: queues the request as a read or a write. */
  private admit(pending: PendingRequest<R>): void {
    const { requests } = this;
    const { body } = pending.request;
    requests.trackDeadline(pending);
    if (pending.kind === 'read') requests.queueRead(pending, hasKeylessCommand(body, this.slot.stateMachine));
    else if (body.watched === undefined) requests.queueWrite(pending);
    else this.admitWatching(pending);
  }

  /** Admits the session's held requests, up to the first one that a barrier still blocks. */
  onReadCompleted(sessionOrder: SessionOrder<R>): void {
    const { held } = sessionOrder;
    const queuedBefore = this.requests.queuedCount;
    while (held.length > 0 && this.passesBarriers(held[0]!)) {
      if (this.lockQueue.blocksHeldRequest(held[0]!.request)) {
        this.lockQueue.putBack(this.requests.withdrawHeld(sessionOrder));
      } else {
        const pending = held.shift()!;
        pending.transitionTo('arrived');
        this.admit(pending);
      }
    }
    // If no barrier is left, nothing would ever admit the remaining requests.
    invariant(
      held.length === 0 || sessionOrder.barriers > 0,
      'requests are held although their session has no barrier',
      {
        held: held.length,
      },
    );
    if (this.requests.queuedCount > queuedBefore) this.slot.wakeToPropose();
  }

  onLogged(writes: readonly PendingWrite<R>[]): void {
    for (const { request } of writes) request.trace?.onLogged();
    if (!this.slot.state.locks.isEmpty) this.lockQueue.onLogged(writes);
  }

  /** Rejects all requests that are not in the log. */
  rejectUnlogged(reason: RejectionReason): void {
    if (reason === 'moved')
      for (const session of [
        ...this.lockQueue.waitingSessions(),
        ...this.requests.sessionOrders.busySessions(),
      ])
        this.reroutedSessions.add(session);
    this.lockQueue.rejectAll(reason);
    this.requests.rejectUnlogged(reason);
  }

  /**
   * Called after a split or merge. Reroutes the pending requests, and the blocked clients whose keys have
   * moved.
   */
  onRangeChanged(): void {
    this.rejectUnlogged('moved');
    const { range } = this.slot.state;
    this.blocked?.dropMovedClients((key) => containsKey(range, key));
  }

  /**
   * Serves a read immediately if possible. Returns undefined if the read must wait; the caller must then
   * pass it to `execute`.
   */
  tryReadNow(
    session: string,
    body: RequestBody,
    expectedTerm: number,
    expectedRange?: Interval,
    trackingNodeId?: number,
  ): readonly R[] | undefined {
    // A search nearly always needs a task, and finding that out costs an exception.
    if (isSearch(body)) return undefined;
    // A release is not only a read, so `tryTxnCommand` must see it.
    if (body.kind === 'step' && body.command.kind === 'release') return undefined;
    const isUpToDate = this.canReadNow(session, body, expectedTerm, expectedRange, trackingNodeId);
    return isUpToDate ? this.reads.tryNow(body) : undefined;
  }

  readWhenReady(request: SlotRequest<R>): void {
    const replies = this.tryReadNow(request.session, request.body, 0, undefined, request.trackingNodeId);
    if (replies === undefined) this.enqueue(request);
    else request.done({ kind: 'done', replies });
  }

  view(): View {
    const { state, clock } = this.slot;
    return new ReadView(state, clock.nowMs(), new LoadProgress(), clock.lastStampMs);
  }

  private blockedClients(blockingRules: BlockingRules<R>): BlockedClients<R> {
    if (this.blocked === undefined) {
      this.blocked = new BlockedClients(blockingRules, this.slot, this, this.channels);
      this.slot.state.watches.setListener(this.blocked.queues);
    }
    return this.blocked;
  }

  private rejectionReason(request: SlotRequest<R>, expectedTerm: number): RejectionReason | undefined {
    const { slot, lockQueue } = this;
    const { kind: role, term } = slot.raft;
    const isFollowerRead = request.allowFollowerRead && request.kind === 'read' && role === 'follower';
    const canServe = role === 'leader' || (isFollowerRead && slot.raft.status.leader !== NO_MEMBER);
    if (slot.isClosed || !canServe || (expectedTerm !== 0 && expectedTerm !== term)) return 'notLeader';
    if (this.isStaleRoute(request)) return 'moved';
    const isFull = this.requests.outstanding + lockQueue.size >= slot.settings.outstandingRequestsMax;
    // A command that releases a transaction's locks or grant may exceed the limit, because all the queued requests
    // may be waiting for those.
    return isFull && !lockQueue.unblocksOthers(request.body) ? 'busy' : undefined;
  }

  /**
   * Returns true if the request must be rerouted, either because its keys have moved or because it must not
   * overtake a request whose keys have.
   */
  private isStaleRoute(request: SlotRequest<R>): boolean {
    const { state, stateMachine, splitMerge } = this.slot;
    if (ownsRequest(state.ownership, stateMachine, request))
      return this.reroutedSessions.mustReject(state.ownership, request);
    if (splitMerge.holdOutOfRangeRequests()) return false;
    this.reroutedSessions.add(request.session);
    return true;
  }

  /**
   * Tries to run a write as a read (`slot/read-only-fast-path.ts`). Returns true if the command changed
   * nothing and has been served.
   */
  private tryReadOnlyFastPath(request: SlotRequest<R>): boolean {
    const { session, body, expectedRange, trackingNodeId, writeId } = request;
    if (body.kind !== 'pipelined' || body.commands.length !== 1) return false;
    const name = this.slot.stateMachine.fastPathKey?.(body.commands[0]!);
    if (name === undefined || !this.fastPath.shouldTry(name)) return false;
    try {
      const replies = this.canReadNow(session, body, 0, expectedRange, trackingNodeId)
        ? this.reads.tryAsRead(body)
        : undefined;
      if (replies === undefined) return false;
      this.fastPath.recordReadOnly(name);
      const { unloggedReplies } = this.requests;
      const encoded = writeId && this.slot.outcomes?.encode(replies, unloggedReplies.bytesMax);
      if (writeId && encoded) unloggedReplies.add(session, writeId, encoded);
      // Reply asynchronously, as for all other requests, because the caller may still be submitting more.
      this.slot.env.defer(() => request.done({ kind: 'done', replies }));
      return true;
    } catch (error) {
      if (!(error instanceof WriteAttempted)) throw error;
      this.fastPath.recordWrite(name);
      return false;
    }
  }

  /**
   * Returns true if this leader has applied everything that the session may expect to see, and the keys are
   * not locked.
   */
  private canReadNow(
    session: string,
    body: RequestBody,
    expectedTerm: number,
    expectedRange: Interval | undefined,
    trackingNodeId: number | undefined,
  ): boolean {
    const { slot } = this;
    const isOtherTerm = expectedTerm !== 0 && expectedTerm !== slot.raft.term;
    if (slot.isClosed || !slot.isLeader || isOtherTerm || this.requests.sessionOrders.hasPending(session))
      return false;
    // A read that may be part of a rejected pipeline is left to `execute`, which can tell.
    const routed = { session, body, expectedRange, followsInFlight: true };
    if (
      !ownsRequest(slot.state.ownership, slot.stateMachine, routed) ||
      this.reroutedSessions.mustReject(slot.state.ownership, routed)
    )
      return false;
    const isFree = this.needsLockCheck(body)
      ? this.lockQueue.canBypass(session, body)
      : slot.isLeaderUpToDate;
    if (!isFree) return false;
    if (trackingNodeId !== undefined) this.trackKeysOf(trackingNodeId, body);
    return slot.mayRead() && this.hasAppliedVisibleWrites();
  }

  /** No client can know of a write that is committed but not applied, unless another replica or an earlier leader had it. */
  hasAppliedVisibleWrites(): boolean {
    const { applier, raft, isLeaderUpToDate } = this.slot;
    if (applier.index >= raft.commitIndex) return true;
    return isLeaderUpToDate && !applier.isMidEntry && applier.index >= raft.sharedCommitIndex;
  }

  /**
   * Returns false for client commands in the common case where no cross-slot transaction is active in this
   * slot.
   */
  private needsLockCheck({ kind }: RequestBody): boolean {
    const { size, isClosed, pause, grants } = this.lockQueue;
    const isPaused = isClosed || pause !== undefined || grants.blocksWrites;
    return kind === 'step' || size > 0 || isPaused || !this.slot.state.locks.isEmpty;
  }

  /** Queues a write unless its watched keys have changed. They are stripped from it, because they are never logged. */
  private admitWatching(write: PendingWrite<R>): void {
    const { requests } = this;
    const { request } = write;
    const { watched = [], ...body } = request.body;
    const { state, stateMachine } = this.slot;
    const verdict = checkWatchedKeys(watched, state.watches, stateMachine, requests.unapplied());
    if (verdict === 'changed') return requests.complete(write, { kind: 'rejected', reason: 'watchConflict' });
    write.watchExpiresAtMs = firstWatchedExpiryMs(watched);
    write.request = { ...request, body, done: (outcome) => request.done(outcome) };
    if (verdict === 'undecided') write.undecidedWatch = watched;
    // Transactions that go ahead of the queued scripts all wait for the same entry, instead of for one entry each.
    requests.queueWrite(
      write,
      verdict === 'undecided' && body.kind !== 'step' && !mayWriteAnyKey(body, stateMachine),
    );
  }

  private returnsData({ kind, body, isLoggedRead }: SlotRequest<R>): boolean {
    if (kind === 'read' || isLoggedRead || body.kind === 'atomic') return true;
    return (
      body.kind === 'pipelined' && body.commands.some((argv) => this.slot.stateMachine.returnsData?.(argv))
    );
  }

  /**
   * Registers the keys of a read for client-side caching. This happens before the read runs, so that no
   * change is missed.
   */
  trackKeys(trackingNodeId: number, keys: readonly Buffer[]): void {
    const { shared, state } = this.slot;
    state.watches.trackedKeys.track(trackingNodeId, keys.map(toKeyName), TRACKED_KEYS_MAX / shared.slotCount);
  }

  private trackKeysOf(trackingNodeId: number, body: RequestBody): void {
    this.trackKeys(trackingNodeId, keysIncludingWatched(body, this.slot.stateMachine));
  }
}
