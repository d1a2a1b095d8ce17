/**
 * Read-only accessors for the private state of a replica that the checkers need. Keeping them in one file
 * means that a refactoring only breaks this file.
 */
import type { NodeSlot } from '../../../src/node/node-slot.js';
import type { Leader } from '../../../src/raft/leader.js';
import type { RaftState } from '../../../src/raft/state.js';

export function raftState({ raft }: NodeSlot): RaftState {
  return raft['state'];
}

export function leaderRole({ raft }: NodeSlot): Leader | undefined {
  const role = raft['role'];
  return role.kind === 'leader' ? role : undefined;
}

/** Returns the last index that the replica considers synced to its engine. */
export function durableIndex(slot: NodeSlot): number {
  return slot['durableIndex'];
}

/** Bytes of entries held in memory. */
export function tailBytes(slot: NodeSlot): number {
  return raftState(slot).log['cache'].bytes;
}

export function isLoading(slot: NodeSlot): boolean {
  return slot['applier']['loading'];
}

export function queuedEntries(slot: NodeSlot): number {
  return slot['applier']['committed'].length + slot['applier']['written'].length;
}

/** The replicas of quorum groups that have applied a resolution early, until their state agrees with their log. */
const mayRollBack = new WeakSet<NodeSlot>();

/**
 * Returns the last index that is both committed and applied. In a quorum group, this is the applied index.
 */
export function settledIndex(slot: NodeSlot): number {
  if (slot.descriptor.isAsync) return raftState(slot).log.appliedIndex;
  if (slot.earlyResolution.isAhead) mayRollBack.add(slot);
  if (!mayRollBack.has(slot)) return slot.appliedPosition.index;
  const { applier, earlyResolution } = slot;
  if (!earlyResolution.isAhead && !slot['rollback'].isRunning && !applier.isCatchingUp)
    mayRollBack.delete(slot);
  return Math.max(applier.index, applier.settledIndex);
}

/**
 * Returns true if the replica was created without initial voters. If it is the first replica of its group, a
 * split created the group, and its log starts at the split.
 */
export function mayStartAfterSplit({ descriptor: { voters } }: NodeSlot): boolean {
  return voters.length === 0;
}

/** Returns the replica's own clock reading. */
export function clockMs(slot: NodeSlot): number {
  return slot['now']();
}
