/**
 * Splits a command over several slots into one part for each slot, and merges the parts' replies, as the command's policy says
 * (Redis' command tips, request_policy and response_policy).
 *
 * Each part is atomic, but the whole is not. If one part of a write is refused while another may have run, the outcome of the whole
 * is "unknown", not "refused".
 */

import type { TableInfo } from '../../cluster/topology.js';
import type { Args, CommandRow, Policy } from '../../commands/core/command-spec.js';
import { isRead, isWrite, type Request } from '../../commands/core/command-table.js';
import { namesBetween } from '../../commands/keys/key-intervals.js';
import { joined } from '../../resp/packer.js';
import { array, error, integer, NULL, OK, type Reply } from '../../resp/reply.js';
import type { Random } from '../../runtime/random.js';
import type { Interval } from '../../slot/model/position.js';
import { isByRange, type Slots, slotOfKey } from '../../slot/model/table-layout.js';
import { invariant } from '../../util/assert.js';
import { pushAll } from '../../util/lists.js';
import { replyTo } from './error-replies.js';
import { findAnyKey, walkKeys } from './keys-scan.js';
import type { RouteOutcome } from './route.js';
import { namesMatching, slotOfCursor, slotsWith } from './scan-routing.js';

export interface SlotPart {
  readonly slot: number;
  readonly argv: Args;
  /** For each of the part's keys, its index among the command's keys. */
  readonly places: readonly number[];
}

export type Plan =
  | { readonly kind: 'one'; readonly slot: number }
  | {
      readonly kind: 'parts';
      readonly parts: readonly SlotPart[];
      readonly policy: Policy;
      readonly keyCount: number;
    }
  | { readonly kind: 'scan'; readonly slot: number }
  /** Read slot by slot until the page is full (range-scan.ts). */
  | { readonly kind: 'range'; readonly interval: Interval }
  | { readonly kind: 'crossSlot' };

/** Where a read or write goes in the table. */
export function planOf(request: Request, table: Slots): Plan {
  const { row, keys } = request;
  if (keys.length === 0) return planWithoutKeys(request, table);
  const first = slotOfKey(table, keys[0]!);
  if (keys.length === 1 && row.reach === undefined) return { kind: 'one', slot: first };
  const slotOfEach = keys.map((key) => slotOfKey(table, key));
  if (slotOfEach.every((slot) => slot === first) && reaches(request, first, table)) {
    return { kind: 'one', slot: first };
  }
  if (row.policy?.request !== 'multi_shard') return { kind: 'crossSlot' };
  return { kind: 'parts', parts: cut(request, slotOfEach), policy: row.policy, keyCount: keys.length };
}

/** Whether the keys that the command reads without declaring them (`row.reach`) lie in this slot too. */
function reaches({ row, argv }: Request, slot: number, table: Slots): boolean {
  if (row.reach === undefined || table.slots === 1) return true;
  // In a table by range, keys with a common prefix may lie in several slots.
  if (isByRange(table)) return false;
  return row.reach(argv)?.every((word) => slotOfKey(table, word) === slot) === true;
}

function planWithoutKeys({ row, argv }: Request, table: Slots): Plan {
  if (row.policy?.request === 'all_shards') {
    const slots = slotsWith(table, row.way === 'names' ? namesMatching(table, argv[1]) : undefined);
    const parts = slots.map((slot) => ({ slot, argv, places: [] }));
    return { kind: 'parts', parts, policy: row.policy, keyCount: 0 };
  }
  if (row.way === 'walk') return { kind: 'scan', slot: slotOfCursor(table, argv) };
  if (row.way === 'range' && isByRange(table))
    return { kind: 'range', interval: namesBetween(argv[1]!, argv[2]!) };
  return { kind: 'one', slot: 0 };
}

function cut({ row, argv }: Request, slotOfEach: readonly number[]): SlotPart[] {
  const { first, step } = row.keys!.range;
  const parts = new Map<number, { argv: Buffer[]; places: number[] }>();
  slotOfEach.forEach((slot, place) => {
    let part = parts.get(slot);
    if (part === undefined) {
      part = { argv: [...argv.slice(0, first)], places: [] };
      parts.set(slot, part);
    }
    const at = first + place * step;
    pushAll(part.argv, argv.slice(at, at + step));
    part.places.push(place);
  });
  return [...parts].map(([slot, part]) => ({ slot, ...part }));
}

/** `part`: the index in the plan's `parts`. */
export type SendPart = (part: number, argv: Args, done: (outcome: RouteOutcome) => void) => void;

/** One plan that runs the command in each of these tables; `tableOf` gives the table of each part. */
export function planOverTables(
  tables: readonly TableInfo[],
  { row }: Request,
  planIn: (table: TableInfo) => Plan | { readonly redirect: Reply },
): { readonly plan: Plan & { kind: 'parts' }; tableOf(part: number): TableInfo } {
  const places = tables.flatMap((table) => {
    const plan = planIn(table);
    return 'parts' in plan ? plan.parts.map((part) => ({ table, part })) : [];
  });
  const parts = places.map(({ part }) => part);
  return {
    plan: { kind: 'parts', parts, policy: row.policy!, keyCount: 0 },
    tableOf: (part) => places[part]!.table,
  };
}

