import { DEFAULT_CONNECTION_LIMITS } from '../../src/resp/limits.js';
import type { Scenario } from './scenario.js';
import { SimClient } from './sim-client.js';
import type { SimCluster } from './sim-cluster.js';
import type { DiskWatch, SimMachine, StopMode } from './sim-machine.js';
import { healAndConverge, newWorkload, type RunResult, runSimulation, verifyFinalState } from './simulate.js';
import type { Command, Workload } from './workload.js';

export interface CrashPoint {
  /** Index of the effect, starting at 0. */
  readonly effect: number;
  readonly who: 'one' | 'all';
  /** `stop` starts a graceful shutdown at that point instead of a crash. */
  readonly mode: StopMode | 'stop';
}

export interface ScriptedScenario {
  readonly scenario: Scenario;
  /**
   * Runs the scenario, and calls `enableCrashes` at the point where crashes may begin. Resolves when the
   * cluster is healthy again.
   */
  run(sim: SimCluster, workload: Workload, enableCrashes: () => void): Promise<void>;
  /** Verifies that a run without crashes exercised what the scenario is meant to test. */
  check(sim: SimCluster): void;
  /** Selects the kinds of effects at which to crash. The default is all kinds. */
  readonly isCrashPoint?: (kind: string) => boolean;
}

const SEED = 7;
const KIB = 1024;
const STEP_MS_MAX = 20_000;
const DOWN_US = 40_000;

/** Counts the effects of a run without crashes, up to the start of the final verification. */
export async function countEffects(scenario: ScriptedScenario, watch?: DiskWatch): Promise<number> {
  let effects = -1;
  let total = 0;
  const effect = (_machine: SimMachine, kind: string): boolean => {
    if (effects >= 0 && scenario.isCrashPoint?.(kind) !== false) effects++;
    return false;
  };
  await runSimulation({ seed: SEED, scenario: scenario.scenario, effect, watch }, async (sim) => {
    const workload = newWorkload(sim, scenario.scenario);
    await scenario.run(sim, workload, () => {
      effects = 0;
    });
    total = effects;
    scenario.check(sim);
    return verifyFinalState(sim, workload);
  });
  return total;
}

export function crashAt(
  scenario: ScriptedScenario,
  point: CrashPoint,
  watch?: DiskWatch,
): Promise<RunResult> {
  let effects = -1;
  let sim: SimCluster | undefined;
  const effect = (machine: SimMachine, kind: string): boolean => {
    if (effects < 0 || scenario.isCrashPoint?.(kind) === false || effects++ !== point.effect) return false;
    const victims = point.who === 'one' ? [machine] : sim!.machines;
    for (const victim of victims) end(sim!, victim, point.mode);
    return point.mode !== 'stop';
  };
  return runSimulation({ seed: SEED, scenario: scenario.scenario, effect, watch }, async (own) => {
    sim = own;
    const workload = newWorkload(own, scenario.scenario);
    await scenario.run(own, workload, () => {
      effects = 0;
    });
    return verifyFinalState(own, workload);
  });
}

function end(sim: SimCluster, machine: SimMachine, mode: CrashPoint['mode']): void {
  const { proc } = machine;
  if (mode !== 'stop') crash(sim, machine, mode);
  else if (proc !== undefined) sim.scheduler.after(1, 'stop', proc, () => void stop(sim, machine));
}

async function stop(sim: SimCluster, machine: SimMachine): Promise<void> {
  const { node, proc } = machine;
  if (node === undefined || node.stopping) return;
  await node.close();
  // Use a separate event, because a process must not be killed in the middle of its own event.
  sim.scheduler.after(1, 'stopped', proc, () => crash(sim, machine, 'kill'));
}

function crash(sim: SimCluster, machine: SimMachine, mode: StopMode): void {
  if (machine.proc === undefined) return;
  sim.stopMachine(machine, mode);
  sim.scheduler.after(DOWN_US, 'reboot', undefined, () => sim.bootIfDown(machine));
}

async function basicOperations(
  sim: SimCluster,
  workload: Workload,
  enableCrashes: () => void,
): Promise<void> {
  enableCrashes();
  await sim.start();
  await runCommands(
    sim,
    1,
    (own, s) => [
      own.set('a', s),
      own.increment('count0', s),
      own.append('log0', s),
      own.mset(s, ['a', 'b', 'c']),
    ],
    workload,
  );
  await runCommands(
    sim,
    2,
    (own, s) => [own.setExpiring(s, 30), own.set('b', s), own.append('log0', s), own.get('a', s)],
    workload,
  );
  for (const { node } of sim.machines) void node?.checkpointer.runRound();
  await sim.scheduler.runUntil(sim.scheduler.nowUs + 60_000);
  await runCommands(
    sim,
    3,
    (own, s) => [own.increment('count0', s), own.append('log0', s), own.mget(s, ['a', 'b', 'c'])],
    workload,
  );
  await runCommands(
    sim,
    1,
    (own, s) => [own.flush(s), own.set('a', s), own.increment('count1', s)],
    workload,
  );
  for (const { node } of sim.machines) void node?.checkpointer.runRound();
  await runCommands(
    sim,
    2,
    (own, s) => [own.append('log1', s), own.set('d', s), own.setExpiring(s, 20)],
    workload,
  );
  crash(sim, sim.machines[0]!, 'kill');
  await runCommands(
    sim,
    3,
    (own, s) => [own.append('log1', s), own.increment('count1', s), own.mget(s, ['a', 'd'])],
    workload,
  );
  await healAndConverge(sim);
}

