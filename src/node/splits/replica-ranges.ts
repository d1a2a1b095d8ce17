/**
 * Describes the splits and merges in the logs of this node's replicas, for `talus pm recover`. Unapplied
 * entries count too, because a replica without a quorum cannot learn that they are committed, and unsafe
 * recovery applies them later.
 */
import type { ReplicaRange } from '../../cluster/replica-range.js';
import type { Env } from '../../runtime/env.js';
import type { InternalCommand } from '../../slot/model/internal-commands.js';
import { decodeEntry } from '../../slot/model/log-entry.js';
import { incarnationOf } from '../../slot/model/replica-descriptor.js';
import type { Binlog } from '../../storage/binlog/binlog.js';
import type { NodeSlot } from '../node-slot.js';
import { toReportedConfiguration } from '../topology/members.js';

type PendingChange = Pick<ReplicaRange, 'split' | 'merge'>;

const READ_BYTES = 1024 * 1024;

/** Omits the replicas that are still empty, because they do not know their range. */
export async function listReplicaRanges(node: {
  readonly runtime: { readonly env: Pick<Env, 'log'> };
  readonly replicas: {
    readonly all: Iterable<NodeSlot>;
    readonly splitMergeApplier: { readonly pendingSplits: number };
  };
  readonly binlog: Pick<Binlog, 'read'>;
}): Promise<readonly ReplicaRange[]> {
  // The new slots would be missing from the list, and their replicas would be deleted after the recovery.
  if (node.replicas.splitMergeApplier.pendingSplits > 0)
    throw new Error('the node is running, but is still applying splits; try again in a moment');
  const slots = [...node.replicas.all].filter(({ status }) => status.lastIndex > 0);
  const ranges: ReplicaRange[] = [];
  for (const [at, applied] of slots.map(describeAppliedState).entries()) {
    const slot = slots[at]!;
    // A corrupt log must not prevent the recovery of other slots.
    const unapplied = await findUnappliedChange(node.binlog, slot, applied.appliedIndex).catch((reason) => {
      const fields = { groupId: applied.groupId, why: String(reason) };
      node.runtime.env.log.warn('cannot search the log for an unapplied split or merge', fields);
      return {};
    });
    ranges.push({ ...unapplied, ...applied });
  }
  return ranges;
}

function describeAppliedState({ descriptor, status, state }: NodeSlot): ReplicaRange {
  const { tableId, groupId } = descriptor;
  const { currentInterval, expectedSource, mergeTarget } = state.ownership;
  return {
    tableId,
    groupId,
    incarnation: incarnationOf(descriptor.memberId),
    appliedIndex: status.appliedIndex,
    range: currentInterval ?? state.order.tableInterval,
    voters: toReportedConfiguration(status.configuration).voters,
    isMergedAway: mergeTarget?.isComplete === true,
    ...(expectedSource !== undefined && { merge: { groupId, guestId: expectedSource } }),
    ...(mergeTarget !== undefined && { merge: { groupId: mergeTarget.groupId, guestId: groupId } }),
  };
}

async function findUnappliedChange(
  binlog: Pick<Binlog, 'read'>,
  { replicaId, descriptor, status: { lastIndex } }: NodeSlot,
  appliedIndex: number,
): Promise<PendingChange> {
  for (let next = appliedIndex + 1; next <= lastIndex;) {
    const entries = await binlog.read(replicaId, next, READ_BYTES);
    if (entries.length === 0) break;
    const bodies = entries.flatMap(({ kind, data }) => (kind === 'command' ? decodeEntry(data).bodies : []));
    for (const body of bodies) {
      const change = body.kind === 'step' ? changeOf(descriptor.groupId, body.command) : undefined;
      if (change !== undefined) return change;
    }
    next = entries.at(-1)!.index + 1;
  }
  return {};
}

function changeOf(groupId: number, command: InternalCommand): PendingChange | undefined {
  if (command.kind === 'split')
    return { split: { groupId, at: command.interval.to, sisterId: command.newSlot.groupId } };
  if (command.kind === 'leave') return { merge: { groupId: command.target.groupId, guestId: groupId } };
  if (command.kind === 'expectMerge' && command.groupId !== undefined)
    return { merge: { groupId, guestId: command.groupId } };
  return undefined;
}
