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
import type { Step } from '../../slot/model/internal-commands.js';
import { keyOf } from '../../slot/model/key-encoding.js';
import { isBefore, type Position } from '../../slot/model/position.js';
import { memberOf, nodeOf } from '../../slot/model/replica-descriptor.js';
import { stepGroup } from '../../slot/model/request-body.js';
import { Survey } from '../../slot/state/split-key-count.js';
import type { ViewableEngine } from '../../storage/engine/read-view.js';
import type { NodeSlot } from '../node-slot.js';
import type { WhileLeading } from './leadership-guard.js';

export interface SplitParts {
  readonly env: Env;
  readonly engine: ViewableEngine;
  readonly checkpointer: Checkpointer;
}

/** How long to wait for units to release their locks. Then the attempt ends, and another follows (split-merge-scheduler.ts). */
export const LOCKS_MS_MAX = 2000;
/** Limit on each wait for the log to be applied, during which clients' writes are held. */
export const HELD_MS_MAX = 1000;
/** Most keys whose pages one step copies (`bringHome`). */
const HOMED_AT_ONCE = 16;
/** Limit on the wait for a proposed step of a split or merge to be carried out. */
export const WRITE_MS_MAX = 30_000;

export function isSplit({ state }: NodeSlot, { at }: Cut): boolean {
  const { interval } = state.own;
  return interval !== undefined && !isBefore(at, interval.to);
}

/** Whether the slot's own log allows the split. PM's metadata may disagree with it, for example after it was restored from a backup. */
export function canSplit({ state }: NodeSlot, { at }: Cut): boolean {
  const { own, range } = state;
  const isMerging = (own.expectedSource ?? own.mergeTarget) !== undefined;
  return !isMerging && isBefore(range.from, at) && isBefore(at, range.to);
}

export async function split(
  parts: SplitParts,
  slot: NodeSlot,
  cut: Cut,
  leading: WhileLeading,
): Promise<void> {
  const { reshaping, admission, state } = slot;
  const survey = await surveyOf(parts, slot, cut.at);
  if (survey === undefined) return;
  try {
    if (!(await bringHome(parts.env, slot, survey, leading))) return;
    admission.lockQueue.close();
    if (!(await leading.until(() => state.locks.isEmpty, LOCKS_MS_MAX))) return;
    reshaping.hold();
    const isReady = (): boolean => reshaping.isAtRest && state.locks.isEmpty && survey.misplaced.size === 0;
    if (!(await leading.until(isReady, HELD_MS_MAX)) || survey.isOver || !canSplit(slot, cut)) return;
    if (!reshaping.propose(splitOf(slot, cut, survey.keys))) return;
    await leading.until(() => isSplit(slot, cut) && state.own.newSlot === undefined, WRITE_MS_MAX);
  } finally {
    survey.end();
    state.own.survey = undefined;
    admission.lockQueue.reopen();
    reshaping.letGo();
  }
}

/** Surveys the slot's keys. It starts at a checkpoint, when the engine equals the state, and follows every later change. */
async function surveyOf(
  { env, engine, checkpointer }: SplitParts,
  slot: NodeSlot,
  at: Position,
): Promise<Survey | undefined> {
  const survey = new Survey(at);
  const { own } = slot.state;
  const undo = await checkpointer.reserveUndoSpace();
  await checkpointer.exclusive(async () => {
    await checkpointer.writeAlone(slot, slot.reshaping, () => {
      own.survey = survey;
      return [];
    });
    if (own.survey === survey) survey.open(engine, slot.state.stateId, undo);
    else undo.release();
  });
  const isWhole = own.survey === survey && (await survey.run(() => pause(env, 0)));
  return isWhole ? survey : undefined;
}

/** A renamed key's pages may lie on the other side of the cut: copies them to the key's side. False if a copy failed, or this node leads no more. */
async function bringHome(
  env: Env,
  slot: NodeSlot,
  { misplaced }: Survey,
  leading: WhileLeading,
): Promise<boolean> {
  while (misplaced.size > 0 && leading.holds) {
    const keys = [...misplaced].slice(0, HOMED_AT_ONCE).map(keyOf);
    if (!(await write(env, slot, { kind: 'copyPages', keys }))) return false;
  }
  return leading.holds;
}

function write(env: Env, slot: NodeSlot, step: Step): Promise<boolean> {
  const deadlineMs = env.monotonicMs() + WRITE_MS_MAX;
  const group = stepGroup(step);
  const session = `split:${slot.descriptor.groupId}`;
  return new Promise((resolve) => {
    const done = ({ kind }: { readonly kind: string }): void => resolve(kind === 'done');
    slot.execute({ session, kind: 'write', here: false, group, deadlineMs, done }, 0);
  });
}

/** The new slot's first members are on the nodes of those that vote here. */
function splitOf({ state, status }: NodeSlot, { at, sisterId }: Cut, keys: number): Step {
  const { from, to } = state.range;
  const members = status.configuration.voters.map((member) => memberOf(nodeOf(member), 0));
  const newSlot = { groupId: sisterId, interval: { from: at, to }, keys, members };
  return { kind: 'split', interval: { from, to: at }, newSlot };
}
