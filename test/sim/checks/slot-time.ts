/**
 * Checks that slot time stays close to true time. Every wall clock has a bounded error, and slot time slews
 * or steps toward the wall clocks. An entry's timestamp must therefore be within that error, plus an
 * allowance for lag, whichever replica leads.
 */
import type { NodeSlot } from '../../../src/node/node-slot.js';
import { decodeEntry } from '../../../src/slot/model/log-entry.js';
import { raftState } from './peek.js';
import type { Reporter } from './reporter.js';

/** The true time, and limits on how far the machines' clocks may deviate from it. */
export interface TrueTime {
  nowMs(): number;
  readonly offMsMax: number;
  /**
   * Maximum drift of a monotonic clock so far. A replica that receives no messages relies on that clock
   * alone.
   */
  driftMs(): number;
  /** Maximum age of a message that carries a timestamp. */
  readonly messageMsMax: number;
  /**
   * Total time for which machines were suspended without their monotonic clocks advancing. A leader and its
   * followers may lag by that much.
   */
  suspendedMs(): number;
}

/** Allowed lag of a member that was down, in addition to the age of the messages that it received. */
const LATE_MS_MAX = 2000;

export class SlotTime {
  /** The last index that was checked on each replica. */
  private readonly seen = new WeakMap<NodeSlot, number>();

  constructor(
    private readonly reporter: Reporter,
    private readonly trueTime: TrueTime,
  ) {}

  /** Checks a leader's newest entry, which was timestamped in the event that just ran. */
  observe(slot: NodeSlot): void {
    const { log, term } = raftState(slot);
    const { lastIndex } = log;
    if (lastIndex === this.seen.get(slot)) return;
    this.seen.set(slot, lastIndex);
    const entry = slot.isLeader ? log.entry(lastIndex) : undefined;
    if (entry?.kind !== 'command' || entry.term !== term) return;
    // The entry of an early resolution leaves slot time as it is.
    if (slot.earlyResolution.isOwnEntry(lastIndex)) return;
    const { trueTime } = this;
    const aheadMs = decodeEntry(entry.data).timeMs - trueTime.nowMs();
    const offMsMax = trueTime.offMsMax + trueTime.driftMs();
    const lateMsMax = LATE_MS_MAX + trueTime.messageMsMax + trueTime.suspendedMs();
    if (aheadMs <= offMsMax && -aheadMs <= offMsMax + lateMsMax) return;
    const { groupId } = slot.descriptor;
    this.reporter.fail(`group ${groupId}: entry ${lastIndex} is stamped ${aheadMs.toFixed(0)} ms off`);
  }
}
