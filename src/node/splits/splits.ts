/**
 * Runs the split of a slot (a shard, replicated by one Raft group) that this node leads, as requested by the
 * topology (`cluster/topology.ts`). The request is a `Cut`: the keys from `at` onward move to a new group
 * with the id `sisterId`. `at` is a position, which is a hash slot number or, in a table ordered by key name,
 * a name.
 *
 * 1. The keys are counted, unless the slot has a census of them (`slot/state/key-census.ts`). The pages of renamed
 *    keys that are on the other side of the split key are copied to their key's side, and the segments of search
 *    indexes are divided.
 * 2. The slot makes new cross-slot transactions wait, and the transactions that hold locks finish.
 * 3. New writes wait, without being logged, until all logged entries are applied. Then the split is logged.
 *    Each replica reassigns the stored data (`node/splits/reassign-rows.ts`), and the waiting requests are
 *    rerouted.
 *
 * If a step times out or the leader fails, everything is released and a later attempt starts over
 * (`node/splits/split-merge-scheduler.ts`).
 */
import type { Cut } from '../../cluster/topology.js';
import type { Env } from '../../runtime/env.js';
import type { InternalCommand } from '../../slot/model/internal-commands.js';
import { fromKeyName, recordRangeStart } from '../../slot/model/key-encoding.js';
import { isBefore } from '../../slot/model/position.js';
import { nodeIdOf, toMemberId } from '../../slot/model/replica-descriptor.js';
import { internalBatch } from '../../slot/model/request-body.js';
import { KeyCensus } from '../../slot/state/key-census.js';
import type { NodeSlot } from '../node-slot.js';
import { divideIndexes } from './index-preparation.js';
import type { LeadershipGuard } from './leadership-guard.js';

/** How long to wait for cross-slot transactions to release their locks before the attempt is aborted. */
export const LOCK_WAIT_MS_MAX = 2000;
/** Timeout for each wait for the log to be applied. Client writes are held during these waits. */
export const WRITE_HOLD_MS_MAX = 1000;
const DIVISION_WAIT_MS_MAX = 600_000;
/** Maximum number of keys whose pages one command copies (see `relocatePages`). */
const RELOCATE_BATCH_KEYS = 16;
/** A slot is often split because it is overloaded. */
const SPLIT_JOB = { kind: 'split', urgentAfterMs: 10_000 } as const;
/**
 * A scan runs without rest unless it counts `unpaced` keys for each new one, and slows writers down unless it counts `min`.
 * Ascending keys are all added ahead of it, so it might otherwise never end.
 */
const SCANNED_PER_NEW_KEY = { unpaced: 4, min: 2 };
/** Writers are slowed down the most once the scan is behind by this many keys, plus this share of the slot. */
const SCAN_LAG_MAX = { keys: 100_000, share: 0.25, debt: 1.8 };
/** Timeout for a proposed split or merge command to be applied. */
export const APPLY_WAIT_MS_MAX = 30_000;

export interface HostedGroups {
  /** Returns whether this node has a replica of the group, or has ever had one. */
  hasHosted(groupId: number): boolean;
}

/**
 * Returns whether the replica has applied the split, so that its key range ends at or before the split key.
 */
export function isSplit({ state }: NodeSlot, { at }: Cut): boolean {
  const { interval } = state.ownership;
  return interval !== undefined && !isBefore(at, interval.to);
}

/**
 * Returns whether the slot's own log allows the split. The placement manager's metadata may disagree with the
 * log, for example after a restore from a backup.
 *
 * A stale topology may even list a split that has since been undone by merges, so that the range allows it again.
 * A second split would discard the right half, because a group is created only once. Merges need a replica of both
 * slots on every member's node, so in that case this node has had a replica of the new group.
 */
export function canSplit({ state }: NodeSlot, { at, sisterId }: Cut, replicas: HostedGroups): boolean {
  if (replicas.hasHosted(sisterId)) return false;
  const { ownership, range } = state;
  const isMerging = (ownership.expectedSource ?? ownership.mergeTarget) !== undefined;
  return !isMerging && isBefore(range.from, at) && isBefore(at, range.to);
}

/**
 * Makes one attempt at the split, following the steps at the top of this file. Client requests resume whether
 * or not it succeeds.
 */
