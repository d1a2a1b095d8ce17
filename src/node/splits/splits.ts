/**
 * Splits a slot that this node leads, as the topology asks (cluster/topology.ts, Cut).
 *
 * 1. A survey counts the keys that will move, while the slot goes on serving. Large values whose pages lie on the other side of the cut get
 *    their pages copied.
 * 2. The slot makes new units wait, and the units that hold locks finish.
 * 3. Writes wait, not yet logged, until all logged entries are applied; then the split is logged. Each replica hands the rows over
 *    (reassign-rows.ts), and the waiting requests are rerouted.
 *
 * If a step can't be taken in time or the leader dies, everything is released, and a later attempt starts over (split-merge-scheduler.ts).
 */
import type { Cut } from '../../cluster/topology.js';
import { type Env, pause } from '../../runtime/env.js';
import type { Checkpointer } from '../../slot/checkpoint/checkpointer.js';
import type { InternalCommand } from '../../slot/model/internal-commands.js';
import { fromKeyName } from '../../slot/model/key-encoding.js';
import { isBefore, type Position } from '../../slot/model/position.js';
import { nodeIdOf, toMemberId } from '../../slot/model/replica-descriptor.js';
import { internalBatch } from '../../slot/model/request-body.js';
import { SplitKeyCounter } from '../../slot/state/split-key-count.js';
import type { ViewableEngine } from '../../storage/engine/read-view.js';
import type { NodeSlot } from '../node-slot.js';
import type { LeadershipGuard } from './leadership-guard.js';

export interface SplitDeps {
  readonly env: Env;
  readonly engine: ViewableEngine;
  readonly checkpointer: Checkpointer;
}

/** How long to wait for units to release their locks. Then the attempt ends, and another follows (split-merge-scheduler.ts). */
export const LOCK_WAIT_MS_MAX = 2000;
/** Limit on each wait for the log to be applied, during which clients' writes are held. */
export const WRITE_HOLD_MS_MAX = 1000;
/** Most keys whose pages one step copies (`relocatePages`). */
const RELOCATE_BATCH_KEYS = 16;
/** Limit on the wait for a proposed step of a split or merge to be carried out. */
export const APPLY_WAIT_MS_MAX = 30_000;

export function isSplit({ state }: NodeSlot, { at }: Cut): boolean {
  const { interval } = state.ownership;
  return interval !== undefined && !isBefore(at, interval.to);
}

/** Whether the slot's own log allows the split. PM's metadata may disagree with it, for example after it was restored from a backup. */
export function canSplit({ state }: NodeSlot, { at }: Cut): boolean {
  const { ownership, range } = state;
  const isMerging = (ownership.expectedSource ?? ownership.mergeTarget) !== undefined;
  return !isMerging && isBefore(range.from, at) && isBefore(at, range.to);
}

export async function runSplit(
  deps: SplitDeps,
  slot: NodeSlot,
  plannedSplit: Cut,
  leading: LeadershipGuard,
): Promise<void> {
  const { splitMerge, admission, state } = slot;
  const keyCounter = await countMovingKeys(deps, slot, plannedSplit.at);
  if (keyCounter === undefined) return;
  try {
    if (!(await relocatePages(deps.env, slot, keyCounter, leading))) return;
    admission.lockQueue.close();
    if (!(await leading.waitUntil(() => state.locks.isEmpty, LOCK_WAIT_MS_MAX))) return;
    splitMerge.pauseWrites();
    const isReady = (): boolean =>
      splitMerge.isStable && state.locks.isEmpty && keyCounter.misplaced.size === 0;
    if (
      !(await leading.waitUntil(isReady, WRITE_HOLD_MS_MAX)) ||
      keyCounter.isCanceled ||
      !canSplit(slot, plannedSplit)
    )
      return;
    if (!splitMerge.propose(createSplitCommand(slot, plannedSplit, keyCounter.keys))) return;
    await leading.waitUntil(
      () => isSplit(slot, plannedSplit) && state.ownership.newSlot === undefined,
      APPLY_WAIT_MS_MAX,
    );
  } finally {
    keyCounter.cancel();
    state.ownership.splitKeyCounter = undefined;
    admission.lockQueue.reopen();
    splitMerge.resumeWrites();
  }
}

/** Surveys the slot's keys. It starts at a checkpoint, when the engine equals the state, and follows every later change. */
async function countMovingKeys(
  { env, engine, checkpointer }: SplitDeps,
  slot: NodeSlot,
  at: Position,
): Promise<SplitKeyCounter | undefined> {
  const keyCounter = new SplitKeyCounter(at);
  const { ownership } = slot.state;
  const undo = await checkpointer.reserveUndoSpace();
  await checkpointer.exclusive(async () => {
    await checkpointer.checkpointSlotNow(slot, slot.splitMerge, () => {
      ownership.splitKeyCounter = keyCounter;
      return [];
    });
    if (ownership.splitKeyCounter === keyCounter) keyCounter.open(engine, slot.state.stateId, undo);
    else undo.release();
  });
  const isComplete = ownership.splitKeyCounter === keyCounter && (await keyCounter.run(() => pause(env, 0)));
  return isComplete ? keyCounter : undefined;
}

/** A renamed key's pages may lie on the other side of the cut: copies them to the key's side. False if a copy failed, or this node leads no more. */
async function relocatePages(
  env: Env,
  slot: NodeSlot,
  { misplaced }: SplitKeyCounter,
  leading: LeadershipGuard,
): Promise<boolean> {
  while (misplaced.size > 0 && leading.isValid) {
    const keys = [...misplaced].slice(0, RELOCATE_BATCH_KEYS).map(fromKeyName);
    if (!(await executeCommand(env, slot, { kind: 'copyPages', keys }))) return false;
  }
  return leading.isValid;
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

/** The new slot's first members are on the nodes of those that vote here. */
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
