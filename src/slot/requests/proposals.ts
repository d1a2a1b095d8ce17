/**
 * Builds the log entries that a slot's leader proposes. An entry either batches the queued writes under one
 * timestamp, or is an empty *clock entry* that only advances slot time. A clock entry is needed when keys
 * have expired and no write arrives, or when more keys have expired than an entry with writes may remove.
 *
 * A slot is a shard with its own Raft group, and *slot time* is the clock that its leader stamps on entries.
 * Replicas remove expired keys when they apply an entry, according to its timestamp. A *sweep* is a clock
 * entry that is requested in order to remove a backlog of expired keys.
 *
 * Invariants:
 * - Each write is rejected, returned to the queue, or included in exactly one entry.
 * - The timestamp is taken when the entry is built.
 *
 * `slot/slot.ts` decides when the leader may propose, `slot/requests/write-throttle.ts` paces the writes under
 * backpressure, and `slot/requests/request-tracker.ts` tracks the proposed writes.
 */

import type { Raft } from '../../raft/raft.js';
import { STAGE } from '../../runtime/loop-stages.js';
import { pushAll } from '../../util/lists.js';
import { completesTxn, type InternalCommand, isOnlyPart } from '../model/internal-commands.js';
import {
  argumentCountOf,
  type CommandEntry,
  ENTRY_ARGUMENTS_TARGET,
  ENTRY_HEADER_BYTES_MAX,
  encodeEntry,
  keepsExpiredKeys,
  maxEncodedBytes,
} from '../model/log-entry.js';
import { maxReceiptBytes, RECEIPT_BYTES_MAX, type Receipt } from '../model/receipts.js';
import { internalBatch, type RequestBody } from '../model/request-body.js';
import type { ClockEntryProposer } from '../state/expiry/active-expiry.js';
import { INLINE_KEYS_MAX } from '../state/pool/inline-reads.js';
import type { PendingWrite } from './pending-request.js';
import type { SlotRequest } from './request.js';
import type { RequestTracker } from './request-tracker.js';
import type { ServedSlot } from './served-slot.js';
import { checkWatchedKeys } from './watch-check.js';
import { WriteFences } from './write-fences.js';
import { WriteThrottle } from './write-throttle.js';

/** One client gains nothing from the early replies of small entries, so its pipeline is cut only at this size. */
const PIPELINE_ARGUMENTS_TARGET = 8 * ENTRY_ARGUMENTS_TARGET;

export class Proposals<R> implements ClockEntryProposer {
  readonly fences = new WriteFences();
  /** True if the first queued write has to wait until an earlier entry is applied. */
  awaitsApply = false;
  private needsClockEntry = false;
  /**
   * Index of the latest entry without commands, or Infinity if one has been requested but not proposed yet.
   */
  private sweepIndex = 0;
  /** Index of the latest entry that this leader knows to be in its log. Applying it advances slot time. */
  private newestIndex = 0;
  /** Index of the latest entry with which this leader set slot time back. */
  private stepBackIndex = 0;
  /** The term in which this leader proposed the slot's initial range. */
  private rangeProposedInTerm = 0;
  private readonly throttle: WriteThrottle;
  /** The size of the batch that `takeBatch` returned last. */
  private readonly batchSize = { bytes: 0, argumentCount: 0 };

  constructor(
    private readonly slot: ServedSlot<R>,
    private readonly requests: RequestTracker<R>,
  ) {
    this.throttle = new WriteThrottle(slot);
  }

  get hasWork(): boolean {
    return this.requests.queuedCount > 0 || this.needsClockEntry;
  }

  /** True from a grant until its part is proposed. */
  get hasRunningTxn(): boolean {
    return (
      this.slot.state.locks.grantee !== undefined || this.requests.firstQueued?.followsIndex !== undefined
    );
  }

  requestClockEntry(): void {
    this.needsClockEntry = true;
  }

  /** Requests an entry without commands, which may remove more expired keys than an entry with commands. */
  requestSweep(): void {
    this.needsClockEntry = true;
    this.sweepIndex = Number.POSITIVE_INFINITY;
  }

  isSweptAt(appliedIndex: number): boolean {
    return appliedIndex >= this.sweepIndex;
  }

