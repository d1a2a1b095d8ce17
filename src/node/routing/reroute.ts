/**
 * Where a command goes after a slot has refused it because a split or merge had moved some or all of its keys. When it goes there is decided by
 * its session's queue (session-queue.ts).
 */

import type { TableInfo } from '../../cluster/topology.js';
import type { Args } from '../../commands/core/command-spec.js';
import { gate, isWrite, type Request } from '../../commands/core/command-table.js';
import { type Interval, isBefore, isSame, overlapOf } from '../../slot/model/position.js';
import { intervalOf, intervalOfGroup } from '../../slot/model/table-layout.js';
import { invariant } from '../../util/assert.js';
import { walkRange } from './range-scan.js';
import { MOVED, type RoutedCommand, type RouteOutcome, type RouteRequest } from './route.js';
import type { Router } from './router.js';
import { replyWithin, scanReply, scanWithin, slotOfCursor, slotsWith } from './scan-routing.js';
import { gather, merge, type Plan, planOf } from './scatter-gather.js';

/** Pause before a command is rerouted a second time, while the topology here still shows its slot unchanged. */
export const REROUTE_PAUSE_MS = 20;

type Done = (outcome: RouteOutcome) => void;

export interface NewRoute {
  /** For a unit `send` never calls `done` synchronously. */
  readonly isUnit: boolean;
  send(done: Done): void;
}

export interface Replanned {
  readonly command: RoutedCommand;
  /** The command's table as it is now. */
  readonly table: TableInfo;
  /** `unit`: its keys are no longer in one slot. `crossSlot`: it is refused. */
  readonly plan: Plan | 'unit';
}

/** undefined: the command was rerouted before, and the topology here still shows its slot unchanged, so it should pause first. */
export function newRoute(
  router: Router,
  { command, asUnit }: RouteRequest,
  hasPaused: boolean,
): NewRoute | undefined {
  if (asUnit !== undefined) return { isUnit: true, send: (done) => void asUnit().then(done) };
  invariant(command !== undefined, 'a request that cannot follow its keys was rerouted');
  const planned = planAgain(router, command, hasPaused);
  return planned && { isUnit: planned.plan === 'unit', send: (done) => sendAlong(router, planned, done) };
}

export function planAgain(
  { env, node }: Router,
  command: RoutedCommand,
  hasPaused: boolean,
): Replanned | undefined {
  const { groupId } = command.table.groups[command.slot]!;
  const own = intervalOf(command.table, command.slot);
  const table = node.topology().tableById(command.table.tableId);
  const hasChanged = table !== undefined && !isSame(intervalOfGroup(table, groupId), own);
  const isOver = command.untilMs !== undefined && command.untilMs <= env.monotonicMs();
  if (command.untilMs !== undefined && !hasChanged && !hasPaused && !isOver) return undefined;
  if (table === undefined || isOver) return { command, table: command.table, plan: { kind: 'crossSlot' } };
  const request = gate(command.argv) as Request;
  if (request.keys.length === 0) return { command, table, plan: planWithin(table, own, request) };
  const plan = planOf(request, table);
  return { command, table, plan: plan.kind === 'crossSlot' ? 'unit' : plan };
}

/** Sends the command by its new route, as one request or several. */
function sendAlong({ env, settings }: Router, { command, table, plan }: Replanned, done: Done): void {
  const { row, argv, sender } = command;
  if (plan === 'unit') return void sender.runAsUnit(table, gate(argv) as Request).then(done);
  const untilMs = command.untilMs ?? env.monotonicMs() + settings.noLeaderTimeoutMs;
  const ask = (slot: number, args: Args, ended: Done): void =>
    sender.route(table, slot, row, args, ended, untilMs);
  switch (plan.kind) {
    case 'one':
      return ask(plan.slot, argv, done);
    case 'scan': {
      const own = intervalOf(command.table, command.slot);
      const within = scanWithin(table, own, argv);
      const slot = slotOfCursor(table, within);
      return ask(slot, within, (outcome) => done(continued(outcome, slot, table, within, own)));
    }
    case 'range':
      return walkRange(table, plan.interval, argv, { ask, done });
    case 'parts':
      return gather(
        plan.parts,
        (part, _at, ended) => ask(part.slot, part.argv, ended),
        (outcomes) => done(merge(row, plan, outcomes, env.random)),
      );
    case 'crossSlot':
      return done(MOVED);
  }
}

/** Plans a command without keys for `own` alone: the interval of the slot that has refused it. */
function planWithin(table: TableInfo, own: Interval, request: Request): Plan {
  const plan = planOf(request, table);
  if (plan.kind === 'range') return { ...plan, interval: overlapOf(plan.interval, own) };
  if (plan.kind !== 'parts') return plan;
  const slots = slotsWith(table, own);
  // After a merge a slot also has keys outside the interval, which another part of the command covers. A sum would count them twice, and a
  // flush would remove them a second time, with what was written in between.
  const isExact = slots.every((slot) =>
    isSame(overlapOf(intervalOf(table, slot), own), intervalOf(table, slot)),
  );
  const isFlush = isWrite(request.row) && request.row.categories.includes('keyspace');
  if (!isExact && (isFlush || plan.policy.response === 'agg_sum')) return { kind: 'crossSlot' };
  const parts = slots.map((slot) => ({ slot, argv: request.argv, places: [] }));
  return { ...plan, parts };
}

/** Shapes a SCAN reply as if the original slot, with interval `own`, had given it: cursor 0 means the end of that interval. */
function continued(
  outcome: RouteOutcome,
  slot: number,
  table: TableInfo,
  argv: Args,
  own: Interval,
): RouteOutcome {
  if (outcome.kind !== 'done') return outcome;
  const reply = replyWithin(outcome.replies[0]!, own);
  const isLast = !isBefore(intervalOf(table, slot).to, own.to);
  return { ...outcome, replies: [isLast ? reply : scanReply(reply, slot, table, argv)] };
}
