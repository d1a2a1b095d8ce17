/**
 * CLUSTER SLOT-STATS: reports the key count, CPU time and network traffic of each hash slot that this node
 * leads. As in Redis and Valkey, everything except the key count is measured and reported only while
 * `cluster-slot-stats-enabled` is on.
 */
import { array, bulk, integer, map, type Reply } from '../../resp/reply.js';
import { HASH_SLOTS } from '../../slot/model/hash-slot.js';
import { isKeyword, parseInteger } from '../core/arguments.js';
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
  const isRange = args.length === 5 && isKeyword(args[2]!, 'slotsrange');
  if (!isRange && !(args.length >= 4 && isKeyword(args[2]!, 'orderby')))
    throw new CommandError(wrongSubcommandUse('cluster', args[1]!));
  const [first, last] = isRange ? parseRange(args) : [0, HASH_SLOTS - 1];
  const order = isRange ? undefined : parseOrder(args, node.slotCosts.isOn);
  const led = (await table.ranges()).filter(({ leaderNodeId }) => leaderNodeId === node.nodeId);
  const ledSlots = led.flatMap((range) =>
    integerRange(Math.max(first, range.first), Math.min(last, range.last)),
  );
  const selected = order === undefined ? ledSlots : await sortSlots(session, ledSlots, order);
  const keys = await countKeys(table, selected);
  return array(
    selected.map((slot) => {
      const cost = node.slotCosts.get(table.id, slot);
      const costs = node.slotCosts.isOn ? Object.entries(METRICS) : [];
      const fields = costs.map(([name, field]) => [bulk(name), integer(cost[field])] as const);
      return array([integer(slot), map([[bulk('key-count'), integer(keys.get(slot)!)], ...fields])]);
    }),
  );
}

function parseRange(args: Args): readonly [first: number, last: number] {
  const [first, last] = [slotArgument(args[3]!), slotArgument(args[4]!)];
  if (first <= last) return [first, last];
  throw new CommandError(`ERR Start slot number ${first} is greater than end slot number ${last}`);
}

function slotArgument(bytes: Buffer): number {
  const slot = Number(parseInteger(bytes) ?? Number.NaN);
  if (!(slot >= 0 && slot < HASH_SLOTS)) throw new CommandError('ERR Invalid or out of range slot');
  return slot;
}

function parseOrder(args: Args, areCostsEnabled: boolean): Order {
  const metric = args[3]!.toString('latin1').toLowerCase();
  if (metric !== 'key-count' && !(areCostsEnabled && Object.hasOwn(METRICS, metric)))
    throw new CommandError('ERR Unrecognized sort metric for ORDERBY.');
  let limit: number | undefined;
  let isDescending: boolean | undefined;
  const rejectDuplicate = (previous: unknown): void => {
    if (previous !== undefined)
      throw new CommandError('ERR Multiple filters of the same type are disallowed.');
  };
  for (let at = 4; at < args.length; at++) {
    const arg = args[at]!;
    if (isKeyword(arg, 'limit') && at + 1 < args.length) {
      rejectDuplicate(limit);
      limit = limitArgument(args[++at]!);
    } else if (isKeyword(arg, 'asc') || isKeyword(arg, 'desc')) {
      rejectDuplicate(isDescending);
      isDescending = isKeyword(arg, 'desc');
    } else throw syntaxError();
  }
  return { metric, limit: limit ?? HASH_SLOTS, isDescending: isDescending ?? true };
}

function limitArgument(bytes: Buffer): number {
  const limit = Number(parseInteger(bytes) ?? Number.NaN);
  if (limit >= 1 && limit <= HASH_SLOTS) return limit;
  throw new CommandError(`ERR Limit has to lie in between 1 and ${HASH_SLOTS} (maximum number of slots).`);
}

/**
 * Sorts hash slots by the metric and applies the limit. Ties are ordered by ascending number in both
 * directions.
 */
async function sortSlots(
  { node, table }: Session,
  slots: readonly number[],
  { metric, limit, isDescending }: Order,
): Promise<readonly number[]> {
  const field = METRICS[metric];
  const keys = field === undefined ? await countKeys(table, slots) : undefined;
  const metricValue = (slot: number): number => keys?.get(slot) ?? node.slotCosts.get(table.id, slot)[field!];
  const values = new Map(slots.map((slot) => [slot, metricValue(slot)]));
  const direction = isDescending ? -1 : 1;
  return [...slots].sort((a, b) => direction * (values.get(a)! - values.get(b)!) || a - b).slice(0, limit);
}

/** Counts the keys of each hash slot. Consecutive hash slots are counted in one scan. */
async function countKeys(table: TableView, slots: readonly number[]): Promise<ReadonlyMap<number, number>> {
  const sorted = [...slots].sort((a, b) => a - b);
  const counted = new Map<number, number>();
  for (let from = 0; from < sorted.length;) {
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

function integerRange(first: number, last: number): readonly number[] {
  return Array.from({ length: Math.max(0, last - first + 1) }, (_, at) => first + at);
}