  /** Returns true if no entry after `appliedIndex` is in flight that would advance slot time. */
  isIdleAt(appliedIndex: number): boolean {
    return appliedIndex >= this.newestIndex;
  }

  /**
   * Called on election. Any entries after `lastIndex` that this replica proposed in an earlier term have been
   * truncated and will never be applied.
   */
  becomeLeader(lastIndex: number): void {
    this.newestIndex = lastIndex;
  }

  becomeFollower(): void {
    this.awaitsApply = false;
    this.needsClockEntry = false;
    this.sweepIndex = 0;
    this.stepBackIndex = 0;
    this.throttle.reset();
    this.fences.clear();
  }

  proposeAll(): void {
    if (this.slot.state.locks.grantee !== undefined || !this.proposePart()) return;
    if (this.sweepIndex === Number.POSITIVE_INFINITY && !this.propose([])) return;
    this.awaitsApply = false;
    while (this.requests.queuedCount > 0 && this.throttle.admits()) {
      const batch = this.takeBatch();
      if (batch.length === 0) break;
      if (!this.propose(batch)) return;
    }
    // Reads may be waiting for this entry, so it is not throttled.
    if (this.needsClockEntry) this.propose([]);
  }

  /** Proposes only what unlocks keys, ahead of the other queued writes, which use none of those keys. */
  proposeReleases(): void {
    const releases = this.requests.extractQueued(
      ({ request: { body } }) => body.kind === 'step' && completesTxn(body.command),
    );
    for (const write of releases) {
      this.batchSize.bytes = maxEncodedBytes(write.request.body);
      this.batchSize.argumentCount = 1;
      this.propose([write]);
    }
  }

  /** No entry may come between a part and the state that its transaction has read. Returns false if one has to wait. */
  private proposePart(): boolean {
    const followsIndex = this.requests.firstQueued?.followsIndex;
    if (followsIndex === undefined) return true;
    if (followsIndex === this.slot.earlyResolution.lastChangeAt(this.slot.raft.lastIndex))
      return this.throttle.admits() && this.propose(this.takeBatch());
    this.requests.rejectWrites(
      this.requests.takeQueued((_write, position) => position === 0),
      'timeout',
    );
    return true;
  }

  private takeBatch(): PendingWrite<R>[] {
    const { entryBytesTarget, raft } = this.slot.settings;
    const size = this.batchSize;
    size.bytes = ENTRY_HEADER_BYTES_MAX;
    size.argumentCount = 0;
    let previous: PendingWrite<R> | undefined;
    return this.requests.takeQueued((write, position) => {
      if (write.watchExpiresAtMs !== undefined && !this.decideWatch(write, position)) return false;
      const { request } = write;
      const { body } = request;
      const bodyBytes = maxEncodedBytes(body) + maxBytesOfReceipts(request);
      const isPipelined = write.sessionOrder === previous?.sessionOrder;
      previous = write;
      const isFull =
        size.bytes >= entryBytesTarget ||
        size.argumentCount >= (isPipelined ? PIPELINE_ARGUMENTS_TARGET : ENTRY_ARGUMENTS_TARGET) ||
        this.throttle.isEntryFull(size);
      // Stay within Raft's size limit, so that one large command does not get the other commands in its entry
      // rejected.
      if (size.argumentCount > 0 && (isFull || size.bytes + bodyBytes > raft.proposalBytesMax)) return false;
      size.bytes += bodyBytes;
      size.argumentCount += Math.max(1, argumentCountOf(body));
      return true;
    });
  }

  /** Completes the WATCH check of a queued write. Returns false if it has to wait for the writes before it. */
  private decideWatch(write: PendingWrite<R>, position: number): boolean {
    const { undecidedWatch, sessionOrder } = write;
    const { state, stateMachine } = this.slot;
    const verdict =
      undecidedWatch &&
      checkWatchedKeys(undecidedWatch, state.watches, stateMachine, this.requests.unapplied(position));
    // A changed key is rejected together with those that have expired.
    if (verdict === 'changed') write.watchExpiresAtMs = Number.NEGATIVE_INFINITY;
    if (verdict !== 'undecided') write.undecidedWatch = undefined;
    // A rejection would release the session's reads, which must still wait for its earlier writes.
    const mayReleaseReads =
      write.watchExpiresAtMs !== Number.POSITIVE_INFINITY && sessionOrder.writesSettled < write.writesBefore;
    this.awaitsApply = verdict === 'undecided' || mayReleaseReads;
    return !this.awaitsApply;
  }