export async function runSplit(
  env: Env,
  slot: NodeSlot,
  plannedSplit: Cut,
  leading: LeadershipGuard,
  replicas: HostedGroups,
): Promise<void> {
  const { splitMerge, admission, state } = slot;
  state.census ??= new KeyCensus(recordRangeStart(state.stateId, 0));
  const { census } = state;
  const isCurrent = (): boolean => leading.isValid && state.census === census;
  census.setSplitKey(plannedSplit.at);
  try {
    if (!census.isComplete) await completeCensus(env, slot, census, isCurrent);
    const areIndexesDivided = (): boolean => divideIndexes(slot, plannedSplit.at);
    // The division outlasts an attempt that times out.
    if (!(await leading.waitUntil(areIndexesDivided, DIVISION_WAIT_MS_MAX))) return;
    if (!census.isComplete || !(await relocatePages(env, slot, census, isCurrent))) return;
    admission.lockQueue.close();
    if (!(await leading.waitUntil(() => state.locks.isEmpty, LOCK_WAIT_MS_MAX))) return;
    splitMerge.pauseWrites();
    const isReady = (): boolean =>
      splitMerge.isStable && state.locks.isEmpty && census.misplaced.size === 0 && areIndexesDivided();
    if (
      !(await leading.waitUntil(isReady, WRITE_HOLD_MS_MAX)) ||
      !isCurrent() ||
      !canSplit(slot, plannedSplit, replicas)
    )
      return;
    if (!splitMerge.propose(createSplitCommand(slot, plannedSplit, census.movingKeys))) return;
    await leading.waitUntil(
      () => isSplit(slot, plannedSplit) && state.ownership.newSlot === undefined,
      APPLY_WAIT_MS_MAX,
    );
  } finally {
    census.setSplitKey(undefined);
    if (state.options.isByRange || state.census?.isOversized) state.census = undefined;
    admission.lockQueue.reopen();
    splitMerge.resumeWrites();
  }
}

async function completeCensus(
  env: Env,
  slot: NodeSlot,
  census: KeyCensus,
  isCurrent: () => boolean,
): Promise<void> {
  const { state } = slot;
  const keysBefore = state.keys;
  let scannedKeys = 0;
  const job = env.jobs.open({
    ...SPLIT_JOB,
    subject: `group ${slot.descriptor.groupId}`,
    debt: () => scanDebt(keysBefore, state.keys - keysBefore, scannedKeys),
  });
  const scan = async (): Promise<void> => {
    for (; isCurrent() && !census.isComplete; await job.yield()) {
      scannedKeys += await census.scanStep(state);
      job.progress(census.keys, state.keys);
    }
  };
  await job.run(scan).catch(slot.unreadable.onReadFailed);
}

export function scanDebt(keysBefore: number, newKeys: number, scannedKeys: number): number {
  if (scannedKeys >= SCANNED_PER_NEW_KEY.unpaced * newKeys) return 0;
  const lagKeys = Math.max(0, SCANNED_PER_NEW_KEY.min * newKeys - scannedKeys);
  return Math.min(SCAN_LAG_MAX.debt, 1 + lagKeys / (SCAN_LAG_MAX.keys + SCAN_LAG_MAX.share * keysBefore));
}

/**
 * Copies the pages of renamed keys, which may be stored on the other side of the split key, to their key's
 * side. Resolves to false if a copy failed or this node is no longer the leader.
 */
async function relocatePages(
  env: Env,
  slot: NodeSlot,
  { misplaced }: KeyCensus,
  isCurrent: () => boolean,
): Promise<boolean> {
  while (misplaced.size > 0 && isCurrent()) {
    const keys = [...misplaced].slice(0, RELOCATE_BATCH_KEYS).map(fromKeyName);
    const isReadable = await slot.unreadable
      .requireReadable(keys)
      .then(() => true, slot.unreadable.onReadFailed);
    if (!isReadable || !(await executeCommand(env, slot, { kind: 'copyPages', keys }))) return false;
  }
  return isCurrent();
}

function executeCommand(env: Env, slot: NodeSlot, command: InternalCommand): Promise<boolean> {
  const deadlineMs = env.monotonicMs() + APPLY_WAIT_MS_MAX;
  const body = internalBatch(command);
  const session = `split:${slot.descriptor.groupId}`;
  return new Promise((resolve) => {
    const done = ({ kind }: { readonly kind: string }): void => resolve(kind === 'done');
    slot.execute({ session, kind: 'write', allowFollowerRead: false, body, deadlineMs, done }, 0);
  });
}

/** Creates the split command. The new slot's initial members are on the same nodes as this slot's voters. */
function createSplitCommand(
  { state, status }: NodeSlot,
  { at, sisterId: rightId }: Cut,
  keys: number,
): InternalCommand {
  const { from, to } = state.range;
  const members = status.configuration.voters.map((member) => toMemberId(nodeIdOf(member), 0));
  const newSlot = { groupId: rightId, interval: { from: at, to }, keys, members };
  return { kind: 'split', interval: { from, to: at }, newSlot };
}
