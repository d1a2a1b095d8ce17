/**
 * A scenario that passes every failpoint. The crash matrix crashes it at each disk operation.
 *
 * It has three nodes, one slot, 1 KiB segments and a 3 KiB binlog. Large collections are deleted, overwritten
 * and expired, so that their pages are garbage collected. FLUSHALL switches to a new state. The binlog rolls
 * and is purged, which rewrites live entries. A node that was down catches up by snapshot.
 */
import { FAULT_FREE_SCENARIO, runCommands, type ScriptedScenario } from '../sim/crash-script.js';
import type { SimCluster } from '../sim/sim-cluster.js';
import { healAndConverge } from '../sim/simulate.js';
import type { Command, Workload } from '../sim/workload.js';

const CHECKPOINT_US = 20_000;
/** Nodes sample their disks and purge every two seconds. */
const PURGE_US = 2_100_000;
/** Sizes that exceed the inline limits for entries and for bytes. */
const MANY = 140;
const LONG = 'x'.repeat(130);

export const STORAGE_SCENARIO: ScriptedScenario = {
  scenario: {
    ...FAULT_FREE_SCENARIO,
    slots: 1,
    node: {
      ...FAULT_FREE_SCENARIO.node,
      slot: { ...FAULT_FREE_SCENARIO.node.slot, logTailBytes: 1 },
      binlog: { segmentBytes: 1024, binlogBytesMax: 3 * 1024, freeBytesMin: 0 },
    },
  },
  run: tell,
  check: (world) => {
    if (!world.counters.has('snapshots installed')) throw new Error('no snapshot was installed');
  },
  isCrashPoint: (kind) => /^(file (append|sync|create|remove|truncate|rename|write)|engine write)/.test(kind),
};

async function tell(world: SimCluster, workload: Workload, from: () => void): Promise<void> {
  await world.start();
  from();
  await writeCommands(world, workload, 1, [
    // Only this key has too many pages for a checkpoint to delete them directly.
    ['RPUSH', 'list', ...numbered(MANY, LONG)],
    ['HSET', 'hash', ...numbered(2 * MANY)],
    ['SADD', 'set', ...numbered(MANY)],
    ['ZADD', 'zset', ...numbered(MANY).flatMap((member, i) => [String(i % 7), member])],
  ]);
  await checkpoint(world);
  await writeCommands(world, workload, 2, [
    ['DEL', 'list'],
    ['SET', 'hash', 'no hash any more'],
    ['PEXPIRE', 'zset', '30'],
    ['RPUSH', 'list', ...numbered(3)],
    ['SREM', 'set', ...numbered(30)],
  ]);
  await writeChecked(world, workload, 1);
  await checkpoint(world);
  await checkpoint(world);
  await runCommands(world, 2, (own, session) => [own.flush(session)], workload);
  await writeCommands(world, workload, 1, [['RPUSH', 'again', ...numbered(40, LONG)]]);
  await checkpoint(world);
  await checkpoint(world);
  await restartViaSnapshot(world, workload);
  await pass(world, PURGE_US);
  await writeChecked(world, workload, 2);
  await checkpoint(world);
  await pass(world, PURGE_US);
  await writeChecked(world, workload, 1);
  await healAndConverge(world);
}

/** Stops one node while the others compact their logs, so that it needs a snapshot when it restarts. */
async function restartViaSnapshot(world: SimCluster, workload: Workload): Promise<void> {
  const laggard = world.machines[2]!;
  if (laggard.proc !== undefined) world.stopMachine(laggard, 'drop');
  await writeCommands(world, workload, 1, [
    ['DEL', 'again'],
    ['RPUSH', 'fresh', ...numbered(40, LONG)],
    ['SET', 'dying', 'soon', 'PX', '40'],
  ]);
  await writeChecked(world, workload, 2);
  await checkpoint(world);
  await writeChecked(world, workload, 1);
  world.bootIfDown(laggard);
  await healAndConverge(world);
}

/** Sends writes whose outcomes the workload checks. */
function writeChecked(world: SimCluster, workload: Workload, machine: number): Promise<void> {
  return runCommands(
    world,
    machine,
    (own, session) => [
      own.set('a', session),
      own.append('log0', session),
      own.increment('count0', session),
      own.setExpiring(session, 25),
    ],
    workload,
  );
}

/** Sends writes that only the state model checks. */
function writeCommands(
  world: SimCluster,
  workload: Workload,
  machine: number,
  commands: readonly (readonly string[])[],
): Promise<void> {
  return runCommands(
    world,
    machine,
    () => commands.map((argv): Command => ({ argv, settle: () => {} })),
    workload,
  );
}

async function checkpoint(world: SimCluster): Promise<void> {
  for (const { node } of world.machines) void node?.checkpointer.runRound();
  await pass(world, CHECKPOINT_US);
}

async function pass(world: SimCluster, us: number): Promise<void> {
  await world.scheduler.runUntil(world.scheduler.nowUs + us);
}

function numbered(count: number, text = 'member'): string[] {
  return Array.from({ length: count }, (_, i) => `${text}${i}`);
}
