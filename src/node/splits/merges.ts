/**
 * Runs the merge of two adjacent slots (shards, each replicated by one Raft group) of a table, on the node
 * that leads both (`Merge` in `cluster/topology.ts`). The source slot is merged into the target slot. A node
 * that leads only the source first transfers that leadership to the target's leader.
 *
 * 1. Both slots make new cross-slot transactions wait, and the transactions that hold locks finish.
 * 2. Writes to both slots wait until all logged entries are applied. The target then logs which source it
 *    expects, which sets its `expectedSource`. From then on the target's members do not change, because
 *    a target replica cannot merge without a source replica on its node.
 * 3. If the source's voters are still on the same nodes, it logs a `leave` command that names the target, which
 *    sets its `mergeTarget`. Its data and members never change after that, and requests for its keys wait.
 *    Otherwise the target cancels step 2.
 * 4. The target logs the merge. Its `mergeSource` is set until the replica has taken over the data of the
 *    source replica on its node (`node/splits/split-merge-applier.ts`). The waiting requests are then
 *    rerouted.
 *
 * If a step times out, the attempt is aborted. The three fields above are replicated in each slot's
 * `state.ownership`, so a later leader resumes from them.
 */

import type { InternalCommand } from '../../slot/model/internal-commands.js';
import { areAdjacent, contains, joinIntervals } from '../../slot/model/position.js';
import { nodeIdOf } from '../../slot/model/replica-descriptor.js';
import { COMMITTED_PREFIX, listParts } from '../../slot/txn/part.js';
import { listTxnRecords } from '../../slot/txn/txn-records.js';
import { invariant } from '../../util/assert.js';
import type { NodeSlot } from '../node-slot.js';
import { hasCaughtUp } from '../topology/membership-plan.js';
import { isRebuildingIndexes } from './index-preparation.js';
import type { LeadershipGuard } from './leadership-guard.js';
import { APPLY_WAIT_MS_MAX, LOCK_WAIT_MS_MAX, WRITE_HOLD_MS_MAX } from './splits.js';

/** The clock and the timeout that determine whether a member is live. */
export interface LivenessClock {
  monotonicMs(): number;
  /** A member is not live if the latest heartbeat that it acknowledged is older than this. */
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
 * Returns whether a merge may start. The voters of both groups must be on the same nodes, and all members
 * must be live and caught up, or clients would be blocked for nothing. A merge that has already started
 * continues without members that are down, but waits for a learner of the source to become a voter.
 */
export function canMerge(slot: NodeSlot, source: NodeSlot, clock: LivenessClock): boolean {
  if (!areMergeable(slot, source)) return false;
  if (slot.state.ownership.expectedSource !== undefined)
    return source.status.configuration.learners.length === 0;
  if (isRebuildingIndexes(slot) || isRebuildingIndexes(source)) return false;
  return areCompatible(slot, source) && [slot, source].every((replica) => areMembersCaughtUp(replica, clock));
}

/**
 * Returns whether the two logs allow the merge: the key ranges are adjacent, and neither slot is part of
 * another merge. The placement manager's metadata may disagree with the logs.
 */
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
  // Wake the group. The members of a quiesced group send no replies and would be considered down.
  slot.unquiesce();
  return slot.raft.peers.every((peer) => hasCaughtUp(peer, { lastIndex, aliveMs, nowMs: monotonicMs() }));
}

/**
 * Returns whether the slots are on the same nodes and neither slot's clock, which drives key expiry, is ahead
 * of the cluster time. A slot whose time is about to be set back would apply the wrong time to the other
 * slot's keys.
 */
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

/**
 * Makes one attempt to merge `source` into `slot`, the target, following the steps at the top of this file.
 * Steps that an earlier attempt has logged are skipped. Every wait ends the attempt if it times out or this
 * node loses either leadership, and client requests resume in any case.
 */
export async function runMerge(
  slot: NodeSlot,
  source: NodeSlot,
  leading: LeadershipGuard,
  clock: LivenessClock,
  haveFollowersApplied: (slot: NodeSlot) => boolean,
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
    // Clients of both slots are blocked from here on.
    for (const { splitMerge } of both) splitMerge.pauseWrites();
    // First apply the entries of any previous leader, which may have completed the merge.
    if (!(await leading.waitUntil(areFullyApplied, WRITE_HOLD_MS_MAX)) || !areMergeable(slot, source)) return;
    // A source replica that is stuck at a corrupt value would take the target's replica on its node with it.
    const canStart = (): boolean =>
      areFullyApplied() &&
      areFullyReplicated() &&
      canMerge(slot, source, clock) &&
      haveFollowersApplied(source);
    if (targetRecords.expectedSource === undefined) {
      if (!(await leading.waitUntil(canStart, WRITE_HOLD_MS_MAX))) return;
      if (!slot.splitMerge.propose({ kind: 'expectMerge', groupId })) return;
      if (!(await leading.waitUntil(() => targetRecords.expectedSource !== undefined, APPLY_WAIT_MS_MAX)))
        return;
    }
    if (sourceRecords.mergeTarget === undefined) {
      if (!(await leading.waitUntil(areFullyApplied, WRITE_HOLD_MS_MAX))) return;
      // If the source's members have changed, cancel the merge until both groups are on the same nodes again.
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

/**
 * Returns whether the slot has no record of a committed transaction that other slots have yet to apply. A
 * merge would lose such a record.
 */
function hasNoTxnRecords({ state }: NodeSlot): boolean {
  return listTxnRecords(state.internal).length + listParts(state.internal, COMMITTED_PREFIX).length === 0;
}

function createMergeCommand(slot: NodeSlot, source: NodeSlot): InternalCommand {
  // Every replica of the target would wait in vain for the source's rows, and be quarantined.
  invariant(source.state.ownership.isMergingAway, 'the source of a merge is not waiting to be merged', {
    groupId: source.descriptor.groupId,
  });
  // The source's keys must expire neither earlier nor later than they would have in the source.
  slot.clock.observe(source.clock.lastStampMs);
  const [targetRecords, sourceRecords] = [slot.state.ownership, source.state.ownership];
  const { index } = source.appliedPosition;
  // The pages of a large value are stored under a generation number: the index of the log entry that created
  // the value, plus `generationOffset`. Raise the offset so that the target never reuses a number that the
  // source has used.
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