  /**
   * Proposes the writes as one entry. Returns false and requeues them if Raft rejects the proposal, because
   * this replica is not the leader, is transferring leadership, or has too many uncommitted entries.
   */
  private propose(batch: readonly PendingWrite<R>[]): boolean {
    const timeMs = this.slot.clock.nextStamp();
    const writes = this.rejectExpiredWatches(this.rejectFenced(batch), timeMs);
    this.requests.unloggedReplies.attachTo(
      writes,
      this.slot.settings.raft.proposalBytesMax - this.batchSize.bytes,
    );
    const bodies = writes.map((write) => write.request.body);
    const resolution = this.mayCarryResolution(bodies) ? this.slot.earlyResolution.passengers : undefined;
    if (resolution !== undefined) pushAll(bodies, resolution);
    const entry = this.entryOf(timeMs, bodies, receiptsFor(writes));
    const result = resolution === undefined ? this.append(entry) : this.appendEntry(entry);
    if (result.kind === 'accepted') {
      if (resolution !== undefined) this.slot.earlyResolution.onCarried(result.index);
      this.needsClockEntry &&= keepsExpiredKeys(entry);
      this.newestIndex = result.index;
      if (writes.length === 1 && writes[0]!.followsIndex !== undefined)
        this.slot.serving.admission.lockQueue.grants.onPartLoggedAlone();
      if (batch.length === 0) this.sweepIndex = result.index;
      if (writes.length === 0) return true;
      this.requests.onAppended(result.index, result.term, writes, entry);
      this.throttle.onProposed(result.index, this.batchSize);
      if (this.slot.loader.expectsWrites)
        this.slot.env.stages.defer(() => this.expectKeys(result.index, writes), STAGE.reads);
      return true;
    }
    if (result.reason === 'tooLarge') {
      this.requests.rejectWrites(writes, 'tooLarge');
      return true;
    }
    this.requests.requeueWrites(writes);
    return false;
  }

  /** A part that only takes locks is independent of the resolution of the one before it. */
  private mayCarryResolution(bodies: readonly RequestBody[]): boolean {
    const [body] = bodies;
    const { state, settings } = this.slot;
    if (bodies.length !== 1 || body!.kind !== 'step' || !state.ownership.isLogged) return false;
    const hasRoom = this.batchSize.bytes < settings.raft.proposalBytesMax / 2;
    return body!.command.kind === 'part' && !isOnlyPart(body!.command) && hasRoom;
  }

  /**
   * Lets the engine read the entry's records while it is being committed. This follows the log write, with which it
   * would otherwise compete for a core.
   */
  private expectKeys(index: number, writes: readonly PendingWrite<R>[]): void {
    const { applier, loader, stateMachine } = this.slot;
    if (applier.index >= index) return;
    let count = 0;
    for (const { request } of writes) {
      if (request.body.kind === 'step') continue;
      for (const argv of request.body.commands) {
        const isBlind = stateMachine.isBlind?.(argv) === true;
        for (const key of stateMachine.keys(argv)) {
          if (++count > INLINE_KEYS_MAX) return;
          loader.expectWrite(key, isBlind);
        }
      }
    }
  }

  /**
   * Proposes an entry that contains only this internal command, for which no request is waiting. Returns
   * false if Raft rejects it, slot time is being set back, or the entry would abort a transaction.
   */
  proposeInternal(command: InternalCommand): boolean {
    if (this.hasRunningTxn) return false;
    // Until the step is applied, the clock still gives the old time, which would undo the step.
    if (this.stepBackIndex > this.slot.applier.index) return false;
    const result = this.append(this.entryOf(this.slot.clock.nextStamp(), [internalBatch(command)]));
    if (result.kind === 'accepted') this.newestIndex = result.index;
    return result.kind === 'accepted';
  }

