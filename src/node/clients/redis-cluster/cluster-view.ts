/**
 * Presents a table (a Redis database) as a Redis Cluster for the CLUSTER commands: which nodes lead and
 * follow each of the 16,384 hash slots, their addresses, and the keys in each hash slot.
 *
 * A plain "slot" is one of the table's shards, with its own Raft group. In a hash-partitioned table, each
 * slot owns a range of hash slots. A range-partitioned table is sharded by key name instead, so its slots are
 * unrelated to hash slots.
 */
import { createHash } from 'node:crypto';
import type { TableInfo } from '../../../cluster/topology.js';
import { type Args, CommandError, type CommandSpec } from '../../../commands/core/command-spec.js';
import { lookupCommand, resolveCommand } from '../../../commands/core/command-table.js';
import { inclusiveBound } from '../../../commands/keys/key-intervals.js';
import type { ClusterRangeView, TableView } from '../../../commands/server/session.js';
import type { Reply } from '../../../resp/reply.js';
import { HASH_SLOTS, hash14, hashRangeOfSlot } from '../../../slot/model/hash-slot.js';
import { isWithin } from '../../../slot/model/position.js';
import {
  hashRangeOf,
  isByRange,
  slotOf,
  slotOfKey,
  type TableSlots,
} from '../../../slot/model/table-layout.js';
import type { LeaderCache } from '../../routing/leader-cache.js';
import { slotsInRange } from '../../routing/scan-routing.js';
import type { TopologyView } from '../../topology/topology-view.js';

interface ClusterViewDeps {
  readonly nodeId: number;
  readonly leaders: LeaderCache;
  topology(): TopologyView;
  members(groupId: number): readonly number[];
  isReachable(nodeId: number): boolean;
}

type RunOnSlot = (slot: number, row: CommandSpec, argv: Args) => Promise<Reply>;

/**
 * How long to wait for unknown leaders. This must be shorter than clients wait for CLUSTER SLOTS (one second
 * in ioredis).
 */
const LEADER_LOOKUP_TIMEOUT_MS = 500;
/**
 * SCAN visits keys in the order of their position, which is `hashSlot * 2^32` plus a 32-bit hash of the key.
 * A cursor is a position plus one, so a scan can start at any hash slot.
 */
const POSITIONS_PER_HASH = 4294967296;
/** Placeholder layout for a missing table. `run` returns the error in that case. */
const NO_TABLE: TableSlots = { slots: 1, groups: [] };

/** Returns the Redis Cluster node id: 40 hex digits that never change for a node. */
export function clusterNodeName(clusterId: string, nodeId: number): string {
  return createHash('sha1').update(`${clusterId}/${nodeId}`).digest('hex');
}

export function clusterTableView(
  deps: ClusterViewDeps,
  table: TableInfo | undefined,
  run: RunOnSlot,
): TableView {
  const view = deps.topology();
  const { clusterId } = view.topology;
  return {
    id: table?.tableId ?? 0,
    name: table?.name ?? '',
    slots: table?.slots ?? 1,
    nodes: () =>
      view.topology.nodes.map((node) => ({
        nodeId: node.nodeId,
        clusterNodeName: clusterNodeName(clusterId, node.nodeId),
        host: node.host,
        clusterPort: node.clusterPort,
        self: node.nodeId === deps.nodeId,
        reachable: node.nodeId === deps.nodeId || deps.isReachable(node.nodeId),
      })),
    async ranges() {
      if (table === undefined) return [];
      if (isByRange(table)) return evenHashSlotRanges(deps);
      const groupIds = table.groups.map(({ groupId }) => groupId);
      await deps.leaders.waitForLeaders(groupIds, LEADER_LOOKUP_TIMEOUT_MS);
      return hashSlotRanges(deps, table);
    },
    countKeys: async (first, last) => (table === undefined ? [] : countKeys(first, last, table, run)),
    keysIn: (first, last) => scanHashSlots(first, last, table ?? NO_TABLE, run),
    execute: (argv) => runOnKeySlot(argv, table ?? NO_TABLE, run),
  };
}

