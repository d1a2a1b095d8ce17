/** Runs the randomized test of all features (`test/everything/`) in the simulator (`--everything`). */
import { desiredMembers } from '../../src/cluster/group-members.js';
import type { TableInfo } from '../../src/cluster/topology.js';
import { ManualCompaction } from '../../src/node/disk/manual-compaction.js';
import { PmError } from '../../src/pm/errors.js';
import type { Manager } from '../../src/pm/manager.js';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import { INDEX_SETTINGS } from '../../src/search/writer/settings.js';
import type { IndexSettings } from '../../src/slot/model/secondary-index.js';
import { oneIn, type Plan } from '../everything/plan.js';
import { EverythingRun } from '../everything/run.js';
import type { Link, SlotPlacement, TableSpec, Target } from '../everything/target.js';
import { areOperationsDone } from './admin-operations.js';
import { BackupCheck, exceedsRetention } from './backup/model-check.js';
import { compareReplicas } from './checks/dumps.js';
import { pendingWork } from './checks/pending-work.js';
import type { ClientEvents } from './client-connection.js';
import { FAULT_FREE_SCENARIO } from './crash-script.js';
import { BASE_NODE, focusedSettings } from './focused/settings.js';
import { type CoverageMinimums, pick, type Scenario } from './scenario.js';
import type { SimCluster } from './sim-cluster.js';
import { EPOCH_MS } from './sim-env.js';
import { type RunOptions, type RunResult, runSimulation } from './simulate.js';

export const EVERYTHING_MINIMUMS: CoverageMinimums = { replies: 40, faults: 0, dataLossFraction: 0 };

const KIB = 1024;
const MIB = 1024 * KIB;
const RUN_US_MAX = 600_000_000;
const SETTLE_MS_MAX = 30_000;
const IN_FLIGHT_MS_MAX = 10;
const CHANGE_MS_MAX = 2000;
const COMPARISONS_MAX = 3;

export function simulateEverything(
  plan: Plan,
  { logLine }: Pick<RunOptions, 'logLine'> = {},
): Promise<RunResult> {
  const options = { seed: plan.seed, scenario: scenarioFor(plan), ...(logLine && { logLine }) };
  return runSimulation(options, async (sim) => {
    await sim.start();
    const target = new SimTarget(sim, logLine);
    const backups = plan.hasBackups ? new BackupCheck(sim, target, plan) : undefined;
    const run = new EverythingRun(target, plan).run(backups).then(() => target.settle());
    await sim.scheduler.settle(run, RUN_US_MAX, 'the workload');
    if (backups) await sim.scheduler.settle(backups.finish(), RUN_US_MAX, 'the restores');
    await compareAtRest(sim, target);
    await sim.scheduler.settle(target.drain(), RUN_US_MAX, 'jobs and memory');
    sim.counted('commands done', sim.counters.get('operations done'));
    return 0;
  });
}

/** Background work, such as the repair of a search catalog, may append to a log during a comparison. */
async function compareAtRest(sim: SimCluster, target: Target): Promise<void> {
  const logEnds = (): string =>
    sim.machines.flatMap(({ node }) => [...node!.replicas.all].map(({ status }) => status.lastIndex)).join();
  for (let attempt = 1; ; attempt++) {
    const before = logEnds();
    try {
      return void (await compareReplicas(sim));
    } catch (error) {
      if (logEnds() === before || attempt === COMPARISONS_MAX) throw error;
    }
    await sim.scheduler.settle(target.settle(), RUN_US_MAX, 'background work');
  }
}