/** Sends commands through one machine, and waits until each has been acknowledged, rejected or lost. */
export async function runCommands(
  sim: SimCluster,
  machine: number,
  createCommands: (workload: Workload, session: string) => readonly Command[],
  workload: Workload,
): Promise<void> {
  let commands: Command[] | undefined;
  const next = (session: string): Command | undefined => {
    commands ??= [...createCommands(workload, session)];
    return commands.shift();
  };
  const number = ++sim.clientNumber;
  const client = new SimClient(
    number,
    machine,
    sim,
    sim.rng(number),
    { pipeline: 4, thinkUsMax: 1000 },
    next,
  );
  client.start();
  await sim.wait('a step of the scenario', STEP_MS_MAX, () => client.ended);
}

export const FAULT_FREE_SCENARIO: Scenario = {
  form: 'short',
  machines: 3,
  by: undefined,
  slots: 2,
  replicas: 3,
  balanceLeaders: false,
  spreadLeaders: true,
  asyncTable: undefined,
  queues: undefined,
  distTxns: undefined,
  node: {
    tickMs: 10,
    nodeHeartbeat: { heartbeatMs: 100, peerSilenceMs: 1000 },
    reportIntervalMs: 1000,
    drainTimeoutMs: 500,
    databases: 16,
    router: { requestTimeoutMs: 1000, noLeaderTimeoutMs: 1000 },
    slot: {
      raft: {
        electionTimeoutMs: 150,
        heartbeatMs: 50,
        leaseMs: 40,
        leaseMarginMs: 8,
        appendBytesMax: 64 * KIB,
        inflightBytesMax: 256 * KIB,
        proposalBytesMax: 1024 * KIB,
        uncommittedBytesMax: 1024 * KIB,
        memoryBytesMax: 512,
        reads: 'index',
        commitNoticeMs: 0,
        sendEveryMs: 0,
        spareSendMs: 0,
        quiesceAfterMs: Number.POSITIVE_INFINITY,
      },
      entryBytesTarget: 64 * KIB,
      // As with the default settings, one client's pipeline always fits.
      outstandingRequestsMax: 2 * DEFAULT_CONNECTION_LIMITS.requestsInFlightMax,
      requestTimeoutMs: 1000,
      readRoundsMax: 2,
      logTailBytes: 1024 * KIB * KIB,
      poolBytes: 1024 * KIB,
      retainedReplyBytes: 1 << 20,
      readBytesMax: 1024 * KIB,
      campaignStaggerMs: 20,
    },
    valueLog: { valueBytesMin: 8, blockBytes: 64, fileBytes: 256, sampleBytes: 32, stepBytes: 128 },
    checkpoint: {
      checkpointIntervalMs: 100_000,
      checkpointBytesMax: 1024 * KIB,
      slotDirtyBytesMax: 1024 * KIB,
      dirtyBytesTarget: 1024 * KIB,
      dirtyBytesMax: 4096 * KIB,
    },
    snapshot: {
      chunkBytes: 256,
      windowChunks: 2,
      bytesPerSecond: 1024 * KIB,
      silenceMs: 200,
      retryMs: 20,
      logBytesMax: 1024 * KIB,
      outgoingMax: 2,
      incomingMax: 2,
    },
    verify: { bytesPerSecond: 0, intervalMs: 3_600_000, stepBytes: 4 * KIB },
    binlog: { segmentBytes: KIB, binlogBytesMax: 1024 * KIB, freeBytesMin: 0 },
    connection: DEFAULT_CONNECTION_LIMITS,
  },
  network: {
    delayUsMin: 50,
    delayUsMax: 300,
    slowEvery: 0,
    slowUsMax: 0,
    reconnectUsMax: 20_000,
    keepaliveUsMax: 100_000,
    streamBytesMax: 1024 * KIB,
    unreliable: undefined,
  },
  disk: { operationUsMax: 100, syncUsMax: 300, slowSyncEvery: 0, slowSyncUsMax: 0 },
  workload: { keys: 4, renewEvery: 1000, flushes: true, ttlMsMax: 30, valueBytesMax: 20 },
  clients: [],
  runDurationUs: 0,
  bursts: [],
  faults: [],
  commands: 0,
  repliesMin: 0,
  wallOffsetMsMax: 5,
  hasSuspends: false,
  driftMax: 0.001,
};

export const BASIC_OPERATIONS: ScriptedScenario = {
  scenario: FAULT_FREE_SCENARIO,
  run: basicOperations,
  check: () => {},
};
