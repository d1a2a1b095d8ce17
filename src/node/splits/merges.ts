/**
 * Merges two neighbouring slots of a table (cluster/topology.ts, Merge), on the node that leads both. A node that leads only the source hands
 * that leadership to the target's leader.
 *
 * 1. Both slots make new units wait, and the units that hold locks finish.
 * 2. Writes to both wait until all logged entries are applied. Then the target logs which source it expects. From now on the members of both
 *    are frozen: a target replica without a source replica on its node could not merge.
 * 3. The source logs `leave`, naming the target. It never changes after that, and requests for its keys wait.
 * 4. The target logs the merge. Each replica carries it out with the source's replica on its node (split-merge-applier.ts), and the waiting
 *    requests are rerouted.
 *
 * If a step can't be taken in time, the attempt ends; the node that leads later resumes from what the logs say.
 */

import type { InternalCommand } from '../../slot/model/internal-commands.js';
import { areAdjacent, contains, joinIntervals } from '../../slot/model/position.js';
import { nodeIdOf } from '../../slot/model/replica-descriptor.js';
import { listTxnRecords } from '../../slot/txn/txn-records.js';
import type { NodeSlot } from '../node-slot.js';
import { hasCaughtUp } from '../topology/membership-plan.js';
import type { LeadershipGuard } from './leadership-guard.js';
import { APPLY_WAIT_MS_MAX, LOCK_WAIT_MS_MAX, WRITE_HOLD_MS_MAX } from './splits.js';

/** The clock and the limit by which members count as alive. */
export interface LivenessClock {
  monotonicMs(): number;
  /** A member whose newest answered heartbeat is older does not count as alive. */
  readonly aliveMs: number;
}

export function isMerged({ state }: NodeSlot, source: NodeSlot): boolean {
  const [targetRange, sourceRange] = [
    state.ownership.currentInterval,
    source.state.ownership.currentInterval,
  ];
  return targetRange !== undefined && sourceRange !== undefined && contains(targetRange, sourceRange);
}

/**
 * Whether a merge may begin: both groups' voters are on the same nodes, and all members are up and caught up, or clients would wait in vain. A
 * merge that has begun goes on without absent members.
 */
export function canMerge(slot: NodeSlot, source: NodeSlot, clock: LivenessClock): boolean {
  if (!areMergeable(slot, source)) return false;
  if (slot.state.ownership.expectedSource !== undefined) return true;
  return areCompatible(slot, source) && [slot, source].every((replica) => areMembersCaughtUp(replica, clock));
}

/** Whether the two logs allow the merge: the ranges are adjacent, and neither slot takes part in another merge. PM's metadata may disagree. */
function areMergeable(slot: NodeSlot, source: NodeSlot): boolean {
  const [targetRecords, sourceRecords] = [slot.state.ownership, source.state.ownership];
  const [targetId, sourceId] = [slot.descriptor.groupId, source.descriptor.groupId];
  const isTargetFree =
    targetRecords.mergeTarget === undefined && (targetRecords.expectedSource ?? sourceId) === sourceId;
  const isSourceFree =
    sourceRecords.expectedSource === undefined &&
    (sourceRecords.mergeTarget?.groupId ?? targetId) === targetId;
  return isTargetFree && isSourceFree && areAdjacent(slot.state.range, source.state.range);
}

function areMembersCaughtUp(slot: NodeSlot, { aliveMs, monotonicMs }: LivenessClock): boolean {
  const { lastIndex } = slot.status;
  // The members of an idle group send no replies, and would count as down.
  slot.unquiesce();
  return slot.raft.peers.every((peer) => hasCaughtUp(peer, { lastIndex, aliveMs, nowMs: monotonicMs() }));
}

/** A slot whose time is about to be set back would pass the wrong time on to the other slot's keys. */
function areCompatible(slot: NodeSlot, source: NodeSlot): boolean {
  return areColocated(slot, source) && !slot.clock.isAhead && !source.clock.isAhead;
}

function areColocated(slot: NodeSlot, source: NodeSlot): boolean {
  const [nodes, sourceNodes] = [slot, source].map(({ status }) =>
    status.configuration.voters
      .map(nodeIdOf)
      .sort((a, b) => a - b)
      .join(),
  );
  return nodes === sourceNodes;
}

