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

import type { Step } from '../../slot/model/internal-commands.js';
import { areAdjacent, contains, joined } from '../../slot/model/position.js';
import { nodeOf } from '../../slot/model/replica-descriptor.js';
import { keptUnits } from '../../slot/txn/txn-records.js';
import type { NodeSlot } from '../node-slot.js';
import { hasCaughtUp } from '../topology/membership-plan.js';
import type { WhileLeading } from './leadership-guard.js';
import { HELD_MS_MAX, LOCKS_MS_MAX, WRITE_MS_MAX } from './splits.js';

/** The clock and the limit by which members count as alive. */
export interface AliveClock {
  monotonicMs(): number;
  /** A member whose newest answered heartbeat is older does not count as alive. */
  readonly aliveMs: number;
}

export function isMerged({ state }: NodeSlot, source: NodeSlot): boolean {
  const [all, its] = [state.own.all, source.state.own.all];
  return all !== undefined && its !== undefined && contains(all, its);
}

/**
 * Whether a merge may begin: both groups' voters are on the same nodes, and all members are up and caught up, or clients would wait in vain. A
 * merge that has begun goes on without absent members.
 */
export function canMerge(slot: NodeSlot, source: NodeSlot, clock: AliveClock): boolean {
  if (!areMergeable(slot, source)) return false;
  if (slot.state.own.expectedSource !== undefined) return true;
  return areCompatible(slot, source) && [slot, source].every((one) => haveCaughtUp(one, clock));
}

/** Whether the two logs allow the merge: the ranges are adjacent, and neither slot takes part in another merge. PM's metadata may disagree. */
function areMergeable(slot: NodeSlot, source: NodeSlot): boolean {
  const [own, its] = [slot.state.own, source.state.own];
  const [targetId, sourceId] = [slot.descriptor.groupId, source.descriptor.groupId];
  const isTargetFree = own.mergeTarget === undefined && (own.expectedSource ?? sourceId) === sourceId;
  const isSourceFree =
    its.expectedSource === undefined && (its.mergeTarget?.groupId ?? targetId) === targetId;
  return isTargetFree && isSourceFree && areAdjacent(slot.state.range, source.state.range);
}

function haveCaughtUp(slot: NodeSlot, { aliveMs, monotonicMs }: AliveClock): boolean {
  const { lastIndex } = slot.status;
  // The members of an idle group send no replies, and would count as down.
  slot.wakeGroup();
  return slot.raft.peers.every((peer) => hasCaughtUp(peer, { lastIndex, aliveMs, nowMs: monotonicMs() }));
}

/** A slot whose time is about to be set back would pass the wrong time on to the other slot's keys. */
function areCompatible(slot: NodeSlot, source: NodeSlot): boolean {
  return areTogether(slot, source) && !slot.clock.isAhead && !source.clock.isAhead;
}

function areTogether(slot: NodeSlot, source: NodeSlot): boolean {
  const [nodes, sourceNodes] = [slot, source].map(({ status }) =>
    status.configuration.voters
      .map(nodeOf)
      .sort((one, other) => one - other)
      .join(),
  );
  return nodes === sourceNodes;
}

/** One attempt to merge `source` into `slot`, the target. */
export async function merge(
  slot: NodeSlot,
  source: NodeSlot,
  leading: WhileLeading,
  clock: AliveClock,
): Promise<void> {
  const both = [slot, source];
  const [own, its] = [slot.state.own, source.state.own];
  for (const { admission } of both) admission.lockQueue.close();
  try {
    const isFree = (): boolean => both.every(({ state }) => state.locks.areNone) && hasNoUnits(source);
    if (!(await leading.until(isFree, LOCKS_MS_MAX))) return;
    const isAtRest = (): boolean => both.every(({ reshaping }) => reshaping.isAtRest) && isFree();
    const isEverywhere = (): boolean => both.every(({ reshaping }) => reshaping.lagEntries === 0);
    const { groupId } = source.descriptor;
    // Clients of both wait from here on.
    for (const { reshaping } of both) reshaping.hold();
    // First apply what an earlier leader has logged: it may have completed the merge.
    if (!(await leading.until(isAtRest, HELD_MS_MAX)) || !areMergeable(slot, source)) return;
    const mayBegin = (): boolean => isAtRest() && isEverywhere() && canMerge(slot, source, clock);
    if (own.expectedSource === undefined) {
      if (!(await leading.until(mayBegin, HELD_MS_MAX))) return;
      if (!slot.reshaping.propose({ kind: 'expectMerge', groupId })) return;
      if (!(await leading.until(() => own.expectedSource !== undefined, WRITE_MS_MAX))) return;
    }
    if (its.mergeTarget === undefined) {
      if (!(await leading.until(isAtRest, HELD_MS_MAX))) return;
      // The source's members were changed by a leader that didn't know of the merge. Cancel it until both groups are on the same nodes again.
      if (!areCompatible(slot, source))
        return void slot.reshaping.propose({ kind: 'expectMerge', groupId: undefined });
      const target = { groupId: slot.descriptor.groupId, hasAll: false };
      if (!source.reshaping.propose({ kind: 'leave', target })) return;
      if (!(await leading.until(() => its.mergeTarget !== undefined, WRITE_MS_MAX))) return;
    }
    if (!(await leading.until(isAtRest, HELD_MS_MAX)) || !slot.reshaping.propose(mergeOf(slot, source)))
      return;
    await leading.until(() => isMerged(slot, source) && own.mergeSource === undefined, WRITE_MS_MAX);
  } finally {
    for (const { reshaping, admission } of both) {
      admission.lockQueue.reopen();
      reshaping.letGo();
    }
  }
}

/** Whether the slot keeps no committed unit whose effects other slots still lack: a merge would lose that record. */
function hasNoUnits({ state }: NodeSlot): boolean {
  return keptUnits(state.internal).length === 0;
}

function mergeOf(slot: NodeSlot, source: NodeSlot): Step {
  // The source's keys must expire neither later nor earlier than they would have there.
  slot.clock.observe(source.clock.lastStampMs);
  const [own, its] = [slot.state.own, source.state.own];
  const { index } = source.appliedTo;
  // Generation numbers that the source has used must not be reused.
  const livesBefore = Math.max(own.livesBefore, its.livesBefore + index - slot.appliedTo.index);
  const { groupId } = source.descriptor;
  return { kind: 'merge', interval: joined(own.all!, its.all!), groupId, livesBefore };
}
