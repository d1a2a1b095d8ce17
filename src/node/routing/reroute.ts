/**
 * Rerouting after a stale route: decides where a command goes after a slot (shard) has rejected it because a
 * split or merge moved some or all of its keys. The client never sees the rejection if the command can be
 * planned again with this node's current topology. The session's queue (`node/routing/session-queue.ts`)
 * decides when the command is sent.
 */

import type { TableInfo } from '../../cluster/topology.js';
import type { Args } from '../../commands/core/command-spec.js';
import { isWrite, type Request, resolveCommand } from '../../commands/core/command-table.js';
import { type Interval, intersectIntervals, isBefore, isSameInterval } from '../../slot/model/position.js';
import { intervalOf, intervalOfGroup } from '../../slot/model/table-layout.js';
import { invariant } from '../../util/assert.js';
import { scanRange } from './range-scan.js';
import { MOVED, type RoutedCommand, type RouteOutcome, type RouteRequest } from './route.js';
import type { Router } from './router.js';
import {
  clampScanCursor,
  clampScanReply,
  findCursorSlot,
  slotsInRange,
  toTableScanReply,
} from './scan-routing.js';
import { gather, mergeOutcomes, type Plan, planRequest } from './scatter-gather.js';

/** Delay before a command is rerouted again, if this node's topology still shows its slot as unchanged. */
export const REROUTE_PAUSE_MS = 20;

type Done = (outcome: RouteOutcome) => void;

export interface NewRoute {
  /**
   * Whether the command runs as a cross-slot transaction. In that case, `send` never calls `done`
   * synchronously.
   */
  readonly isDistTxn: boolean;
  send(done: Done): void;
}

export interface ReplannedCommand {
  readonly command: RoutedCommand;
  /** The current layout of the command's table. */
  readonly table: TableInfo;
  /**
   * The slots that the command now goes to. `distTxn` means that the keys are no longer in one slot, so the
   * command needs a cross-slot transaction. A plan of kind `crossSlot` is used here to mean that the command
   * cannot be rerouted, so it is rejected as `moved`.
   */
  readonly plan: Plan | 'distTxn';
}

/**
 * Returns the new route for a request. Returns undefined if the caller should pause first, because the
 * command was already rerouted and this node's topology still shows its slot as unchanged.
 */
export function findNewRoute(
  router: Router,
  { command, retryAsDistTxn }: RouteRequest,
  hasPaused: boolean,
): NewRoute | undefined {
  if (retryAsDistTxn !== undefined)
    return { isDistTxn: true, send: (done) => void retryAsDistTxn().then(done) };
  invariant(command !== undefined, 'a request that does not support rerouting was rerouted');
  const planned = replan(router, command, hasPaused);
  return (
    planned && { isDistTxn: planned.plan === 'distTxn', send: (done) => sendReplanned(router, planned, done) }
  );
}

/**
 * Plans a rejected command again with the current topology.
 * - Returns undefined, so that the caller pauses, if the command was already rerouted and its slot still
 *   looks unchanged. After that pause (`hasPaused`), it is planned regardless.
 * - Gives up if the table was dropped or the deadline for rerouting has passed.
 * - Limits a command without keys to the key range of its original slot, because separate requests cover the
 *   rest of the table.
 * - Plans any other command like a new one.
 */
export function replan(
  { env, node }: Router,
  command: RoutedCommand,
  hasPaused: boolean,
): ReplannedCommand | undefined {
  const { groupId } = command.table.groups[command.slot]!;
  const originalRange = intervalOf(command.table, command.slot);
  const table = node.topology().tableById(command.table.tableId);
  const hasChanged = table !== undefined && !isSameInterval(intervalOfGroup(table, groupId), originalRange);
  const isExpired = command.rerouteDeadlineMs !== undefined && command.rerouteDeadlineMs <= env.monotonicMs();
  if (command.rerouteDeadlineMs !== undefined && !hasChanged && !hasPaused && !isExpired) return undefined;
  if (table === undefined || isExpired) return { command, table: command.table, plan: { kind: 'crossSlot' } };
  const request = resolveCommand(command.argv) as Request;
  if (request.keys.length === 0) return { command, table, plan: planWithin(table, originalRange, request) };
  const plan = planRequest(request, table);
  return { command, table, plan: plan.kind === 'crossSlot' ? 'distTxn' : plan };
}

/** Sends the command along its new route, as one or more requests. */
function sendReplanned(
  { env, settings }: Router,
  { command, table, plan }: ReplannedCommand,
  done: Done,
): void {
  const { spec, argv, sender } = command;
  if (plan === 'distTxn') return void sender.runAsDistTxn(table, resolveCommand(argv) as Request).then(done);
  const untilMs = command.rerouteDeadlineMs ?? env.monotonicMs() + settings.noLeaderTimeoutMs;
  const send = (slot: number, args: Args, onDone: Done): void =>
    sender.route(table, slot, spec, args, onDone, untilMs);
  switch (plan.kind) {
    case 'one':
      return send(plan.slot, argv, done);
    case 'scan': {
      const originalRange = intervalOf(command.table, command.slot);
      const clampedArgv = clampScanCursor(table, originalRange, argv);
      const slot = findCursorSlot(table, clampedArgv);
      return send(slot, clampedArgv, (outcome) =>
        done(adaptScanOutcome(outcome, slot, table, clampedArgv, originalRange)),
      );
    }
    case 'range':
      return scanRange(table, plan.interval, argv, { send, done });
    case 'parts':
      return gather(
        plan.parts,
        (part, _at, onDone) => send(part.slot, part.argv, onDone),
        (outcomes) => done(mergeOutcomes(spec, plan, outcomes, env.random)),
      );
    case 'crossSlot':
      return done(MOVED);
  }
}

/** Plans a keyless command for `originalRange` only, which is the key range of the slot that rejected it. */
function planWithin(table: TableInfo, originalRange: Interval, request: Request): Plan {
  const plan = planRequest(request, table);
  if (plan.kind === 'range') return { ...plan, interval: intersectIntervals(plan.interval, originalRange) };
  if (plan.kind !== 'parts') return plan;
  const slots = slotsInRange(table, originalRange);
  // After a merge, a slot also has keys outside the range, which another part of the command covers. A sum
  // would count those keys twice, and a flush would delete them a second time, along with anything written in
  // between.
  const isExact = slots.every((slot) =>
    isSameInterval(intersectIntervals(intervalOf(table, slot), originalRange), intervalOf(table, slot)),
  );
  const isFlush = isWrite(request.spec) && request.spec.categories.includes('keyspace');
  if (!isExact && (isFlush || plan.policy.response === 'agg_sum')) return { kind: 'crossSlot' };
  const parts = slots.map((slot) => ({ slot, argv: request.argv, keyIndexes: [] }));
  return { ...plan, parts };
}

/**
 * Adapts a SCAN reply so that it looks as if it came from the original slot: cursor 0 means the end of
 * `originalRange`.
 */
function adaptScanOutcome(
  outcome: RouteOutcome,
  slot: number,
  table: TableInfo,
  argv: Args,
  originalRange: Interval,
): RouteOutcome {
  if (outcome.kind !== 'done') return outcome;
  const reply = clampScanReply(outcome.replies[0]!, originalRange);
  const isLast = !isBefore(intervalOf(table, slot).to, originalRange.to);
  return { ...outcome, replies: [isLast ? reply : toTableScanReply(reply, slot, table, argv)] };
}
