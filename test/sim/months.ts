/**
 * Leak test that simulates months of operation. Each day has a few seconds of varied work, and all processes
 * are paused for the rest of it. Clocks go wrong and are corrected along the way. The amount of live data is
 * constant, so nothing that a process holds may keep growing.
 */
import assert from 'node:assert/strict';
import { type ClockCluster, CORRECTION_MS, HOUR_MS, withClocks } from './clock-cluster.js';
import { FAULT_FREE_SCENARIO } from './crash-script.js';
import { type Footprint, measureDisk, measureMemory } from './footprint.js';
import { setSlotCount } from './split-merge-scenario.js';

const DAY_MS = 24 * HOUR_MS;
/** The days repeat after this many. */
const CYCLE_DAYS = 6;
const { node } = FAULT_FREE_SCENARIO;
/** Small limits, which a few days of work reach. */
const SETTINGS = {
  ...node,
  slot: { ...node.slot, logTailBytes: 2048, poolBytes: 4096 },
  checkpoint: { ...node.checkpoint, checkpointIntervalMs: 200 },
  binlog: { ...node.binlog, binlogBytesMax: 4096 },
};

/** Makes the nodes report their activity, as real ones do. The load is far too low for a split. */
const REPORTS_ACTIVITY = { bytes: 0, ops: 0, busy: 0.5, slots: 100, commandMs: 0.01 };

/** Collections that grow with the number of operations, and why that is acceptable. */
const EXEMPT = [
  // At most DROPPED_TABLES_MAX (pm/model.ts).
  /\.droppedTableIds$/,
  // At most ENDED_MAX finished operations (pm/operations/operation.ts).
  /\.operations$/,
  // At most CLOSED_REPLICAS_MAX (node/replicas/write-outcomes.ts).
  /^WriteOutcomes\.closed$/,
  // At most TERMS_MAX for each replica (slot/apply/term-history.ts).
  /^TermHistory\.ends$/,
  // At most HASH_SLOTS (node/routing/outstanding-requests.ts).
  /^OutstandingRequests\.lastWrites$/,
  // At most BACKLOG_BYTES_MAX (node/pubsub/backlog.ts).
  /^Backlog\.messages$/,
  // A removed replica leaves a small permanent tombstone, so that it is never recreated without its votes.
  /^(BinlogIndex\.replicas|RetiredMembers\.byGroup)/,
];

export interface Growth {
  readonly name: string;
  /** The largest size in each third of the run. */
  readonly sizes: readonly number[];
}

/**
 * Returns all that grew in both the second and the last third of the run, by at least one for each cycle of
 * days.
 */
export async function runMonths(
  days: number,
  eachDay: (cluster: ClockCluster) => void = () => {},
): Promise<Growth[]> {
  const thirds: Footprint[] = [new Map(), new Map(), new Map()];
  await withClocks({ node: SETTINGS, autoSplit: REPORTS_ACTIVITY }, async (cluster) => {
    for (let day = 0; day < days; day++) {
      await work(cluster, day);
      await EVENTS[day % CYCLE_DAYS]!(cluster, day);
      eachDay(cluster);
      await cluster.converge();
      const largest = thirds[Math.floor((3 * day) / days)]!;
      for (const [name, size] of measure(cluster)) largest.set(name, Math.max(size, largest.get(name) ?? 0));
      await night(cluster);
    }
  });
  const cycles = days / 3 / CYCLE_DAYS;
  return [...thirds[2]!.keys()]
    .filter((name) => !EXEMPT.some((exempt) => exempt.test(name)))
    .map((name) => ({ name, sizes: thirds.map((third) => third.get(name) ?? 0) }))
    .filter(({ sizes }) => sizes[1]! - sizes[0]! >= cycles && sizes[2]! - sizes[1]! >= cycles);
}

/** Uses new names every day, and checks that the previous day's keys have expired. */
async function work(cluster: ClockCluster, day: number): Promise<void> {
  const [a, b] = [`{a}${day}`, `{b}${day}`];
  assert.deepEqual(await cluster.execute(`EXISTS {a}${day - 1} {b}${day - 1}`), [0], `day ${day}`);
  const replies = await cluster.execute(
    ...[`SET ${a} v PXAT ${cluster.nowMs + 12 * HOUR_MS}`, `HSET ${b} f v`, `HEXPIRE ${b} 43200 FIELDS 1 f`],
    ...[`WATCH ${a}`, 'MULTI', 'INCR {a}count', 'INCR {b}count', 'EXEC'],
    ...[`BLPOP queue${day} 0.01`, 'XADD events MAXLEN 3 * f v', `PUBLISH channel${day} hello`, 'SCAN 0'],
    ...[`CLIENT SETNAME client${day}`, `EXISTS ${a} ${b}`],
  );
  assert.deepEqual([replies[7], replies.at(-1)], [[day + 1, day + 1], 2], `day ${day}`);
}

const EVENTS: readonly ((cluster: ClockCluster, day: number) => Promise<void>)[] = [
  (cluster) => setSlotCount(cluster.sim, 2),
  async (cluster) => {
    cluster.setClocks(30 * DAY_MS, [cluster.leader]);
    await cluster.advance(CORRECTION_MS);
    assert.deepEqual(await cluster.execute('SET {a}other v', 'DEL {a}other'), ['OK', 1]);
    cluster.setClocks(0);
  },
  async (cluster) => {
    cluster.setClocks(2 * HOUR_MS);
    await cluster.advance(1000);
    await cluster.execute('SET {a}ahead v EX 10', 'SET {b}ahead v EX 10');
    cluster.setClocks(0);
    await cluster.advance(CORRECTION_MS);
  },
  (cluster) => setSlotCount(cluster.sim, 1),
  async ({ sim }) => {
    // The other machines run throughout, so that whatever they leak adds up.
    sim.stopMachine(sim.machines[2]!, 'kill');
    sim.bootIfDown(sim.machines[2]!);
  },
  async (cluster, day) => {
    const { scheduler, placement } = cluster.sim;
    const { manager } = placement.pm!;
    const name = `table${day}`;
    await scheduler.settle(manager.createTable({ name, mode: 'quorum', slots: 1 }), 10_000_000, name);
    await cluster.converge();
    await scheduler.settle(manager.dropTable(name), 10_000_000, name);
  },
];

async function night(cluster: ClockCluster): Promise<void> {
  const { machines, placement } = cluster.sim;
  for (const { proc } of [...machines, placement.pm!]) proc!.pause(DAY_MS * 1000);
  await cluster.advance(DAY_MS + 1000);
  await cluster.converge();
}

function measure({ sim }: ClockCluster): Footprint {
  const [machine] = sim.machines;
  const footprint = measureMemory(sim.placement.pm!.manager, measureMemory(machine!.node!));
  measureDisk(machine!, footprint);
  return footprint;
}
