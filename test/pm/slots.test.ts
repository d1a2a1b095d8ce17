/** PM splits and merges slots, when it is asked to and by itself; nodes do as they are told, and say what they have. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { PossibleCut } from '../../src/cluster/activity.js';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { desiredMembers } from '../../src/cluster/group-members.js';
import type { ReplicaReport, TableInfo } from '../../src/cluster/topology.js';
import { PmError } from '../../src/pm/errors.js';
import type { AutoSplitLimits } from '../../src/pm/slots/auto-split.js';
import { formatInterval, type Interval, joinIntervals } from '../../src/slot/model/position.js';
import { intervalOf, intervalOfGroup, isByRange } from '../../src/slot/model/table-layout.js';
import { World, type WorldNode, type WorldPm } from './world.js';

const HASH_SLOTS = 16_384;

/** Three nodes, of which the first leads all. Data is spread evenly over hash slots. */
class Cluster {
  readonly world = new World();
  readonly nodes: WorldNode[] = [];
  pm!: WorldPm;
  tableBytes = 0;
  names = 0;

  static async start(growth?: AutoSplitLimits): Promise<Cluster> {
    const cluster = new Cluster();
    cluster.world.growth = growth;
    cluster.pm = await cluster.world.pm();
    for (const [at, name] of ['a', 'b', 'c'].entries())
      cluster.nodes.push(
        await cluster.world.node(cluster.pm, name, 7000 + 10 * at, { featureLevel: FEATURE_LEVEL }),
      );
    await cluster.pass(3);
    return cluster;
  }

  get table(): TableInfo {
    return this.pm.manager.state().tables[0]!;
  }

  /** Each second the nodes have done what they were told, and report. */
  async pass(seconds: number): Promise<void> {
    for (let second = 0; second < seconds; second++) {
      for (const node of this.nodes) {
        const replicas = this.replicasOf(node.nodeId);
        this.pm.manager.report({ nodeId: node.nodeId, epoch: node.topology.epoch, pid: 1, replicas });
      }
      await this.world.clock.pass(1000);
    }
  }

  private replicasOf(nodeId: number): readonly ReplicaReport[] {
    return this.pm.manager.state().tables.flatMap((table) => this.replicasIn(table, nodeId));
  }

  private replicasIn(table: TableInfo, nodeId: number): readonly ReplicaReport[] {
    const { cuts = [], merges = [] } = table;
    const own = table.groups.map((group, slot) => {
      return { groupId: group.groupId, interval: intervalOf(table, slot), voters: desiredMembers(group) };
    });
    const born = cuts.map(({ groupId, sisterId: rightId }) => {
      const { interval, voters } = own.find((one) => one.groupId === groupId)!;
      return { groupId: rightId, interval, voters };
    });
    const withSource = (groupId: number, interval: Interval): Interval => {
      const merge = merges.find((one) => one.groupId === groupId);
      return merge === undefined ? interval : joinIntervals(interval, intervalOfGroup(table, merge.guestId)!);
    };
    return [...own, ...born].map(({ groupId, interval, voters }) => ({
      ...{ groupId, role: nodeId === 1 ? 'leader' : 'follower', leaderNodeId: 1, term: 2 },
      ...{ lastIndex: 5, commitIndex: 5, appliedIndex: 5, keys: 0 },
      keysOf: formatInterval(withSource(groupId, interval)),
      ...(isByRange(table)
        ? { bytes: this.bytesIn(interval), cutAt: this.newestName }
        : { bytes: (this.tableBytes * sizeOf(interval)) / HASH_SLOTS }),
      configuration: { voters, learners: [], joint: false },
    }));
  }

  /** Of a table by range, to which names are added that only grow. */
  private bytesIn({ from, to }: Interval): number {
    const names = Array.from({ length: this.names }, (_, at) => nameOf(at));
    return names.filter((name) => name >= (from as string) && name < (to as string)).length;
  }

  private get newestName(): string {
    return nameOf(this.names - 1);
  }
}

