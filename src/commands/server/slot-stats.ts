/**
 * CLUSTER SLOT-STATS: what each hash slot that this node leads holds, and has cost it. All but the number of keys is counted only while
 * `cluster-slot-stats-enabled` is on, and left out otherwise, as in Redis and Valkey.
 */
import { array, bulk, integer, map, type Reply } from '../../resp/reply.js';
import { HASH_SLOTS } from '../../slot/model/hash-slot.js';
import { isWord, parseInteger } from '../core/arguments.js';
import { type Args, CommandError } from '../core/command-spec.js';
import { syntaxError, wrongSubcommandUse } from '../core/errors.js';
import type { HashSlotCost } from './node-admin.js';
import type { Session, TableView } from './session.js';

const METRICS: Readonly<Record<string, keyof HashSlotCost>> = {
  'cpu-usec': 'micros',
  'network-bytes-in': 'bytesIn',
  'network-bytes-out': 'bytesOut',
};

interface Order {
  readonly metric: string;
  readonly limit: number;
  readonly isDescending: boolean;
}

export async function slotStats(session: Session, args: Args): Promise<Reply> {
  const { node, table } = session;
  const isRange = args.length === 5 && isWord(args[2]!, 'slotsrange');
  if (!isRange && !(args.length >= 4 && isWord(args[2]!, 'orderby')))
    throw new CommandError(wrongSubcommandUse('cluster', args[1]!));
  const [first, last] = isRange ? rangeOf(args) : [0, HASH_SLOTS - 1];
  const order = isRange ? undefined : orderOf(args, node.slotCosts.isOn);
  const led = (await table.ranges()).filter(({ leaderNodeId }) => leaderNodeId === node.nodeId);
  const own = led.flatMap((range) => numbers(Math.max(first, range.first), Math.min(last, range.last)));
  const shown = order === undefined ? own : await inOrder(session, own, order);
  const keys = await countKeys(table, shown);
  return array(
    shown.map((slot) => {
      const cost = node.slotCosts.of(table.id, slot);
      const costs = node.slotCosts.isOn ? Object.entries(METRICS) : [];
      const fields = costs.map(([name, field]) => [bulk(name), integer(cost[field])] as const);
      return array([integer(slot), map([[bulk('key-count'), integer(keys.get(slot)!)], ...fields])]);
    }),
  );
}

function rangeOf(args: Args): readonly [first: number, last: number] {
  const [first, last] = [slotArgument(args[3]!), slotArgument(args[4]!)];
  if (first <= last) return [first, last];
  throw new CommandError(`ERR Start slot number ${first} is greater than end slot number ${last}`);
}

function slotArgument(bytes: Buffer): number {
  const slot = Number(parseInteger(bytes) ?? Number.NaN);
  if (!(slot >= 0 && slot < HASH_SLOTS)) throw new CommandError('ERR Invalid or out of range slot');
  return slot;
}

function orderOf(args: Args, areCosts: boolean): Order {
  const metric = args[3]!.toString('latin1').toLowerCase();
  if (metric !== 'key-count' && !(areCosts && Object.hasOwn(METRICS, metric)))
    throw new CommandError('ERR Unrecognized sort metric for ORDERBY.');
  let limit: number | undefined;
  let isDescending: boolean | undefined;
  const once = (given: unknown): void => {
    if (given !== undefined) throw new CommandError('ERR Multiple filters of the same type are disallowed.');
  };
  for (let at = 4; at < args.length; at++) {
    const word = args[at]!;
    if (isWord(word, 'limit') && at + 1 < args.length) {
      once(limit);
      limit = limitArgument(args[++at]!);
    } else if (isWord(word, 'asc') || isWord(word, 'desc')) {
      once(isDescending);
      isDescending = isWord(word, 'desc');
    } else throw syntaxError();
  }
  return { metric, limit: limit ?? HASH_SLOTS, isDescending: isDescending ?? true };
}

function limitArgument(bytes: Buffer): number {
  const limit = Number(parseInteger(bytes) ?? Number.NaN);
  if (limit >= 1 && limit <= HASH_SLOTS) return limit;
  throw new CommandError(`ERR Limit has to lie in between 1 and ${HASH_SLOTS} (maximum number of slots).`);
}

/** Slots that are equal stand in the order of their numbers, either way. */
async function inOrder(
  { node, table }: Session,
  slots: readonly number[],
  { metric, limit, isDescending }: Order,
): Promise<readonly number[]> {
  const field = METRICS[metric];
  const keys = field === undefined ? await countKeys(table, slots) : undefined;
  const weightOf = (slot: number): number => keys?.get(slot) ?? node.slotCosts.of(table.id, slot)[field!];
  const values = new Map(slots.map((slot) => [slot, weightOf(slot)]));
  const direction = isDescending ? -1 : 1;
  return [...slots]
    .sort((one, other) => direction * (values.get(one)! - values.get(other)!) || one - other)
    .slice(0, limit);
}

/** Slots in a row are counted in one walk. */
async function countKeys(table: TableView, slots: readonly number[]): Promise<ReadonlyMap<number, number>> {
  const sorted = [...slots].sort((one, other) => one - other);
  const counted = new Map<number, number>();
  for (let from = 0; from < sorted.length; ) {
    let to = from;
    while (sorted[to + 1] === sorted[to]! + 1) to++;
    const counts = await table.countKeys(sorted[from]!, sorted[to]!);
    counts.forEach((count, at) => {
      counted.set(sorted[from]! + at, count);
    });
    from = to + 1;
  }
  return counted;
}

function numbers(first: number, last: number): readonly number[] {
  return Array.from({ length: Math.max(0, last - first + 1) }, (_, at) => first + at);
}
