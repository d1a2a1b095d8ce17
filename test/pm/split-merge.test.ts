/**
 * Tests manual and automatic splits and merges in PM. The fake nodes follow the topology and report their
 * slots.
 */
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
import { type HarnessNode, type HarnessPm, PmHarness } from './pm-harness.js';

const HASH_SLOTS = 16_384;

/** Three nodes, the first of which leads every slot. Data is spread evenly over the hash slots. */
class Cluster {
  readonly harness = new PmHarness();
  readonly nodes: HarnessNode[] = [];
  pm!: HarnessPm;
  tableBytes = 0;
  names = 0;
  /** The nodes whose replica of the first slot has the range of the whole table. */
  unsplitNodeIds: readonly number[] = [];
  performsMerges = true;

  static async start(limits?: AutoSplitLimits): Promise<Cluster> {
    const cluster = new Cluster();
    cluster.harness.autoSplitLimits = limits;
    cluster.pm = await cluster.harness.pm();
    for (const [at, name] of ['a', 'b', 'c'].entries())
      cluster.nodes.push(
        await cluster.harness.node(cluster.pm, name, 7000 + 10 * at, { featureLevel: FEATURE_LEVEL }),
      );
    await cluster.pass(3);
    return cluster;
  }

  get table(): TableInfo {
    return this.pm.manager.state().tables[0]!;
  }

  /** Records an unsafe recovery of the first slot. */
  async markRecovered(): Promise<void> {
    const [first, ...others] = this.table.groups;
    const members = desiredMembers(first!);
    const recovery = { survivor: members[0]!, givenUp: [] };
    const putTable = {
      ...this.table,
      groups: [{ ...first!, members, nextIncarnation: 1, recovery }, ...others],
    };
    await this.harness.clock.settle(this.pm.manager.catalog.commit(() => ({ putTable })));
  }

  /** Advances time. Every second the nodes complete their pending splits and merges, and report. */
  async pass(seconds: number): Promise<void> {
    for (let second = 0; second < seconds; second++) {
      for (const node of this.nodes) {
        const replicas = this.replicasOf(node.nodeId);
        this.pm.manager.report({ nodeId: node.nodeId, epoch: node.topology.epoch, pid: 1, replicas });
      }
      await this.harness.clock.pass(1000);
    }
  }

  private replicasOf(nodeId: number): readonly ReplicaReport[] {
    return this.pm.manager.state().tables.flatMap((table) => this.replicasIn(table, nodeId));
  }

  private replicasIn(table: TableInfo, nodeId: number): readonly ReplicaReport[] {
    const { cuts = [] } = table;
    const merges = this.performsMerges ? (table.merges ?? []) : [];
    const own = table.groups.map((group, slot) => {
      const isUnsplit = slot === 0 && this.unsplitNodeIds.includes(nodeId);
      const interval = isUnsplit ? { from: 0, to: HASH_SLOTS } : intervalOf(table, slot);
      return { groupId: group.groupId, interval, voters: desiredMembers(group) };
    });
    const rightHalves = cuts.map(({ groupId, sisterId: rightId }) => {
      const { interval, voters } = own.find((item) => item.groupId === groupId)!;
      return { groupId: rightId, interval, voters };
    });
    const withSource = (groupId: number, interval: Interval): Interval => {
      const merge = merges.find((item) => item.groupId === groupId);
      return merge === undefined ? interval : joinIntervals(interval, intervalOfGroup(table, merge.guestId)!);
    };
    return [...own, ...rightHalves].map(({ groupId, interval, voters }) => ({
      ...{ groupId, role: nodeId === 1 ? 'leader' : 'follower', leaderNodeId: 1, term: 2 },
      ...{ lastIndex: 5, commitIndex: 5, appliedIndex: 5, keys: 0 },
      keysOf: formatInterval(withSource(groupId, interval)),
      ownsKeys: !merges.some(({ guestId }) => guestId === groupId),
      ...(isByRange(table)
        ? { bytes: this.bytesIn(interval), cutAt: this.newestName }
        : { bytes: (this.tableBytes * sizeOf(interval)) / HASH_SLOTS }),
      configuration: { voters, learners: [], joint: false },
    }));
  }

