/**
 * Makes the entries that a slot's leader proposes: the queued writes in one stamped entry, or an empty entry that only advances slot time.
 * The empty one is needed when keys have expired and no write comes, or more have expired than a write's entry may remove.
 *
 * Invariants: a write is refused, or put back, or stands in exactly one entry; slot time is stamped when the entry is made.
 * Left out: when the leader may propose (slot.ts), and what becomes of the entries (request-tracker.ts).
 */
import { RANGE_CHECK_LEVEL } from '../../cluster/features.js';
import type { Raft } from '../../raft/raft.js';
import type { Step } from '../model/internal-commands.js';
import { argumentsOf, bytesOfGroup, ENTRY_HEAD_BYTES_MAX, encodeEntry } from '../model/log-entry.js';
import { type Group, stepGroup } from '../model/request-body.js';
import type { ClockEntries } from '../state/expiry/active-expiry.js';
import type { TakenWrite } from './pending-request.js';
import type { Requests } from './request-tracker.js';
import type { ServedSlot } from './served-slot.js';

/**
 * An entry takes no further command once it has this many arguments. Its commands are answered when all of it is applied, and that time
 * depends on arguments more than on bytes: a tenth of a second on a slow machine.
 */
const ENTRY_ARGUMENTS_TARGET = 4096;

export class Proposals<R> implements ClockEntries {
  private clockWanted = false;
  /** Index of the newest entry without commands; Infinity: one is wanted and not proposed yet. */
  private sweepIndex = 0;
  /** Index of the newest entry that this leader knows to be in its log. Applying it advances slot time. */
  private newestIndex = 0;
  /** The term in which this leader proposed the slot's initial range. */
  private rangeProposedInTerm = 0;

  constructor(
    private readonly slot: ServedSlot<R>,
    private readonly requests: Requests<R>,
  ) {}

  get wanted(): boolean {
    return this.requests.queuedCount > 0 || this.clockWanted;
  }

  wantClock(): void {
    this.clockWanted = true;
  }

  /** Asks for an entry without commands, which may remove more expired keys than one with commands. */
  wantSweep(): void {
    this.clockWanted = true;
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
  lead(lastIndex: number): void {
    this.newestIndex = lastIndex;
  }

  follow(): void {
    this.clockWanted = false;
    this.sweepIndex = 0;
  }

  proposeAll(): void {
    if (this.sweepIndex === Number.POSITIVE_INFINITY && !this.propose([])) return;
    while (this.wanted && this.propose(this.takeBatch()));
  }

  private takeBatch(): TakenWrite<R>[] {
    const { entryBytesTarget, raft } = this.slot.settings;
    let bytes = ENTRY_HEAD_BYTES_MAX;
    let argumentCount = 0;
    return this.requests.takeQueued(({ group }) => {
      const more = bytesOfGroup(group);
      const isFull = bytes >= entryBytesTarget || argumentCount >= ENTRY_ARGUMENTS_TARGET;
      // Stay within Raft's limit: a large command must not get the others of its entry refused.
      if (argumentCount > 0 && (isFull || bytes + more > raft.proposalBytesMax)) return false;
      bytes += more;
      argumentCount += Math.max(1, argumentsOf(group));
      return true;
    });
  }

  /** False when Raft refuses: this replica doesn't lead, is handing over, or its uncommitted log is full. The writes stay in the queue. */
  private propose(taken: readonly TakenWrite<R>[]): boolean {
    const timeMs = this.slot.clock.stamp();
    const writes = this.withoutLate(taken, timeMs);
    const result = this.append(
      timeMs,
      writes.map((write) => write.request.group),
    );
    if (result.kind === 'accepted') {
      this.clockWanted = false;
      this.newestIndex = result.index;
      if (taken.length === 0) this.sweepIndex = result.index;
      if (writes.length > 0) this.requests.appended(result.index, result.term, writes);
      return true;
    }
    if (result.why === 'tooLarge') {
      this.requests.refuseWrites(writes, 'tooLarge');
      return true;
    }
    this.requests.putBack(writes);
    return false;
  }

  /** Proposes an entry that holds only this step, for which no request waits. False: Raft refuses it now. */
  proposeOwn(step: Step): boolean {
    const result = this.append(this.slot.clock.stamp(), [stepGroup(step)]);
    if (result.kind === 'accepted') this.newestIndex = result.index;
    return result.kind === 'accepted';
  }

  /** Proposes an entry without commands with this stamp, and returns its index; undefined if Raft rejects it now. */
  proposeClock(timeMs: number): number | undefined {
    const result = this.append(timeMs, []);
    if (result.kind !== 'accepted') return undefined;
    this.newestIndex = result.index;
    return result.index;
  }

  /**
   * Appends an entry, preceded by the slot's range if the log does not hold that yet. The topology's range is right here: this leader has applied
   * all entries of earlier terms, and none of them was a split or merge.
   */
  private append(timeMs: number, groups: readonly Group[]): ReturnType<Raft['propose']> {
    const { peers, raft, state } = this.slot;
    const { isLogged, initialInterval: interval } = state.own;
    const isMissing = !isLogged && interval !== undefined && this.rangeProposedInTerm !== raft.term;
    if (isMissing && peers.featureLevel() >= RANGE_CHECK_LEVEL) {
      const result = this.appendEntry(timeMs, [stepGroup({ kind: 'initialRange', interval })]);
      if (result.kind !== 'accepted') return result;
      this.rangeProposedInTerm = raft.term;
    }
    return this.appendEntry(timeMs, groups);
  }

  private appendEntry(timeMs: number, groups: readonly Group[]): ReturnType<Raft['propose']> {
    const { env, peers, raft } = this.slot;
    const rules = peers.featureLevel();
    const data = encodeEntry({
      rules,
      timeMs,
      seedHigh: env.random.u32(),
      seedLow: env.random.u32(),
      groups,
    });
    return raft.propose(data, env.monotonicMs());
  }

  /** Refuses the transactions of which a watched key or field has expired by `timeMs`, and returns the other writes. */
  private withoutLate(writes: readonly TakenWrite<R>[], timeMs: number): readonly TakenWrite<R>[] {
    const isLate = ({ untilStampMs }: TakenWrite<R>): boolean =>
      untilStampMs !== undefined && untilStampMs <= timeMs;
    if (!writes.some(isLate)) return writes;
    this.requests.refuseWrites(writes.filter(isLate), 'touched');
    return writes.filter((write) => !isLate(write));
  }
}