function scenarioFor(plan: Plan): Scenario {
  const { seed, events, hasTinyPool, hasTinyLimits, hasBackups } = plan;
  const random = seededRandom(seed, 0xa14);
  const limit = (tiny: number, usual: number): number => (hasTinyLimits ? tiny : usual);
  const checkpointBytesMax = limit(8 * KIB, 32 * MIB);
  return focusedSettings({
    cluster: {
      machines: events.includes('move') ? 4 : 3,
      slots: pick(random, [1, 1, 2, 3]),
      network: {
        ...FAULT_FREE_SCENARIO.network,
        reconnectUsMax: 150_000,
        slowEvery: pick(random, [0, 3, 10]),
        slowUsMax: 5000,
      },
    },
    node: {
      tickMs: 100,
      ...(hasBackups && {
        binlog: {
          ...BASE_NODE.binlog,
          segmentBytes: 8 * KIB,
          binlogBytesMax: exceedsRetention(plan) ? 16 * KIB : 1024 * MIB,
        },
      }),
      nodeHeartbeat: { heartbeatMs: 200, peerSilenceMs: 600 },
      checkpoint: {
        ...BASE_NODE.checkpoint,
        checkpointIntervalMs: hasTinyPool ? 500 : 5000,
        checkpointBytesMax,
        slotDirtyBytesMax: checkpointBytesMax,
        dirtyBytesTarget: hasTinyPool ? 2 * KIB : 64 * MIB,
        dirtyBytesMax: limit(256 * KIB, 256 * MIB),
      },
      valueLog: {
        valueBytesMin: 512,
        blockBytes: 4 * KIB,
        fileBytes: 64 * KIB,
        sampleBytes: 8 * KIB,
        stepBytes: 32 * KIB,
      },
      snapshot: { ...BASE_NODE.snapshot, chunkBytes: limit(4 * KIB, 256 * KIB), bytesPerSecond: 64 * MIB },
    },
    slot: {
      poolBytes: hasTinyPool ? KIB : 1024 * MIB,
      inlineReadMicros: pick(random, [0, 100]),
      entryBytesTarget: limit(64, 256 * KIB),
      logTailBytes: limit(512, 512 * MIB),
      indexes: indexSettingsFor(seed),
    },
    raft: {
      heartbeatMs: 100,
      electionTimeoutMs: 400,
      leaseMs: 200,
      leaseMarginMs: 40,
      sendEveryMs: 20,
      reads: pick(random, ['lease', 'lease', 'index'] as const),
      quiesceAfterMs: pick(random, [300, 10_000]),
    },
  });
}

/** In most seeds, a few documents are enough for commits, merges and clustered vectors. */
function indexSettingsFor(seed: number): IndexSettings {
  const random = seededRandom(seed, 0xa15);
  if (oneIn(random, 6)) return INDEX_SETTINGS;
  return {
    blockBytes: pick(random, [256, 512]),
    batchBytes: pick(random, [KIB, 4 * KIB]),
    commitDelayMs: pick(random, [5, 40, 200]),
    clusteredVectorsMin: 8,
  };
}

export class SimTarget implements Target {
  readonly isPunctual = true;
  readonly nodes: number;
  private readonly random: Random;

  constructor(
    private readonly sim: SimCluster,
    private readonly logLine: RunOptions['logLine'],
  ) {
    this.nodes = sim.machines.length;
    this.random = sim.rng(70);
  }