/** Returns one range of hash slots for each slot of the table, in ascending order. */
function hashSlotRanges(deps: ClusterViewDeps, table: TableInfo): ClusterRangeView[] {
  const ranges: ClusterRangeView[] = [];
  table.groups.forEach((group, slot) => {
    const leader = deps.leaders.get(group.groupId);
    const { first, last } = hashRangeOf(table, slot);
    if (last < first) return;
    const followerNodeIds = deps
      .members(group.groupId)
      .filter((nodeId) => nodeId !== leader?.nodeId && deps.topology().node(nodeId) !== undefined);
    ranges.push({ first, last, leaderNodeId: leader?.nodeId, followerNodeIds, term: leader?.term ?? 0 });
  });
  return ranges.sort((a, b) => a.first - b.first);
}

/**
 * Divides the hash slots evenly among the reachable nodes. Used for range-partitioned tables, in which any
 * node serves any key.
 */
function evenHashSlotRanges(deps: ClusterViewDeps): ClusterRangeView[] {
  const nodes = deps
    .topology()
    .topology.nodes.filter(({ nodeId }) => nodeId === deps.nodeId || deps.isReachable(nodeId));
  return nodes.map(({ nodeId }, at) => {
    const { first, last } = hashRangeOfSlot(at, nodes.length);
    return { first, last, leaderNodeId: nodeId, followerNodeIds: [], term: 0 };
  });
}

async function countKeys(
  first: number,
  last: number,
  table: TableInfo,
  run: RunOnSlot,
): Promise<readonly number[]> {
  const counts = new Array<number>(last - first + 1).fill(0);
  for await (const keys of scanHashSlots(first, last, table, run))
    for (const key of keys) counts[hash14(key) - first]!++;
  return counts;
}

/**
 * Yields the keys of the hash slots `first` to `last` in batches. A range-partitioned table has to be scanned
 * in full.
 */
async function* scanHashSlots(
  first: number,
  last: number,
  table: TableSlots,
  run: RunOnSlot,
): AsyncGenerator<readonly Buffer[]> {
  const isWanted = (key: Buffer): boolean => isWithin(hash14(key), { from: first, to: last + 1 });
  if (isByRange(table)) {
    for (const slot of slotsInRange(table)) yield* scanSlot(inclusiveBound(''), slot, isWanted, run);
    return;
  }
  for (let next = first; next <= last;) {
    const slot = slotOf(table, next);
    const end = Math.min(last, hashRangeOf(table, slot).last);
    yield* scanSlot(Buffer.from(String(next * POSITIONS_PER_HASH + 1)), slot, isWanted, run, end);
    next = end + 1;
  }
}

/** Scans a slot from cursor `start`. In a hash-partitioned table, the scan stops after hash slot `last`. */
async function* scanSlot(
  start: Buffer,
  slot: number,
  isWanted: (key: Buffer) => boolean,
  run: RunOnSlot,
  last = HASH_SLOTS,
): AsyncGenerator<readonly Buffer[]> {
  const row = lookupCommand([SCAN])!;
  for (let cursor = start; ;) {
    const reply = await run(slot, row, [SCAN, cursor, COUNT, SCAN_BATCH_SIZE]);
    if (reply.kind === 'error') throw new CommandError(reply.text);
    const [next, found] = reply.kind === 'array' ? reply.items : [];
    const keys = found?.kind === 'array' ? found.items : [];
    yield keys.flatMap((key) => (key.kind === 'bulk' && isWanted(key.bytes) ? [key.bytes] : []));
    if (next?.kind !== 'bulk' || next.bytes.equals(END_CURSOR)) return;
    cursor = next.bytes;
    if (Math.floor((Number(cursor) - 1) / POSITIONS_PER_HASH) > last) return;
  }
}

const [SCAN, COUNT, SCAN_BATCH_SIZE, END_CURSOR] = ['scan', 'count', '10000', '0'].map((arg) =>
  Buffer.from(arg),
) as [Buffer, Buffer, Buffer, Buffer];

/** Runs a command on the slot of its first key. */
function runOnKeySlot(argv: Args, table: TableSlots, run: RunOnSlot): Promise<Reply> {
  const request = resolveCommand(argv);
  if (request.kind === 'rejected') return Promise.resolve(request.reply);
  return run(slotOfKey(table, request.keys[0]!), request.spec, argv);
}
