/**
 * Makes the entries that a slot's leader proposes: the queued writes in one stamped entry, or an empty entry that only advances slot time.
 * The empty one is needed when keys have expired and no write comes, or more have expired than a write's entry may remove.
 *
 * Invariants: a write is refused, or put back, or stands in exactly one entry; slot time is stamped when the entry is made.
 * Left out: when the leader may propose (slot.ts), and what becomes of the entries (request-tracker.ts).
 */
import { RANGE_CHECK_LEVEL } from '../../cluster/features.js';
import type { Raft } from '../../raft/raft.js';
import type { InternalCommand } from '../model/internal-commands.js';
import { argumentCountOf, ENTRY_HEADER_BYTES_MAX, encodeEntry, maxEncodedBytes } from '../model/log-entry.js';
import { internalBatch, type RequestBody } from '../model/request-body.js';
import type { ClockEntryProposer } from '../state/expiry/active-expiry.js';
import type { PendingWrite } from './pending-request.js';
import type { RequestTracker } from './request-tracker.js';
import type { ServedSlot } from './served-slot.js';

/**
 * An entry takes no further command once it has this many arguments. Its commands are answered when all of it is applied, and that time
 * depends on arguments more than on bytes: a tenth of a second on a slow machine.
 */
const ENTRY_ARGUMENTS_TARGET = 4096;

export class Proposals<R> implements ClockEntryProposer {
  private needsClockEntry = false;
  /** Index of the newest entry without commands; Infinity: one is wanted and not proposed yet. */
  private sweepIndex = 0;
  /** Index of the newest entry that this leader knows to be in its log. Applying it advances slot time. */
  private newestIndex = 0;
  /** The term in which this leader proposed the slot's initial range. */
  private rangeProposedInTerm = 0;

  constructor(
    private readonly slot: ServedSlot<R>,
    private readonly requests: RequestTracker<R>,
  ) {}

  get hasWork(): boolean {
    return this.requests.queuedCount > 0 || this.needsClockEntry;
  }

  requestClockEntry(): void {
    this.needsClockEntry = true;
  }

  /** Asks for an entry without commands, which may remove more expired keys than one with commands. */
  requestSweep(): void {
    this.needsClockEntry = true;
    this.sweepIndex = Number.POSITIVE_INFINITY;
  }

  isSweptAt(appliedIndex: number): boolean {
    return appliedIndex >= this.sweepIndex;
  }

  /** Whether no entry beyond `appliedIndex` is under way that would advance slot time. */
  isIdleAt(appliedIndex: number): boolean {
    return appliedIndex >= this.newestIndex;
  }

  /** Called on election. Entries that this replica proposed beyond `lastIndex` in an earlier term were cut off, and will never be applied. */
  becomeLeader(lastIndex: number): void {
    this.newestIndex = lastIndex;
  }

  becomeFollower(): void {
    this.needsClockEntry = false;
    this.sweepIndex = 0;
  }

  proposeAll(): void {
    if (this.sweepIndex === Number.POSITIVE_INFINITY && !this.propose([])) return;
    while (this.hasWork && this.propose(this.takeBatch()));
  }

  private takeBatch(): PendingWrite<R>[] {
    const { entryBytesTarget, raft } = this.slot.settings;
    let bytes = ENTRY_HEADER_BYTES_MAX;
    let argumentCount = 0;
    return this.requests.takeQueued(({ body }) => {
      const bodyBytes = maxEncodedBytes(body);
      const isFull = bytes >= entryBytesTarget || argumentCount >= ENTRY_ARGUMENTS_TARGET;
      // Stay within Raft's limit: a large command must not get the others of its entry refused.
      if (argumentCount > 0 && (isFull || bytes + bodyBytes > raft.proposalBytesMax)) return false;
      bytes += bodyBytes;
      argumentCount += Math.max(1, argumentCountOf(body));
      return true;
    });
  }

  /** False when Raft refuses: this replica doesn't lead, is handing over, or its uncommitted log is full. The writes stay in the queue. */
  private propose(batch: readonly PendingWrite<R>[]): boolean {
    const timeMs = this.slot.clock.nextStamp();
    const writes = this.rejectExpiredWatches(batch, timeMs);
    const result = this.append(
      timeMs,
      writes.map((write) => write.request.body),
    );
    if (result.kind === 'accepted') {
      this.needsClockEntry = false;
      this.newestIndex = result.index;
      if (batch.length === 0) this.sweepIndex = result.index;
      if (writes.length > 0) this.requests.onAppended(result.index, result.term, writes);
      return true;
    }
    if (result.reason === 'tooLarge') {
      this.requests.rejectWrites(writes, 'tooLarge');
      return true;
    }
    this.requests.requeueWrites(writes);
    return false;
  }

  /** Proposes an entry that holds only this step, for which no request waits. False: Raft refuses it now. */
  proposeInternal(command: InternalCommand): boolean {
    const result = this.append(this.slot.clock.nextStamp(), [internalBatch(command)]);
    if (result.kind === 'accepted') this.newestIndex = result.index;
    return result.kind === 'accepted';
  }

  /** Proposes an entry without commands with this stamp, and returns its index; undefined if Raft rejects it now. */
  proposeClockEntry(timeMs: number): number | undefined {
    const result = this.append(timeMs, []);
    if (result.kind !== 'accepted') return undefined;
    this.newestIndex = result.index;
    return result.index;
  }

  /**
   * Appends an entry, preceded by the slot's range if the log does not hold that yet. The topology's range is right here: this leader has applied
   * all entries of earlier terms, and none of them was a split or merge.
   */
  private append(timeMs: number, bodies: readonly RequestBody[]): ReturnType<Raft['propose']> {
    const { peers, raft, state } = this.slot;
    const { isLogged, initialInterval: interval } = state.ownership;
    const isRangeUnlogged = !isLogged && interval !== undefined && this.rangeProposedInTerm !== raft.term;
    if (isRangeUnlogged && peers.featureLevel() >= RANGE_CHECK_LEVEL) {
      const result = this.appendEntry(timeMs, [internalBatch({ kind: 'initialRange', interval })]);
      if (result.kind !== 'accepted') return result;
      this.rangeProposedInTerm = raft.term;
    }
    return this.appendEntry(timeMs, bodies);
  }

  private appendEntry(timeMs: number, bodies: readonly RequestBody[]): ReturnType<Raft['propose']> {
    const { env, peers, raft } = this.slot;
    const featureLevel = peers.featureLevel();
    const data = encodeEntry({
      featureLevel,
      timeMs,
      seedHigh: env.random.u32(),
      seedLow: env.random.u32(),
      bodies,
    });
    return raft.propose(data, env.monotonicMs());
  }

  /** Refuses the transactions of which a watched key or field has expired by `timeMs`, and returns the other writes. */
  private rejectExpiredWatches(
    writes: readonly PendingWrite<R>[],
    timeMs: number,
  ): readonly PendingWrite<R>[] {
    const hasWatchExpired = ({ watchExpiresAtMs }: PendingWrite<R>): boolean =>
      watchExpiresAtMs !== undefined && watchExpiresAtMs <= timeMs;
    if (!writes.some(hasWatchExpired)) return writes;
    this.requests.rejectWrites(writes.filter(hasWatchExpired), 'touched');
    return writes.filter((write) => !hasWatchExpired(write));
  }
}
