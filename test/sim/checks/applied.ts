/**
 * Checks state machine safety. The first replica to apply an index of a group determines that entry's term
 * and bytes. Every other replica must apply the same entry, in order, without gaps, and never beyond its
 * commit index. Slot time must not go backward along the log.
 */

import { crc32c } from '@node-rs/crc32';
import { CLUSTER_CLOCK_LEVEL } from '../../../src/cluster/features.js';
import type { NodeSlot } from '../../../src/node/node-slot.js';
import { decodeMembershipChange } from '../../../src/raft/membership.js';
import { type CommandEntry, decodeEntry } from '../../../src/slot/model/log-entry.js';
import type { BinlogEntry } from '../../../src/storage/binlog/binlog.js';
import { mayStartAfterSplit } from './peek.js';
import type { Reporter } from './reporter.js';

interface AppliedEntry {
  /** Undefined if the term is not known. */
  readonly term: number | undefined;
  /** Slot time. */
  readonly timeMs: number;
  readonly checksum: number;
}

export class Applied {
  /** The entries that any replica of a group has applied, at position index - 1. */
  private readonly groups = new Map<number, AppliedEntry[]>();
  /** For each group created by a split, the slot time of the split, from which its own time continues. */
  private readonly splits = new Map<number, number>();
  /** Last applied index, by process and replica. */
  private readonly positions = new Map<string, number>();

  constructor(
    private readonly reporter: Reporter,
    /** Called once for each command entry, when the first replica applies it. */
    private readonly firstApplied: (entry: CommandEntry, groupId: number) => void,
  ) {}

  lastApplied(groupId: number): number {
    return this.groups.get(groupId)?.length ?? 0;
  }

  termAt(groupId: number, index: number): number | undefined {
    return this.groups.get(groupId)?.[index - 1]?.term;
  }

  entryApplied(ownerId: number, slot: NodeSlot, entry: BinlogEntry): void {
    const { groupId } = slot.descriptor;
    const { index, term, data } = entry;
    this.checkPosition(ownerId, slot, index);
    const list = this.entriesOf(slot, index - 1, undefined);
    const first = list[index - 1];
    const checksum = crc32c(data);
    if (first === undefined) this.recordFirst(groupId, list, entry, checksum);
    else if (first.term !== term || first.checksum !== checksum) {
      const both = [first, { term, checksum }].map((entry) => JSON.stringify(entry)).join(' and as ');
      this.reporter.fail(`group ${groupId}: entry ${index} was applied as ${both}`);
    }
  }

  /**
   * Checks that a snapshot covers only entries that some replica has applied, and does not move this replica
   * backward.
   */
  snapshotInstalled(ownerId: number, slot: NodeSlot): void {
    const { groupId } = slot.descriptor;
    const key = replicaKey(ownerId, slot);
    const { index, term } = slot.appliedPosition;
    // Entries that were applied early and never committed may be discarded.
    const before = this.positions.get(key) ?? 0;
    if (index <= before)
      this.reporter.fail(`group ${groupId}: ${ownerId} went back from ${before} to a snapshot at ${index}`);
    const known = this.entriesOf(slot, index, term)[index - 1];
    if (known === undefined || (known.term ?? term) !== term)
      this.reporter.fail(
        `group ${groupId}: a snapshot at ${index}, term ${term}; known is ${JSON.stringify(known)}`,
      );
    this.reporter.counted('snapshots installed');
    this.positions.set(key, index);
  }

  /**
   * Returns the group's applied entries. For a group created by a split, the first replica seen determines
   * `splitIndex`.
   */
  private entriesOf(slot: NodeSlot, splitIndex: number, term: number | undefined): AppliedEntry[] {
    const { groupId } = slot.descriptor;
    let list = this.groups.get(groupId);
    if (list === undefined) {
      list = [];
      if (mayStartAfterSplit(slot)) {
        const timeMs = this.splits.get(groupId) ?? slot.clock.lastStampMs;
        const placeholder = { term, timeMs, checksum: 0 };
        list.push(...new Array<AppliedEntry>(splitIndex).fill(placeholder));
      }
      this.groups.set(groupId, list);
    }
    return list;
  }

  private recordFirst(
    groupId: number,
    list: AppliedEntry[],
    { index, term, kind, data }: BinlogEntry,
    checksum: number,
  ): void {
    if (index !== list.length + 1)
      this.reporter.fail(
        `group ${groupId}: entry ${index} was applied first, but the last known entry is ${list.length}`,
      );
    const before = list[index - 2]?.timeMs ?? 0;
    // A leader's no-op entry and configuration entries have no timestamp.
    const entry = kind === 'command' ? decodeEntry(data) : undefined;
    const timeMs = entry?.timeMs ?? before;
    // Only an entry without commands may set slot time back (src/slot/clock-correction.ts).
    const mayStepBack = entry?.bodies.length === 0 && entry.featureLevel >= CLUSTER_CLOCK_LEVEL;
    if (timeMs < before && !mayStepBack)
      this.reporter.fail(
        `group ${groupId}: slot time goes back from ${before} to ${timeMs} at entry ${index}`,
      );
    if (timeMs < before) this.reporter.counted('slot time stepped back');
    list.push({ term, timeMs, checksum });
    if (kind === 'configuration') this.countMembershipChange(data);
    if (entry === undefined) return;
    if (entry.bodies.length === 0) this.reporter.counted('clock entry logged');
    const [first] = entry.bodies;
    if (first?.kind === 'step' && first.command.kind === 'split')
      this.splits.set(first.command.newSlot.groupId, timeMs);
    this.firstApplied(entry, groupId);
  }

  private countMembershipChange(data: Buffer): void {
    const step = decodeMembershipChange(data);
    if (step.kind === 'enterJoint') this.reporter.counted('joint entered');
    if (step.kind === 'leaveJoint' || step.kind === 'alone') return;
    const kinds = step.operations.map(({ kind }) => kind);
    if (kinds.includes('learner')) this.reporter.counted('learner added');
    if (kinds.includes('voter')) this.reporter.counted('learner promoted');
  }

  private checkPosition(ownerId: number, slot: NodeSlot, index: number): void {
    const { groupId } = slot.descriptor;
    const key = replicaKey(ownerId, slot);
    const before = this.positions.get(key);
    if (before !== undefined && index !== before + 1)
      this.reporter.fail(`group ${groupId}: ${ownerId} applied ${index} after ${before}`);
    this.positions.set(key, index);
    const { commitIndex } = slot.status;
    if (index > commitIndex)
      this.reporter.fail(
        `group ${groupId}: ${ownerId} applied ${index}, but the commit index is ${commitIndex}`,
      );
  }
}

/** A replica that is recreated on the same node gets a new key. */
function replicaKey(ownerId: number, slot: NodeSlot): string {
  return `${ownerId}/${slot.descriptor.groupId}/${slot.replicaId}`;
}