/** One attempt to merge `source` into `slot`, the target. */
export async function runMerge(
  slot: NodeSlot,
  source: NodeSlot,
  leading: LeadershipGuard,
  clock: LivenessClock,
): Promise<void> {
  const both = [slot, source];
  const [targetRecords, sourceRecords] = [slot.state.ownership, source.state.ownership];
  for (const { admission } of both) admission.lockQueue.close();
  try {
    const haveNoTransactions = (): boolean =>
      both.every(({ state }) => state.locks.hasNoLockHolders) && hasNoTxnRecords(source);
    if (!(await leading.waitUntil(haveNoTransactions, LOCK_WAIT_MS_MAX))) return;
    const areFullyApplied = (): boolean =>
      both.every(({ splitMerge }) => splitMerge.isStable) && haveNoTransactions();
    const areFullyReplicated = (): boolean => both.every(({ splitMerge }) => splitMerge.lagEntries === 0);
    const { groupId } = source.descriptor;
    // Clients of both wait from here on.
    for (const { splitMerge } of both) splitMerge.pauseWrites();
    // First apply what an earlier leader has logged: it may have completed the merge.
    if (!(await leading.waitUntil(areFullyApplied, WRITE_HOLD_MS_MAX)) || !areMergeable(slot, source)) return;
    const canStart = (): boolean =>
      areFullyApplied() && areFullyReplicated() && canMerge(slot, source, clock);
    if (targetRecords.expectedSource === undefined) {
      if (!(await leading.waitUntil(canStart, WRITE_HOLD_MS_MAX))) return;
      if (!slot.splitMerge.propose({ kind: 'expectMerge', groupId })) return;
      if (!(await leading.waitUntil(() => targetRecords.expectedSource !== undefined, APPLY_WAIT_MS_MAX)))
        return;
    }
    if (sourceRecords.mergeTarget === undefined) {
      if (!(await leading.waitUntil(areFullyApplied, WRITE_HOLD_MS_MAX))) return;
      // The source's members were changed by a leader that didn't know of the merge. Cancel it until both groups are on the same nodes again.
      if (!areCompatible(slot, source))
        return void slot.splitMerge.propose({ kind: 'expectMerge', groupId: undefined });
      const target = { groupId: slot.descriptor.groupId, isComplete: false };
      if (!source.splitMerge.propose({ kind: 'leave', target })) return;
      if (!(await leading.waitUntil(() => sourceRecords.mergeTarget !== undefined, APPLY_WAIT_MS_MAX)))
        return;
    }
    if (
      !(await leading.waitUntil(areFullyApplied, WRITE_HOLD_MS_MAX)) ||
      !slot.splitMerge.propose(createMergeCommand(slot, source))
    )
      return;
    await leading.waitUntil(
      () => isMerged(slot, source) && targetRecords.mergeSource === undefined,
      APPLY_WAIT_MS_MAX,
    );
  } finally {
    for (const { splitMerge, admission } of both) {
      admission.lockQueue.reopen();
      splitMerge.resumeWrites();
    }
  }
}

/** Whether the slot keeps no committed unit whose effects other slots still lack: a merge would lose that record. */
function hasNoTxnRecords({ state }: NodeSlot): boolean {
  return listTxnRecords(state.internal).length === 0;
}

function createMergeCommand(slot: NodeSlot, source: NodeSlot): InternalCommand {
  // The source's keys must expire neither later nor earlier than they would have there.
  slot.clock.observe(source.clock.lastStampMs);
  const [targetRecords, sourceRecords] = [slot.state.ownership, source.state.ownership];
  const { index } = source.appliedPosition;
  // Generation numbers that the source has used must not be reused.
  const generationOffset = Math.max(
    targetRecords.generationOffset,
    sourceRecords.generationOffset + index - slot.appliedPosition.index,
  );
  const { groupId } = source.descriptor;
  return {
    kind: 'merge',
    interval: joinIntervals(targetRecords.currentInterval!, sourceRecords.currentInterval!),
    groupId,
    generationOffset,
  };
}