  /**
   * Returns the size of an interval of a range-partitioned table, whose keys are added in ascending order.
   */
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

test('a table is split or merged to the requested slot count, and every hash slot stays covered', async () => {
  const cluster = await Cluster.start();
  const operation = await cluster.harness.clock.settle(cluster.pm.manager.operations.setSlots('default', 23));
  assert.equal(operation.copies, 7);
  await cluster.pass(20);
  assert.equal(cluster.table.slots, 23);
  assert.equal(hashSlotsOf(cluster.table), HASH_SLOTS);
  await cluster.harness.clock.settle(cluster.pm.manager.operations.setSlots('default', 3));
  await cluster.pass(30);
  assert.equal(cluster.table.slots, 3);
  assert.equal(hashSlotsOf(cluster.table), HASH_SLOTS);
  assert.deepEqual(
    cluster.pm.manager.state().operations.map(({ state }) => state),
    ['done', 'done'],
  );
});

test('a split at an invalid position and a merge of the last slot are rejected', async () => {
  const cluster = await Cluster.start();
  const { operations } = cluster.pm.manager;
  const settle = <T>(runLoad: Promise<T>): Promise<T> => cluster.harness.clock.settle(runLoad);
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
  await assert.rejects(
    settle(operations.mergeSlot('default', 15)),
    rejected(/has the last key range of table default/),
  );
  await assert.rejects(settle(operations.setSlots('default', 0)), rejected(/expected 1 to 16384/));
});

test('a table is neither split nor merged if all replicas of one of its slots have missed a split', async () => {
  const cluster = await Cluster.start();
  const { operations } = cluster.pm.manager;
  const { clock } = cluster.harness;
  await clock.settle(operations.setSlots('default', 2));
  await cluster.pass(30);
  cluster.unsplitNodeIds = [1, 2, 3];
  await cluster.pass(1);
  const reason = /replicas of slot 0 of table default disagree with the metadata/;
  await assert.rejects(clock.settle(operations.mergeSlot('default', 0)), reason);
  await assert.rejects(clock.settle(operations.splitSlot('default', 0)), reason);
  await assert.rejects(clock.settle(operations.setSlots('default', 1)), reason);
  await cluster.pass(10);
  assert.equal(cluster.table.slots, 2);

  cluster.unsplitNodeIds = [1, 2];
  await cluster.pass(1);
  await clock.settle(operations.splitSlot('default', 1));
});

for (const isRecovered of [true, false])
  test(`a merge whose target has the merged range ${isRecovered ? 'after an unsafe recovery is cancelled' : 'is complete, whatever its source last reported'}`, async () => {
    const cluster = await Cluster.start();
    const { operations } = cluster.pm.manager;
    const { clock } = cluster.harness;
    await clock.settle(operations.setSlots('default', 2));
    await cluster.pass(30);
    cluster.performsMerges = false;
    await clock.settle(operations.mergeSlot('default', 0));
    if (isRecovered) await cluster.markRecovered();
    cluster.unsplitNodeIds = [1, 2, 3];
    await cluster.pass(30);
    assert.deepEqual([cluster.table.slots, cluster.table.merges], [isRecovered ? 2 : 1, undefined]);
    assert.equal(cluster.pm.manager.state().operations.at(-1)!.state, isRecovered ? 'cancelled' : 'done');
  });

for (const cause of ['a running operation', 'the size limit'])
  test(`${cause} splits no slot while all replicas of another have missed a split`, async () => {
    const cluster = await Cluster.start({ bytes: 1000, ops: 0, slots: 32 });
    if (cause === 'the size limit') cluster.tableBytes = 30_000;
    else await cluster.harness.clock.settle(cluster.pm.manager.operations.setSlots('default', 32));
    cluster.unsplitNodeIds = [1, 2, 3];
    await cluster.pass(60);
    assert.ok(cluster.table.slots < 32, `${cluster.table.slots} slots`);

    cluster.unsplitNodeIds = [];
    await cluster.pass(60);
    assert.equal(cluster.table.slots, 32);
  });

test('large slots are split up to the slot limit, and merged again when they shrink', async () => {
  const cluster = await Cluster.start({ bytes: 1000, ops: 0, slots: 40 });
  cluster.tableBytes = 30_000;
  await cluster.pass(60);
  assert.equal(cluster.table.slots, 32, 'every slot is split once and is then below the size limit');
  cluster.tableBytes = 100;
  await cluster.pass(60);
  assert.equal(cluster.table.slots, 32, 'recently changed slots are in their cooldown');
  cluster.tableBytes = 200_000;
  await cluster.pass(900);
  assert.equal(cluster.table.slots, 40);
  cluster.tableBytes = 100;
  await cluster.pass(3000);
  assert.equal(cluster.table.slots, 16, 'the initial slot count of the table');
});

test('manually split slots are not merged automatically', async () => {
  const cluster = await Cluster.start({ bytes: 1000, ops: 0, slots: 40 });
  cluster.tableBytes = 30_000;
  await cluster.pass(60);
  await cluster.harness.clock.settle(cluster.pm.manager.operations.setSlots('default', 34));
  cluster.tableBytes = 100;
  await cluster.pass(3000);
  assert.equal(cluster.table.slots, 34);
});

test('a range-partitioned table starts with one slot, and its last slot is split whenever it is full', async () => {
  const cluster = await Cluster.start({ bytes: 1000, ops: 0, slots: 40 });
  const settle = <T>(runLoad: Promise<T>): Promise<T> => cluster.harness.clock.settle(runLoad);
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
    .sort((item, other) => (item.from < other.from ? -1 : 1));
  for (const [at, { to }] of inOrder.slice(0, -1).entries()) assert.equal(inOrder[at + 1]!.from, to);
  await settle(cluster.pm.manager.operations.splitSlot('events', 0, { key: 'event:0001' }));
  await cluster.pass(5);
  assert.ok(events().starts!.includes('event:0001'));
  cluster.names = 0;
  await cluster.pass(3000);
  assert.ok(events().slots > 1, 'manually split slots are not merged automatically');
  await settle(cluster.pm.manager.operations.setSlots('events', 1));
  await cluster.pass(60);
  assert.equal(events().slots, 1);
});

test('a range-partitioned table cannot start with several slots, because the split keys are unknown', async () => {
  const cluster = await Cluster.start();
  const desired = { name: 'events', mode: 'quorum', by: 'range', slots: 8 } as const;
  await assert.rejects(
    cluster.harness.clock.settle(cluster.pm.manager.createTable(desired)),
    /starts with one slot/,
  );
});

function hashSlotsOf(table: TableInfo): number {
  const sizes = table.groups.map((_, slot) => sizeOf(intervalOf(table, slot)));
  return sizes.reduce((sum, size) => sum + size, 0);
}

/** Builds a node's report for one second with event-loop utilization `busy`. */
function activity(
  busy: number,
  slots: readonly { groupId: number; commands: number; cuts?: readonly PossibleCut[] }[],
): Parameters<HarnessPm['manager']['nodeRegistry']['noteLoads']>[1] {
  const process = { cpuMs: 0, loopBusyMs: 1000 * busy, machineIdleMs: 1000, memoryBytes: 0, clients: 0 };
  const disk = { diskFreeBytes: 0, diskBytes: 0, diskLow: false, waitsFor: '' };
  return { spanMs: 1000, slots, process: { ...process, ...disk } };
}

/**
 * Reports load every second. The first node leads all slots and has utilization `busy` from slot 0. The other
 * nodes have utilization `others`.
 */
async function runLoad(
  cluster: Cluster,
  seconds: number,
  [busy, others]: readonly [number, number],
  splitCandidate: Omit<PossibleCut, 'atKey'> = { at: 512, left: 100, right: 100, across: 0 },
): Promise<void> {
  const [own, ...rest] = cluster.nodes;
  for (let second = 0; second < seconds; second++) {
    const slots = [
      {
        groupId: cluster.table.groups[0]!.groupId,
        commands: 1000,
        cuts: [{ ...splitCandidate, atKey: Buffer.alloc(0) }],
      },
    ];
    cluster.pm.manager.nodeRegistry.noteLoads(own!.nodeId, activity(busy, slots));
    for (const { nodeId } of rest) cluster.pm.manager.nodeRegistry.noteLoads(nodeId, activity(others, []));
    await cluster.pass(1);
  }
}

const BUSY = { bytes: 0, ops: 0, busy: 0.75, slots: 40 };

test('a slot that keeps its leader busy for 30 seconds is split according to its load, if another node has headroom', async () => {
  const cluster = await Cluster.start(BUSY);
  await runLoad(cluster, 15, [0.95, 0.1]);
  await runLoad(cluster, 60, [0.3, 0.1]);
  assert.equal(cluster.table.slots, 16, 'a short burst causes no split');
  await runLoad(cluster, 60, [0.95, 0.9]);
  assert.equal(cluster.table.slots, 16, 'no other node has headroom');
  await runLoad(cluster, 60, [0.95, 0.1]);
  assert.ok(cluster.table.starts?.includes(512), 'the slot is split at the sampled position');
});

test('a slot whose keys are used together is not split, and the reason is reported while it is hot', async () => {
  const cluster = await Cluster.start(BUSY);
  const reason = () =>
    cluster.pm.manager.autoSplitter.splitBlockedReason(cluster.table, cluster.table.groups[0]!.groupId);
  await runLoad(cluster, 60, [0.95, 0.1], { at: 512, left: 60, right: 60, across: 80 });
  assert.equal(cluster.table.slots, 16);
  assert.equal(reason(), 'keysUsedTogether');
  await runLoad(cluster, 40, [0.2, 0.1], { at: 512, left: 60, right: 60, across: 80 });
  assert.equal(reason(), undefined);
});
