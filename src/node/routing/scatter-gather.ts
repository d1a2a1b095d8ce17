/**
 * Decides which slots a command needs, and runs the commands without keys that go to each slot separately. Their replies
 * are merged according to the command's policy (Redis' `request_policy` and `response_policy` command tips).
 *
 * Such a command is not atomic. If one part of a write is rejected while another may have run, the outcome is `unknown`.
 */

import type { TableInfo } from '../../cluster/topology.js';
import type { Args, CommandSpec, ShardPolicy } from '../../commands/core/command-spec.js';
import { isWrite, type Request, resolveCommand } from '../../commands/core/command-table.js';
import { parseInterval } from '../../commands/keys/key-intervals.js';
import { concatLists } from '../../resp/packer.js';
import { array, error, integer, NULL, OK, type Reply } from '../../resp/reply.js';
import type { Random } from '../../runtime/random.js';
import type { Interval } from '../../slot/model/position.js';
import { isByRange, slotOfKey, type TableSlots } from '../../slot/model/table-layout.js';
import { invariant } from '../../util/assert.js';
import { outcomeToReply } from './error-replies.js';
import { findAnyKey, scanAllKeys } from './keys-scan.js';
import type { RouteOutcome } from './route.js';
import { findCursorSlot, patternRange, slotsInRange } from './scan-routing.js';
import type { StepScheduler } from './step-loop.js';

export interface SlotPart {
  readonly slot: number;
  readonly argv: Args;
}

/**
 * The slots that a command goes to:
 * - `one`: a single slot.
 * - `parts`: several slots in parallel.
 * - `scan`: a SCAN, starting in the slot that its cursor points to.
 * - `range`: a TALUS.RANGE over an interval of key names.
 * - `crossSlot`: several slots at once, in a transaction.
 */
export type Plan =
  | { readonly kind: 'one'; readonly slot: number }
  | {
      readonly kind: 'parts';
      readonly parts: readonly SlotPart[];
      readonly policy: ShardPolicy;
    }
  | { readonly kind: 'scan'; readonly slot: number }
  /** Read the slots one by one until the page is full (`node/routing/range-scan.ts`). */
  | { readonly kind: 'range'; readonly interval: Interval }
  | { readonly kind: 'crossSlot' };

/** Determines which slots of the table a read or write goes to. */
export function planRequest(request: Request, table: TableSlots): Plan {
  const { spec, keys } = request;
  if (keys.length === 0) return planWithoutKeys(request, table);
  const first = slotOfKey(table, keys[0]!);
  if (keys.length === 1 && spec.keyPatterns === undefined) return { kind: 'one', slot: first };
  const isOneSlot =
    keys.every((key) => slotOfKey(table, key) === first) && undeclaredKeysAreInSlot(request, first, table);
  return isOneSlot ? { kind: 'one', slot: first } : { kind: 'crossSlot' };
}

/** Returns whether the keys that the command reads without declaring them also belong to this slot. */
function undeclaredKeysAreInSlot({ spec, argv }: Request, slot: number, table: TableSlots): boolean {
  if (spec.keyPatterns === undefined || table.slots === 1) return true;
  // A range-partitioned table is sharded by key name and ignores hash tags, so the keys that match a pattern
  // may belong to several slots.
  const isInSlot = (pattern: Buffer): boolean => !isByRange(table) && slotOfKey(table, pattern) === slot;
  return spec.keyPatterns(argv)?.every(isInSlot) === true;
}

function planWithoutKeys({ spec, argv }: Request, table: TableSlots): Plan {
  if (spec.delegate !== undefined)
    return planWithoutKeys(resolveCommand(spec.delegate(argv, isByRange(table)).argv) as Request, table);
  if (spec.policy?.request === 'all_shards') {
    const slots = slotsInRange(table, spec.routing === 'listKeys' ? patternRange(table, argv[1]) : undefined);
    const parts = slots.map((slot) => ({ slot, argv }));
    return { kind: 'parts', parts, policy: spec.policy };
  }
  if (spec.routing === 'scan') return { kind: 'scan', slot: findCursorSlot(table, argv) };
  if (spec.routing === 'range' && isByRange(table))
    return { kind: 'range', interval: parseInterval(argv[1]!, argv[2]!) };
  return { kind: 'one', slot: 0 };
}

/** Sends one part of a command. `part` is its index in the plan's `parts`. */
export type SendPart = (part: number, argv: Args, done: (outcome: RouteOutcome) => void) => void;

/**
 * Builds a single plan that runs the command in each of the tables. `tableOf` returns the table of each part.
 */
export function planOverTables(
  tables: readonly TableInfo[],
  { spec }: Request,
  planIn: (table: TableInfo) => Plan | { readonly redirect: Reply },
): { readonly plan: Plan & { kind: 'parts' }; tableOf(part: number): TableInfo } {
  const tableParts = tables.flatMap((table) => {
    const plan = planIn(table);
    return 'parts' in plan ? plan.parts.map((part) => ({ table, part })) : [];
  });
  const parts = tableParts.map(({ part }) => part);
  return {
    plan: { kind: 'parts', parts, policy: spec.policy! },
    tableOf: (part) => tableParts[part]!.table,
  };
}