/** Asks each slot for its part, and answers once, when all have. */
export function runParts(
  row: CommandRow,
  plan: Plan & { kind: 'parts' },
  random: Random,
  ask: SendPart,
  answer: (reply: Reply) => void,
  isByRange: (part: number) => boolean,
  /** Restarts the whole read after a part was refused as `moved`. False: it was not restarted, and the refusal is the answer. */
  restart: () => boolean,
): void {
  const finish = (outcome: RouteOutcome, all: readonly RouteOutcome[] = [outcome]): void => {
    const isMoved = isRead(row) && all.some((one) => one.kind === 'refused' && one.why === 'moved');
    if (!isMoved || !restart()) answer(replyTo(outcome));
  };
  gather(
    plan.parts,
    ({ argv }, at, ended) => {
      if (row.way === 'names') walkKeys(argv[1]!, isByRange(at), (page, done) => ask(at, page, done), ended);
      else ask(at, argv, ended);
    },
    (outcomes) => {
      const merged = merge(row, plan, outcomes, random);
      const foundNone = row.way === 'sample' && merged.kind === 'done' && merged.replies[0]?.kind === 'null';
      if (foundNone) findAnyKey({ count: plan.parts.length, isByRange, ask }, random, finish);
      else finish(merged, outcomes);
    },
  );
}

/** Starts all parts, and calls `done` with their outcomes, in the order of `parts`, when the last has ended. */
export function gather(
  parts: readonly SlotPart[],
  start: (part: SlotPart, at: number, ended: (outcome: RouteOutcome) => void) => void,
  done: (outcomes: readonly RouteOutcome[]) => void,
): void {
  const outcomes: RouteOutcome[] = new Array(parts.length);
  let left = parts.length;
  if (left === 0) return done(outcomes);
  parts.forEach((part, at) => {
    start(part, at, (outcome) => {
      invariant(outcomes[at] === undefined, 'a part of a command was answered twice', { at, left });
      outcomes[at] = outcome;
      if (--left === 0) done(outcomes);
    });
  });
}

/** Merges the parts' outcomes, given in the order of `parts`. `random` picks the reply where one part answers for all (RANDOMKEY). */
export function merge(
  row: CommandRow,
  plan: Plan & { kind: 'parts' },
  outcomes: readonly RouteOutcome[],
  random: Random,
): RouteOutcome {
  const failed = outcomes.filter((outcome) => outcome.kind !== 'done');
  if (failed.length === 0) return mergeDone(row, plan, outcomes.map(replyOf), random);
  const undone = outcomes.every((outcome) => outcome.kind === 'refused');
  if (undone || (!isWrite(row) && failed[0]!.kind === 'refused')) return failed[0]!;
  return { kind: 'unknown' };
}

/** A part that answers an error had no effect. If other parts of a write succeeded, an error would be false: the outcome is unknown. */
function mergeDone(
  row: CommandRow,
  plan: Plan & { kind: 'parts' },
  replies: readonly Reply[],
  random: Random,
): RouteOutcome {
  const mistakes = replies.filter((reply) => reply.kind === 'error').length;
  if (isWrite(row) && mistakes > 0 && mistakes < replies.length) return { kind: 'unknown' };
  return { kind: 'done', replies: [mergeReplies(plan, replies, random)] };
}

function replyOf(outcome: RouteOutcome): Reply {
  return outcome.kind === 'done' ? outcome.replies[0]! : error('ERR internal error');
}

function mergeReplies(plan: Plan & { kind: 'parts' }, replies: readonly Reply[], random: Random): Reply {
  const mistake = replies.find((reply) => reply.kind === 'error');
  if (mistake !== undefined) return mistake;
  switch (plan.policy.response) {
    case 'all_succeeded':
      return replies[0] ?? OK;
    case 'agg_sum':
      return integer(
        replies.reduce((sum, reply) => sum + (reply.kind === 'integer' ? Number(reply.value) : 0), 0),
      );
    case 'agg_logical_and':
      return array(inAll(replies));
    case 'special':
      return oneOf(replies, random);
    case 'concat':
      return plan.keyCount === 0 ? joined('array', replies) : array(inPlaces(plan, replies));
  }
}

/** SCRIPT EXISTS: for each script, whether all slots have it. */
function inAll(replies: readonly Reply[]): Reply[] {
  const lists = replies.map((reply) => (reply.kind === 'array' ? reply.items : []));
  const isThere = (item: Reply | undefined): boolean => item?.kind === 'integer' && item.value === 1;
  return (lists[0] ?? []).map((_, at) => integer(lists.every((items) => isThere(items[at])) ? 1 : 0));
}

/** RANDOMKEY: the reply of a random slot among those that have a key. */
function oneOf(replies: readonly Reply[], random: Random): Reply {
  const found = replies.filter((reply) => reply.kind !== 'null');
  return found[random.below(Math.max(1, found.length))] ?? NULL;
}

/** The items of all replies, in the order of the command's keys. */
function inPlaces(plan: Plan & { kind: 'parts' }, replies: readonly Reply[]): Reply[] {
  const lists = replies.map((reply) => (reply.kind === 'array' ? reply.items : []));
  const placed: Reply[] = new Array(plan.keyCount);
  lists.forEach((items, part) => {
    items.forEach((item, i) => {
      placed[plan.parts[part]!.places[i]!] = item;
    });
  });
  return placed;
}
