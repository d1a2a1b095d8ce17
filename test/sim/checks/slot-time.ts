/**
 * Slot time keeps to true time: whoever leads and whoever was away, an entry is stamped with what the wall clocks allow, or a
 * moment less. All wall clocks are off by so much at most, and slot time is drawn towards them or steps to one of them.
 */
import type { NodeSlot } from '../../../src/node/node-slot.js';
import { decodeEntry } from '../../../src/slot/model/log-entry.js';
import { raftState } from './peek.js';
import type { Tell } from './tell.js';

/** Wall clocks as they should be, and how far those of the machines may be from it. */
export interface TrueTime {
  nowMs(): number;
  readonly offMsMax: number;
  /** How much a monotonic clock may have gained or lost so far: who was told nothing since goes by it alone. */
  driftMs(): number;
  /** How old a message may be that tells what time it is. */
  readonly messageMsMax: number;
  /** For how long machines have slept so far without counting it, all together: a leader that does may be as late, and so are those who follow it. */
  sleptMs(): number;
}

/** What a member may lag behind that was away, beside the age of what it was told. */
const LATE_MS_MAX = 2000;

export class SlotTime {
  /** The newest entry of each replica that was looked at. */
  private readonly seen = new WeakMap<NodeSlot, number>();

  constructor(
    private readonly tell: Tell,
    private readonly trueTime: TrueTime,
  ) {}

  /** An entry is in its leader's log right after it was stamped. */
  look(slot: NodeSlot): void {
    const { log, term } = raftState(slot);
    const { lastIndex } = log;
    if (lastIndex === this.seen.get(slot)) return;
    this.seen.set(slot, lastIndex);
    const entry = slot.isLeader ? log.entry(lastIndex) : undefined;
    if (entry?.kind !== 'command' || entry.term !== term) return;
    const { trueTime } = this;
    const aheadMs = decodeEntry(entry.data).timeMs - trueTime.nowMs();
    const offMsMax = trueTime.offMsMax + trueTime.driftMs();
    const lateMsMax = LATE_MS_MAX + trueTime.messageMsMax + trueTime.sleptMs();
    if (aheadMs <= offMsMax && -aheadMs <= offMsMax + lateMsMax) return;
    const { groupId } = slot.descriptor;
    this.tell.fail(`group ${groupId}: entry ${lastIndex} is stamped ${aheadMs.toFixed(0)} ms off`);
  }
}