/** Sends each part to its slot, and replies once after all slots have replied. */
export function scatterGather(
  spec: CommandSpec,
  plan: Plan & { kind: 'parts' },
  { random, scheduler }: { readonly random: Random; readonly scheduler: StepScheduler },
  send: SendPart,
  onReply: (reply: Reply) => void,
  isByRange: (part: number) => boolean,
): void {
  const finish = (outcome: RouteOutcome): void => onReply(outcomeToReply(outcome));
  gather(
    plan.parts,
    ({ argv }, at, onDone) => {
      if (spec.routing === 'listKeys')
        scanAllKeys(argv[1]!, isByRange(at), scheduler, (page, done) => send(at, page, done), onDone);
      else send(at, argv, onDone);
    },
    (outcomes) => {
      const merged = mergeOutcomes(spec, plan, outcomes, random);
      const foundNone =
        spec.routing === 'randomKey' && merged.kind === 'done' && merged.replies[0]?.kind === 'null';
      if (foundNone) findAnyKey({ count: plan.parts.length, scheduler, isByRange, send }, random, finish);
      else finish(merged);
    },
  );
}

/**
 * Starts all parts. When the last one completes, calls `done` with their outcomes in the order of `parts`.
 */
function gather(
  parts: readonly SlotPart[],
  start: (part: SlotPart, at: number, onDone: (outcome: RouteOutcome) => void) => void,
  done: (outcomes: readonly RouteOutcome[]) => void,
): void {
  const outcomes: RouteOutcome[] = new Array(parts.length);
  let remaining = parts.length;
  if (remaining === 0) return done(outcomes);
  parts.forEach((part, at) => {
    start(part, at, (outcome) => {
      invariant(outcomes[at] === undefined, 'a part of a command completed twice', { at, left: remaining });
      outcomes[at] = outcome;
      if (--remaining === 0) done(outcomes);
    });
  });
}

const PARTIAL: RouteOutcome = { kind: 'unknown', reason: 'partial' };

/**
 * Merges the outcomes of the parts, given in the order of `parts`. `random` picks the reply when one part
 * replies for all, as with RANDOMKEY.
 */
export function mergeOutcomes(
  spec: CommandSpec,
  plan: Plan & { kind: 'parts' },
  outcomes: readonly RouteOutcome[],
  random: Random,
): RouteOutcome {
  const failed = outcomes.filter((outcome) => outcome.kind !== 'done');
  if (failed.length === 0) return mergeDone(spec, plan, outcomes.map(firstReply), random);
  // The caller repeats the whole command, which does no harm.
  if (failed.every((outcome) => outcome.kind === 'rejected' && outcome.reason === 'moved')) return failed[0]!;
  const allRejected = outcomes.every((outcome) => outcome.kind === 'rejected');
  if (allRejected || (!isWrite(spec) && failed[0]!.kind === 'rejected')) return failed[0]!;
  return failed.find((outcome) => outcome.kind === 'unknown') ?? PARTIAL;
}

/**
 * Merges the replies when every part has replied. A part that returned an error had no effect. If other parts
 * of a write succeeded, returning the error would be misleading, so the outcome is unknown.
 */
function mergeDone(
  spec: CommandSpec,
  plan: Plan & { kind: 'parts' },
  replies: readonly Reply[],
  random: Random,
): RouteOutcome {
  const errorCount = replies.filter((reply) => reply.kind === 'error').length;
  if (isWrite(spec) && errorCount > 0 && errorCount < replies.length) return PARTIAL;
  return { kind: 'done', replies: [mergeReplies(plan, replies, random)] };
}

function firstReply(outcome: RouteOutcome): Reply {
  return outcome.kind === 'done' ? outcome.replies[0]! : error('ERR internal error');
}

function mergeReplies(plan: Plan & { kind: 'parts' }, replies: readonly Reply[], random: Random): Reply {
  const firstError = replies.find((reply) => reply.kind === 'error');
  if (firstError !== undefined) return firstError;
  switch (plan.policy.response) {
    case 'all_succeeded':
      return replies[0] ?? OK;
    case 'agg_sum':
      return integer(
        replies.reduce((sum, reply) => sum + (reply.kind === 'integer' ? Number(reply.value) : 0), 0),
      );
    case 'agg_logical_and':
      return array(mergeScriptExists(replies));
    case 'special':
      return pickRandomKey(replies, random);
    case 'concat':
      return concatLists('array', replies);
  }
}

/** Merges SCRIPT EXISTS replies: a script exists only if all slots have it. */
function mergeScriptExists(replies: readonly Reply[]): Reply[] {
  const lists = replies.map((reply) => (reply.kind === 'array' ? reply.items : []));
  const exists = (item: Reply | undefined): boolean => item?.kind === 'integer' && item.value === 1;
  return (lists[0] ?? []).map((_, at) => integer(lists.every((items) => exists(items[at])) ? 1 : 0));
}

/** Merges RANDOMKEY replies: picks a random slot among those that returned a key. */
function pickRandomKey(replies: readonly Reply[], random: Random): Reply {
  const found = replies.filter((reply) => reply.kind !== 'null');
  return found[random.below(Math.max(1, found.length))] ?? NULL;
}
