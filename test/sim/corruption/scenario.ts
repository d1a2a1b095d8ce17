/**
 * A simulated cluster whose disks corrupt data, in rounds that each leave every slot a healthy majority. After a round,
 * the cluster must have replaced every corrupt file and replica by itself, and have all acknowledged writes.
 *
 * The value log, the binlog and recovery are real. LevelDB's files are covered by `test/cluster/local-repair.test.ts`.
 */

import assert from 'node:assert/strict';
import { type Random, seededRandom } from '../../../src/runtime/random.js';
import { stateRange } from '../../../src/slot/model/key-encoding.js';
import { ROW_LAYOUT } from '../../../src/slot/state/row-layout.js';
import { readAllRows } from '../../../src/storage/engine/rows.js';
import { valueFilePath } from '../../../src/storage/values/block.js';
import { BEYOND_ALL_KEYS, FIRST_DATA_KEY, parsePointer } from '../../../src/storage/values/tree-rows.js';
import { compareReplicas } from '../checks/dumps.js';
import { FAULT_FREE_SCENARIO } from '../crash-script.js';
import type { Scenario } from '../scenario.js';
import type { SimCluster } from '../sim-cluster.js';
import type { SimMachine } from '../sim-machine.js';
import { runSimulation } from '../simulate.js';
import { setSlotCount } from '../split-merge-scenario.js';
import { Registers, settle } from './registers.js';

const REPAIR_MS_MAX = 60_000;
const FAULTS = ['flip', 'truncate', 'remove', 'EIO'] as const;
const FILES = { values: /\.vlog$/, binlog: /\.seg$/, metadata: /^(topology|binlog-bounds)\.json$|\.cat$/ };
type Fault = (typeof FAULTS)[number];

/** The events that a series of seeds must include. */
export const EXPECTED_EVENTS = [
  ...Object.keys(FILES).flatMap((kind) => FAULTS.map((fault) => `${fault} ${kind}`)),
  'a value log file is corrupt',
  'the binlog is corrupt',
  'replica is corrupt; quarantined',
  'replica is corrupt; some of its keys cannot be read',
  'rebuilding corrupt replicas',
  'deleted a corrupt value log file that is no longer in use',
];

export function corruptionScenario(random: Random): Scenario {
  const { node } = FAULT_FREE_SCENARIO;
  return {
    ...FAULT_FREE_SCENARIO,
    slots: 3,
    node: {
      ...node,
      tickMs: 25,
      reportIntervalMs: 300,
      slot: {
        ...node.slot,
        poolBytes: 1024,
        logTailBytes: pick(random, [1024, 1 << 20]),
        raft: { ...node.slot.raft, quiesceAfterMs: 200 },
      },
      // Each value has its own block, so that a bad block can be confined to one slot.
      valueLog: {
        valueBytesMin: 24,
        blockBytes: 1,
        fileBytes: pick(random, [512, 8192]),
        sampleBytes: 128,
        stepBytes: 2048,
      },
      checkpoint: { ...node.checkpoint, checkpointIntervalMs: 400 },
      snapshot: { ...node.snapshot, chunkBytes: 4096 },
      binlog: { ...node.binlog, segmentBytes: 12_000, fullScanBytesMax: pick(random, [0, 1 << 20]) },
    },
  };
}