  /**
   * Proposes an entry without commands that has the given timestamp. Returns its index, or undefined if Raft
   * rejects it.
   */
  proposeClockEntry(timeMs: number): number | undefined {
    const result = this.append(this.entryOf(timeMs, []));
    if (result.kind !== 'accepted') return undefined;
    if (timeMs < this.slot.clock.lastStampMs) this.stepBackIndex = result.index;
    this.newestIndex = result.index;
    return result.index;
  }

  /**
   * Appends an entry, after that of an early resolution. If the log does not record the slot's range yet, an entry
   * with the range is appended first too. The range from the topology is correct at this point, because this leader has applied all entries
   * of earlier terms and none of them was a split or merge.
   */
  private append(entry: CommandEntry): ReturnType<Raft['propose']> {
    const { raft, state } = this.slot;
    const { timeMs } = entry;
    this.slot.earlyResolution.logAlone();
    const { isLogged, mergeTarget, initialInterval: interval } = state.ownership;
    // A completed merge empties the source slot, including its range record. That slot owns no keys any more.
    const isRangeUnlogged =
      !isLogged &&
      mergeTarget === undefined &&
      interval !== undefined &&
      this.rangeProposedInTerm !== raft.term;
    if (isRangeUnlogged) {
      const result = this.appendEntry(
        this.entryOf(timeMs, [internalBatch({ kind: 'initialRange', interval })]),
      );
      if (result.kind !== 'accepted') return result;
      this.rangeProposedInTerm = raft.term;
    }
    return this.appendEntry(entry);
  }

  private appendEntry(entry: CommandEntry): ReturnType<Raft['propose']> {
    return this.slot.raft.propose(encodeEntry(entry), this.slot.env.monotonicMs());
  }

  private entryOf(
    timeMs: number,
    bodies: readonly RequestBody[],
    receipts?: readonly Receipt[],
  ): CommandEntry {
    const { env, peers } = this.slot;
    const [seedHigh, seedLow] = [env.random.u32(), env.random.u32()];
    return { featureLevel: peers.featureLevel(), timeMs, seedHigh, seedLow, bodies, receipts };
  }

  /** Rejects the writes whose senders may already have been told that they are not logged, and returns the rest. */
  private rejectFenced(writes: readonly PendingWrite<R>[]): readonly PendingWrite<R>[] {
    if (this.fences.isEmpty) return writes;
    const isFenced = ({ request }: PendingWrite<R>): boolean => this.fences.blocks(request);
    this.requests.rejectWrites(writes.filter(isFenced), 'notLeader');
    return writes.filter((write) => !isFenced(write));
  }

  /**
   * Rejects the transactions for which a watched key or field has expired by `timeMs`, and returns the
   * remaining writes.
   */
  private rejectExpiredWatches(
    writes: readonly PendingWrite<R>[],
    timeMs: number,
  ): readonly PendingWrite<R>[] {
    const hasWatchExpired = ({ watchExpiresAtMs }: PendingWrite<R>): boolean =>
      watchExpiresAtMs !== undefined && watchExpiresAtMs <= timeMs;
    if (!writes.some(hasWatchExpired)) return writes;
    this.requests.rejectWrites(writes.filter(hasWatchExpired), 'watchConflict');
    return writes.filter((write) => !hasWatchExpired(write));
  }
}

function receiptsFor<R>(writes: readonly PendingWrite<R>[]): readonly Receipt[] | undefined {
  const receipts: Receipt[] = [];
  for (let bodyIndex = 0; bodyIndex < writes.length; bodyIndex++) {
    const { writeId, precomputed } = writes[bodyIndex]!.request;
    if (precomputed !== undefined)
      for (const { id, replies } of precomputed) receipts.push({ id, bodyIndex, replies });
    if (writeId !== undefined) receipts.push({ id: writeId, bodyIndex, replies: undefined });
  }
  return receipts.length === 0 ? undefined : receipts;
}

function maxBytesOfReceipts<R>({ writeId, precomputed }: SlotRequest<R>): number {
  const ownBytes = writeId === undefined ? 0 : RECEIPT_BYTES_MAX;
  return precomputed?.reduce((sum, { replies }) => sum + maxReceiptBytes(replies), ownBytes) ?? ownBytes;
}