  wallMs(): number {
    return Math.floor(EPOCH_MS + this.sim.scheduler.nowMs);
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.sim.scheduler.after(ms * 1000, 'workload', undefined, resolve));
  }

  async connect(node: number, events: ClientEvents): Promise<Link | undefined> {
    return this.sim.connect(node, events);
  }

  log(line: string): void {
    this.logLine?.(`${this.sim.scheduler.nowMs.toFixed(3)} ${line}`);
  }

  count(what: string): void {
    this.sim.counted(what);
  }

  createTable({ name, slots, isAsync, isByRange }: TableSpec): Promise<unknown> {
    const mode = isAsync ? 'async' : 'quorum';
    return this.manager.createTable({ name, slots, mode, ...(isByRange && { by: 'range' }) });
  }

  dropTable(table: string): Promise<unknown> {
    return this.manager.tableDrops.whenResolved(table, () => this.manager.dropTable(table));
  }

  setLimit(table: string, sizeLimitBytes: number, evictionPolicy: string): Promise<unknown> {
    return this.manager.tableLimits.change(table, { sizeLimitBytes, evictionPolicy });
  }

  async slotsOf(table: string): Promise<readonly SlotPlacement[]> {
    return this.groupsOf(table).map((group) => ({
      leader: this.sim.machines.find(({ node }) => node?.replicas.get(group.groupId)?.isLeader)?.number,
      replicas: desiredMembers(group).map(
        (member) => this.sim.machines.find(({ nodeId }) => nodeId === member.nodeId)!.number,
      ),
    }));
  }

  split(table: string, slot: number, key: string | undefined): Promise<boolean> {
    const point = key === undefined ? undefined : { key };
    return this.change(
      (pm) => pm.operations.splitSlot(table, slot, point),
      () => this.isChanging(table),
    );
  }

  merge(table: string, slot: number): Promise<boolean> {
    return this.change(
      (pm) => pm.operations.mergeSlot(table, slot),
      () => this.isChanging(table),
    );
  }

  move(table: string, slot: number, from: number, to: number): Promise<boolean> {
    const request = (pm: Manager) => pm.operations.move(table, slot, `node-${from}`, `node-${to}`);
    return this.change(request, () => !this.sim.allAsDesired());
  }

  async transfer(table: string, slot: number, to: number): Promise<boolean> {
    const replicas = this.sim.replicasOf(this.groupsOf(table)[slot]?.groupId ?? 0);
    const { nodeId } = this.sim.machines[to - 1]!;
    return replicas.some((replica) => replica.isLeader && replica.transferLeadershipTo(nodeId));
  }

  kill(node: number): void {
    this.inject('crash', node);
    if (this.random.below(4) === 0) return;
    // The latest messages of a process usually die with it, in its own buffers.
    const { network, machines } = this.sim;
    const from = machines[node - 1]!.nodeId;
    for (const { nodeId: to } of machines.filter(({ nodeId }) => nodeId !== from)) {
      network.clog(from, to);
      network.reset(from, to);
      network.reset(to, from);
      void this.sleep(IN_FLIGHT_MS_MAX).then(() => network.heal(from, to));
    }
  }

  restart(node: number): void {
    this.inject('stop', node);
  }

  compact(number: number): void {
    const { node, proc, isBackedUp } = this.sim.machines[number - 1]!;
    if (node === undefined) return;
    const deps = {
      env: proc!,
      node: () => node,
      measureDiskUsage: async () => 0,
      backupsNeedLog: () => isBackedUp,
    };
    const follow = async (): Promise<void> => {
      for await (const { done } of new ManualCompaction(deps).follow()) if (done) this.count('compactions');
    };
    follow().catch((reason) => node.stopping || this.sim.scheduler.fail(reason));
  }

  async settle(): Promise<void> {
    const { sim } = this;
    const pending = (): string[] => sim.machines.flatMap(({ node }) => (node ? pendingWork(node) : []));
    const isHealthy = (): boolean =>
      sim.machines.every(
        ({ node, nodeId }) =>
          node?.stopping === false &&
          sim.machines.every((peer) => peer.nodeId === nodeId || node.isReachable(peer.nodeId)),
      );
    const isSettled = (): boolean =>
      isHealthy() && areOperationsDone(sim.placement) && sim.hasConverged() && pending().length === 0;
    if (!(await this.until(isSettled, SETTLE_MS_MAX, 10)))
      throw new Error(`waited ${SETTLE_MS_MAX} ms for the cluster to settle: ${pending().join(', ')}`);
  }

  /** Waits until each node has been seen without jobs, and without memory in its transient accounts. */
  async drain(): Promise<void> {
    for (const { proc, number } of this.sim.machines) {
      const { memory, jobs } = proc!;
      const left = (): readonly object[] => [
        ...[memory.clients, memory.peers]
          .flatMap((account) => memory.list(account))
          .filter(({ usedBytes }) => usedBytes > 0),
        ...jobs
          .list()
          .map(({ spec: { kind, subject }, done, total, debt }) => ({ kind, subject, done, total, debt })),
      ];
      if (!(await this.until(() => left().length === 0, SETTLE_MS_MAX, 10)))
        throw new Error(`node ${number} still has jobs or memory: ${JSON.stringify(left())}`);
    }
  }

  private get manager(): Manager {
    return this.sim.placement.pm!.manager;
  }

  private groupsOf(table: string): TableInfo['groups'] {
    return this.sim.placement.topology!.tables.find(({ name }) => name === table)?.groups ?? [];
  }

  private isChanging(table: string): boolean {
    const replicas = this.groupsOf(table).flatMap(({ groupId }) => this.sim.replicasOf(groupId));
    return replicas.some(({ splitMerge }) => splitMerge.isBusy);
  }

  private async change(
    request: (pm: Manager) => Promise<unknown>,
    hasBegun: () => boolean,
  ): Promise<boolean> {
    try {
      await request(this.manager);
    } catch (error) {
      if (error instanceof PmError) return false;
      throw error;
    }
    if (this.random.below(3) > 0) await this.until(hasBegun, CHANGE_MS_MAX, 1);
    return true;
  }

  private inject(kind: 'crash' | 'stop', machine: number): void {
    const { faults } = this.sim;
    const [durationUs, rng] = [this.random.below(1_000_000), this.random.u32()];
    faults.injectNow({
      number: faults.injected + 1,
      atUs: 0,
      kind,
      machine,
      atLeader: false,
      durationUs,
      rng,
    });
  }

  private async until(condition: () => boolean, limitMs: number, stepMs: number): Promise<boolean> {
    for (let waitedMs = 0; waitedMs < limitMs; waitedMs += stepMs) {
      await this.sleep(stepMs);
      if (condition()) return true;
    }
    return false;
  }
}