const nameOf = (at: number): string => `event:${String(at).padStart(6, '0')}`;
const sizeOf = ({ from, to }: Interval): number => (to as number) - (from as number);

test('a table gets as many slots as it is to have, more or fewer, each hash slot in one of them', async () => {
  const cluster = await Cluster.start();
  const operation = await cluster.world.clock.settle(cluster.pm.manager.operations.setSlots('default', 23));
  assert.equal(operation.copies, 7);
  await cluster.pass(20);
  assert.equal(cluster.table.slots, 23);
  assert.equal(hashSlotsOf(cluster.table), HASH_SLOTS);
  await cluster.world.clock.settle(cluster.pm.manager.operations.setSlots('default', 3));
  await cluster.pass(30);
  assert.equal(cluster.table.slots, 3);
  assert.equal(hashSlotsOf(cluster.table), HASH_SLOTS);
  assert.deepEqual(
    cluster.pm.manager.state().operations.map(({ state }) => state),
    ['done', 'done'],
  );
});

test('a slot is not split where it has nothing to be cut, nor merged where nothing follows', async () => {
  const cluster = await Cluster.start();
  const { operations } = cluster.pm.manager;
  const settle = <T>(work: Promise<T>): Promise<T> => cluster.world.clock.settle(work);
  const rejected = (reason: RegExp) => (error: unknown) =>
    error instanceof PmError && reason.test(error.message);
  await assert.rejects(
    settle(operations.splitSlot('default', 0, { hashSlot: 1024 })),
    rejected(/must be strictly inside the slot's range/),
  );
  await assert.rejects(
    settle(operations.splitSlot('default', 0, { key: 'k' })),
    rejected(/must be a hash slot number/),
  );
  await assert.rejects(settle(operations.mergeSlot('default', 15)), rejected(/no slot of default follows/));
  await assert.rejects(settle(operations.setSlots('default', 0)), rejected(/expected 1 to 16384/));
});

test('slots that have grown are split, up to the limit, and merged again when they are small', async () => {
  const cluster = await Cluster.start({ bytes: 1000, ops: 0, slots: 40 });
  cluster.tableBytes = 30_000;
  await cluster.pass(60);
  assert.equal(cluster.table.slots, 32, 'all are split once, and none is beyond the limit any more');
  cluster.tableBytes = 100;
  await cluster.pass(60);
  assert.equal(cluster.table.slots, 32, 'what was changed lately rests');
  cluster.tableBytes = 200_000;
  await cluster.pass(900);
  assert.equal(cluster.table.slots, 40);
  cluster.tableBytes = 100;
  await cluster.pass(3000);
  assert.equal(cluster.table.slots, 16, 'as many as the table was made with');
});

test('what people have split stays split', async () => {
  const cluster = await Cluster.start({ bytes: 1000, ops: 0, slots: 40 });
  cluster.tableBytes = 30_000;
  await cluster.pass(60);
  await cluster.world.clock.settle(cluster.pm.manager.operations.setSlots('default', 34));
  cluster.tableBytes = 100;
  await cluster.pass(3000);
  assert.equal(cluster.table.slots, 34);
});

test('a table by range begins with one slot, and gets another at its end each time that this one is full', async () => {
  const cluster = await Cluster.start({ bytes: 1000, ops: 0, slots: 40 });
  const settle = <T>(work: Promise<T>): Promise<T> => cluster.world.clock.settle(work);
  await settle(cluster.pm.manager.createTable({ name: 'events', mode: 'quorum', by: 'range' }));
  const events = (): TableInfo => cluster.pm.manager.state().tables.find(({ name }) => name === 'events')!;
  assert.equal(events().slots, 1);
  for (let names = 0; names <= 5000; names += 10) {
    cluster.names = names;
    await cluster.pass(1);
  }
  assert.ok(events().slots >= 4, `${events().slots} slots`);
  const inOrder = events()
    .groups.map((_, slot) => intervalOf(events(), slot))
    .sort((one, other) => (one.from < other.from ? -1 : 1));
  for (const [at, { to }] of inOrder.slice(0, -1).entries()) assert.equal(inOrder[at + 1]!.from, to);
  await settle(cluster.pm.manager.operations.splitSlot('events', 0, { key: 'event:0001' }));
  await cluster.pass(5);
  assert.ok(events().starts!.includes('event:0001'));
  cluster.names = 0;
  await cluster.pass(3000);
  assert.ok(events().slots > 1, 'what people have split stays split');
  await settle(cluster.pm.manager.operations.setSlots('events', 1));
  await cluster.pass(60);
  assert.equal(events().slots, 1);
});

test('a table by range can not begin with slots: where to cut it is not known', async () => {
  const cluster = await Cluster.start();
  const desired = { name: 'events', mode: 'quorum', by: 'range', slots: 8 } as const;
  await assert.rejects(
    cluster.world.clock.settle(cluster.pm.manager.createTable(desired)),
    /starts with one slot/,
  );
});

function hashSlotsOf(table: TableInfo): number {
  const sizes = table.groups.map((_, slot) => sizeOf(intervalOf(table, slot)));
  return sizes.reduce((sum, size) => sum + size, 0);
}

/** What a node tells of a second in which its event loop was at work for so much of it. */
function activity(
  busy: number,
  slots: readonly { groupId: number; commands: number; cuts?: readonly PossibleCut[] }[],
): Parameters<WorldPm['manager']['nodeRegistry']['noteLoads']>[1] {
  const process = { cpuMs: 0, loopBusyMs: 1000 * busy, machineIdleMs: 1000, memoryBytes: 0, clients: 0 };
  const disk = { diskFreeBytes: 0, diskBytes: 0, diskLow: false, waitsFor: '' };
  return { spanMs: 1000, slots, process: { ...process, ...disk } };
}

/** Each second the first node, which leads all, is so busy with slot 0, and the others as they are told. */
async function work(
  cluster: Cluster,
  seconds: number,
  [busy, others]: readonly [number, number],
  cut: Omit<PossibleCut, 'atKey'> = { at: 512, left: 100, right: 100, across: 0 },
): Promise<void> {
  const [own, ...rest] = cluster.nodes;
  for (let second = 0; second < seconds; second++) {
    const slots = [
      {
        groupId: cluster.table.groups[0]!.groupId,
        commands: 1000,
        cuts: [{ ...cut, atKey: Buffer.alloc(0) }],
      },
    ];
    cluster.pm.manager.nodeRegistry.noteLoads(own!.nodeId, activity(busy, slots));
    for (const { nodeId } of rest) cluster.pm.manager.nodeRegistry.noteLoads(nodeId, activity(others, []));
    await cluster.pass(1);
  }
}

const BUSY = { bytes: 0, ops: 0, busy: 0.75, slots: 40 };

test('a slot that keeps its leader busy for half a minute is split where its use says, if another node has room', async () => {
  const cluster = await Cluster.start(BUSY);
  await work(cluster, 15, [0.95, 0.1]);
  await work(cluster, 60, [0.3, 0.1]);
  assert.equal(cluster.table.slots, 16, 'a burst moves nothing');
  await work(cluster, 60, [0.95, 0.9]);
  assert.equal(cluster.table.slots, 16, 'nobody could help');
  await work(cluster, 60, [0.95, 0.1]);
  assert.ok(
    cluster.table.starts?.includes(512),
    'and two quiet neighbours become one: the table has as many as before',
  );
});

test('a slot whose keys are used together stays whole, and tells why as long as it is full', async () => {
  const cluster = await Cluster.start(BUSY);
  const reason = () =>
    cluster.pm.manager.autoSplitter.splitBlockedReason(cluster.table, cluster.table.groups[0]!.groupId);
  await work(cluster, 60, [0.95, 0.1], { at: 512, left: 60, right: 60, across: 80 });
  assert.equal(cluster.table.slots, 16);
  assert.equal(reason(), 'keysUsedTogether');
  await work(cluster, 40, [0.2, 0.1], { at: 512, left: 60, right: 60, across: 80 });
  assert.equal(reason(), undefined);
});