/** Runs `body` in a started cluster. Resolves with the counters, which include the nodes' log messages. */
export async function withCorruptibleCluster(
  seed: number,
  scenario: Scenario,
  body: (sim: SimCluster) => Promise<void>,
): Promise<ReadonlyMap<string, number>> {
  let count = (_message: string): void => {};
  const logLine = (line: string): void => count(/^\S+ \S+ \S+ (.*?) \{/.exec(line)![1]!);
  const { counters } = await runSimulation(
    { seed, scenario, corruptsDisks: true, expectedFaults: /corrupt/, logLine },
    async (sim) => {
      count = (message) => sim.counted(message);
      await sim.start();
      await body(sim);
      return 0;
    },
  );
  return counters;
}

export async function runCorruptionSeed(seed: number): Promise<ReadonlyMap<string, number>> {
  const random = seededRandom(seed, 0xbad);
  const scenario = { ...corruptionScenario(random), isCarried: seed % 4 === 0 };
  const counters = await withCorruptibleCluster(seed, scenario, async (sim) => {
    const run = new CorruptionRun(sim, random);
    await run.registers.fill();
    await run.waitForRepair();
    if (seed % 3 === 0) await setSlotCount(sim, 4);
    await run.corruptOneSlotPerNode();
    for (const machine of sim.machines) await run.corruptFilesOf(machine);
    await run.loseAcknowledgedTail();
    await compareReplicas(sim);
  });
  for (const message of ['a value log file is corrupt', 'the binlog is corrupt'])
    assert.ok(counters.has(message), `no node logged: ${message}`);
  return counters;
}

export class CorruptionRun {
  readonly registers: Registers;
  /** The data files that have to be replaced. */
  private corrupted: { readonly machine: SimMachine; readonly path: string }[] = [];

  constructor(
    private readonly sim: SimCluster,
    private readonly random: Random,
  ) {
    this.registers = new Registers(sim, random);
  }

  /** Corrupts a live value on all nodes at once. No replica of another slot may be rebuilt. */
  async corruptOneSlotPerNode(): Promise<void> {
    const { sim, random } = this;
    await this.waitForRepair();
    const groupIds = sim.groupIds().slice(-sim.machines.length);
    const bystanders = (): unknown =>
      sim.machines.map(({ node }, at) =>
        sim
          .groupIds()
          .filter((id) => id !== groupIds[at])
          .map((id) => node!.replicas.get(id)?.replicaId),
      );
    const before = bystanders();
    for (const [at, machine] of sim.machines.entries())
      await this.corruptValue(machine, groupIds[at]!, pick(random, ['flip', 'EIO']));
    await this.registers.run(10);
    for (const machine of sim.machines) await this.restart(machine);
    await this.assertRepaired();
    assert.deepEqual(bystanders(), before);
  }

  /** Corrupts any files of one node, while it is running or stopped. */
  async corruptFilesOf(machine: SimMachine): Promise<void> {
    const { sim, random } = this;
    const kinds = Object.entries(FILES);
    // A node that has lost both its topology and its descriptors cannot know what it has lost, and refuses to start.
    const chosen = [pick(random, kinds), kinds[0]!].slice(0, 1 + random.below(2));
    const stopped = pick(random, sim.machines);
    // Another node that falls behind makes this one read its log, or send snapshots.
    sim.stopMachine(stopped, 'kill');
    await this.registers.run(6);
    for (const [kind, pattern] of chosen) {
      const paths = [...machine.files.content].filter(
        ([path, bytes]) => pattern.test(path) && bytes.length > 0,
      );
      if (paths.length === 0) continue;
      const [[path, bytes], fault] = [pick(random, paths), pick(random, FAULTS)];
      this.inject(machine, path, fault, random.below(bytes.length));
      sim.counted(`${fault} ${kind}`);
    }
    stopped.boot();
    await this.registers.run(8);
    await this.idle(random.below(1500));
    await this.restart(machine);
    await this.registers.run(4);
    await this.assertRepaired();
  }

  /** A node loses entries that only one other node has. It must not form a majority with the third. */
  async loseAcknowledgedTail(): Promise<void> {
    const { sim, random } = this;
    const first = random.below(3);
    const [behind, victim, intact] = [0, 1, 2].map((at) => sim.machines[(first + at) % 3]!);
    sim.stopMachine(behind!, 'torn');
    await this.registers.run(4);
    const before = victim!.files.content;
    await this.registers.run(3);
    await this.registers.writeOne();
    for (const machine of [victim!, intact!]) sim.stopMachine(machine, 'kill');
    const path = [...victim!.files.content.keys()]
      .filter((path) => FILES.binlog.test(path))
      .sort()
      .at(-1)!;
    this.inject(victim!, path, 'truncate', before.get(path)?.length ?? 0);
    for (const machine of [behind!, victim!]) machine.boot();
    await this.idle(1000);
    intact!.boot();
    await this.assertRepaired();
  }

  /** Corrupts the block of one of the replica's values, or of the key with the given name. */
  async corruptValue(
    machine: SimMachine,
    groupId: number,
    fault: Fault,
    name: string | ((row: Buffer) => boolean) = '',
  ): Promise<void> {
    const { engine, replicas, checkpointer } = machine.node!;
    await settle(this.sim, checkpointer.compact());
    const range = { ...stateRange(replicas.get(groupId)!.state.stateId), keysOnly: true } as const;
    const own = new Set(
      (await settle(this.sim, readAllRows(engine, range))).map(([key]) => key.toString('hex', 4)),
    );
    const rows = await settle(
      this.sim,
      readAllRows(machine.engine, { from: FIRST_DATA_KEY, to: BEYOND_ALL_KEYS }),
    );
    const matches = typeof name === 'string' ? (row: Buffer) => row.includes(name) : name;
    const pointers = rows.flatMap(
      ([key, value]) =>
        (own.has(key.toString('hex', 4)) &&
          matches(key) &&
          ROW_LAYOUT.isSeparable(key) &&
          parsePointer(value)) ||
        [],
    );
    if (pointers.length === 0) return;
    const { file, offset, blockBytes } = pick(this.random, pointers);
    this.inject(machine, valueFilePath(file), fault, offset + this.random.below(blockBytes));
  }

  async restart(machine: SimMachine): Promise<void> {
    this.sim.stopMachine(machine, 'kill');
    machine.boot();
    await this.sim.wait('the restart', REPAIR_MS_MAX, () => machine.isUp);
  }

  async waitForRepair(): Promise<void> {
    const { sim } = this;
    const isRepaired = (): boolean => {
      this.corrupted = this.corrupted.filter(({ machine, path }) => machine.files.content.has(path));
      return (
        this.corrupted.length === 0 &&
        sim.hasConverged() &&
        sim.machines.every(({ node }) => node!.replicas.lostMembers().length === 0)
      );
    };
    const describe = (): string =>
      `${this.corrupted.map(({ machine, path }) => `node-${machine.number}/${path}`)}\n${sim.describe()}`;
    // The effect of a missing file shows only after the next round of background work.
    await this.idle(1000);
    await sim.wait('the repair', REPAIR_MS_MAX, isRepaired, describe);
  }

  async assertRepaired(): Promise<void> {
    await this.waitForRepair();
    await this.registers.assertAllReadable();
  }

  inject(machine: SimMachine, path: string, fault: Fault, offset: number): void {
    const { files } = machine;
    const before = files.content.get(path)!;
    if (fault === 'remove') files.lose(path);
    else if (fault === 'EIO') files.breakSector(path, offset);
    else if (fault === 'flip')
      files.corrupt(path, (bytes) =>
        bytes.fill(bytes[offset]! ^ (1 << this.random.below(8)), offset, offset + 1),
      );
    // A running process keeps writing at its own offset, which leaves a hole.
    else files.corrupt(path, (bytes) => (machine.isUp ? bytes.fill(0, offset) : bytes.subarray(0, offset)));
    const isChanged = fault === 'EIO' || !files.content.get(path)?.equals(before);
    if (isChanged && !FILES.metadata.test(path)) this.corrupted.push({ machine, path });
  }

  private async idle(ms: number): Promise<void> {
    await this.sim.scheduler.runUntil(this.sim.scheduler.nowUs + ms * 1000);
  }
}

function pick<Item>(random: Random, items: readonly Item[]): Item {
  return items[random.below(items.length)]!;
}
