/**
 * Generates the scenario of a seed. Every setting is randomized, because bugs hide in unusual combinations
 * (swarm testing).
 *
 * Limits are deliberately small, so that segments roll, batches fill, pools evict and streams overflow within
 * seconds. The long form covers one virtual minute with slow timers. The short form covers a few seconds with
 * fast timers, for everyday use.
 */
import type { NodeSettings } from '../../src/node/config/settings.js';
import type { AutoSplitLimits } from '../../src/pm/slots/auto-split.js';
import { DEFAULT_CONNECTION_LIMITS } from '../../src/resp/limits.js';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import type { CheckpointSettings } from '../../src/slot/checkpoint/checkpointer.js';
import { type ActivitySettings, type Burst, planBursts } from './activity.js';
import { ASYNC_TABLE, type AsyncSettings } from './async-workload.js';
import {
  type FaultKind,
  type PlannedFault,
  planFaults,
  planMisrouting,
  planSlotChanges,
} from './fault-plan.js';
import type { QueueSettings } from './queue-workload.js';
import type { ClientSettings } from './sim-client.js';
import type { DiskSettings } from './sim-machine.js';
import type { NetworkSettings } from './sim-network.js';
import type { StrictClientSettings } from './strict-clients.js';
import type { TxnSettings } from './txn-workload.js';
import type { WorkloadSettings } from './workload.js';

export type Form = 'long' | 'short';

export interface Scenario {
  readonly form: Form;
  readonly machines: number;
  /** `range` makes the table range-partitioned, starting with one slot. */
  readonly by: 'range' | undefined;
  readonly slots: number;
  /** Uses the built-in PM. */
  readonly isCarried?: boolean;
  readonly replicas: number;
  readonly balanceLeaders: boolean;
  readonly spreadLeaders: boolean;
  /**
   * Enables automatic splits and merges. `commandMs` is the leader time per command that nodes report to PM.
   */
  readonly autoSplit?: AutoSplitLimits & { readonly commandMs: number };
  readonly node: NodeSettings;
  readonly network: NetworkSettings;
  readonly disk: DiskSettings;
  readonly workload: WorkloadSettings;
  readonly clients: readonly ClientSettings[];
  /** An async table, in addition to the default quorum table. */
  readonly asyncTable: (AsyncSettings & { readonly clients: readonly ClientSettings[] }) | undefined;
  /** Clients that push to queues, and clients that block on them. */
  readonly queues: (QueueSettings & Readonly<Record<'pushers' | 'waiters', number>>) | undefined;
  /** Clients that run cross-slot transactions. */
  readonly distTxns: TxnSettings | undefined;
  /** Clients that run the `strict` workload. */
  readonly strict?: StrictClientSettings;
  /** Time from the cluster's start until the faults are healed. */
  readonly runDurationUs: number;
  readonly bursts: readonly Burst[];
  readonly faults: readonly PlannedFault[];
  /** Maximum number of commands sent during the bursts. */
  readonly commands: number;
  /** After healing, clients continue until this many commands have succeeded. */
  readonly repliesMin: number;
  /** Maximum wall clock error, in either direction. */
  readonly wallOffsetMsMax: number;
  /** Maximum clock drift, as a fraction. */
  readonly driftMax: number;
  /** Machines are occasionally suspended, and their monotonic clocks stop meanwhile. */
  readonly hasSuspends: boolean;
}

interface FormSettings {
  readonly runDurationUs: number;
  readonly repliesMin: number;
  readonly faultsMin: number;
  readonly dataLossFractionMin: number;
  readonly commands: readonly number[];
  readonly bursts: readonly number[];
  readonly burstUsMax: number;
  readonly faults: readonly number[];
  readonly faultUsMax: readonly number[];
  readonly electionTimeoutMs: readonly number[];
  readonly heartbeatsPerElection: readonly number[];
  readonly ticksPerHeartbeat: readonly number[];
  readonly reportIntervalMs: number;
}

const FORMS: Readonly<Record<Form, FormSettings>> = {
  long: {
    runDurationUs: 60_000_000,
    repliesMin: 300,
    faultsMin: 5,
    dataLossFractionMin: 0.5,
    commands: [400, 600, 1000],
    bursts: [5, 8, 12],
    burstUsMax: 4_000_000,
    faults: [12, 20, 30, 45],
    faultUsMax: [400_000, 2_000_000, 5_000_000],
    electionTimeoutMs: [500, 1000, 2000],
    heartbeatsPerElection: [4, 8],
    ticksPerHeartbeat: [1, 3],
    reportIntervalMs: 2000,
  },
  short: {
    runDurationUs: 8_000_000,
    repliesMin: 60,
    faultsMin: 0,
    dataLossFractionMin: 0.1,
    commands: [100, 200, 300],
    bursts: [1, 2, 3],
    burstUsMax: 4_000_000,
    faults: [6, 10, 20],
    faultUsMax: [200_000, 1_200_000],
    electionTimeoutMs: [150, 300, 1000],
    heartbeatsPerElection: [8],
    ticksPerHeartbeat: [1, 3],
    reportIntervalMs: 500,
  },
};

const KIB = 1024;
/** More than a run writes. */
const DISK_LOW_BYTES = 4096 * KIB;

export function generateScenario(seed: number, form: Form = 'long'): Scenario {
  const random = seededRandom(seed, 0x5ca1e);
  const settings = FORMS[form];
  const slow = random.below(8) === 0;
  const jumps = random.below(3) === 0;
  const machines = pick(random, [1, 2, 3, 3, 3, 3, 3, 3, 4, 5, 5, 7]);
  const { runDurationUs } = settings;
  // Settings that were added later use separate random sources, so that existing seeds keep their values.
  const later = seededRandom(seed, 0x1a7e5);
  const hasSuspends = machines >= 3 && seededRandom(seed, 0x51ee9).below(6) === 0;
  const base = nodeSettings(random, later, settings, hasSuspends);
  const slot = { ...base.slot, inlineReadMicros: pick(seededRandom(seed, 0x1411e), [0, 100]) };
  const node = { ...base, slot, valueLog: valueLogSettings(seed) };
  const activity = activitySettings(random, settings);
  const bursts = planBursts(random, activity, runDurationUs);
  return {
    form,
    machines,
    by: isByRange(seed, form) ? 'range' : undefined,
    slots: pick(random, [1, 2, 4]),
    replicas: machines >= 5 ? pick(random, [3, 5]) : 3,
    balanceLeaders: random.below(2) === 0,
    spreadLeaders: seededRandom(seed, 0x4073e).below(2) === 0,
    node,
    network: networkSettings(random),
    disk: {
      operationUsMax: 150,
      syncUsMax: slow ? 20_000 : 400,
      slowSyncEvery: pick(random, [0, 30, 300]),
      slowSyncUsMax: 150_000,
    },
    workload: {
      keys: pick(random, [2, 4, 8]),
      renewEvery: pick(random, [40, 80]),
      flushes: random.below(3) === 0,
      ttlMsMax: pick(random, [50, 500, 2000]),
      valueBytesMax: pick(random, [20, 2 * KIB, 20 * KIB]),
    },
    clients: Array.from({ length: 2 + random.below(4) }, () => ({
      pipeline: pick(random, [1, 2, 4, 8]),
      thinkUsMax: pick(random, [3000, 20_000, 60_000]),
      readsLocally: random.below(3) === 0,
    })),
    asyncTable: asyncTable(seed, machines),
    queues: queues(seed),
    distTxns: distTxns(seed, form),
    strict: strictClients(seed, form),
    runDurationUs,
    bursts,
    faults: withSlotChanges(
      faultPlan(random, settings, { machines, node, jumps, hasSuspends, bursts }),
      seededRandom(seed, 0x5107),
      { machines, bursts, runDurationUs },
    ),
    commands: activity.commands,
    repliesMin: settings.repliesMin,
    wallOffsetMsMax: jumps ? 5000 : 20,
    driftMax: pick(random, [0, 0.001, 0.02]),
    hasSuspends,
  };
}

/**
 * Selects range partitioning for some short runs. Long runs only use it with `--range`, so that known failing
 * seeds stay reproducible.
 */
function isByRange(seed: number, form: Form): boolean {
  return form === 'short' && seededRandom(seed, 0x4a26e).below(4) === 0;
}

/** Only one seed in four has queues, because they make a run 50% slower. */
function queues(seed: number): Scenario['queues'] {
  const random = seededRandom(seed, 0xb10c);
  if (random.below(4) !== 0) return undefined;
  return { queues: pick(random, [1, 2, 5]), pushers: 1 + random.below(2), waiters: 1 + random.below(6) };
}

/** The short form uses long pauses, to keep its runs fast. */
function distTxns(seed: number, form: Form): TxnSettings {
  const random = seededRandom(seed, 0x0417);
  return {
    clients: 1 + random.below(3),
    accounts: pick(random, [2, 4, 6]),
    lists: pick(random, [2, 3]),
    pauseUsMax: form === 'short' ? 400_000 : pick(random, [20_000, 100_000, 400_000]),
  };
}

function strictClients(seed: number, form: Form): StrictClientSettings {
  const random = seededRandom(seed, 0x57c1);
  return {
    clients: 2 + random.below(3),
    volleys: form === 'short' ? 3 : 8,
    largeBytes: pick(random, [100, 5 * KIB, 20 * KIB, 70 * KIB]),
  };
}

/** Uses a separate random source, so that the async table does not affect the rest of the scenario. */
function asyncTable(seed: number, machines: number): Scenario['asyncTable'] {
  const random = seededRandom(seed, 0xa51c);
  if (random.below(2) === 0) return undefined;
  return {
    slots: pick(random, [1, 2]),
    replicas: machines === 1 ? 1 : machines === 2 ? 1 : 3,
    keys: pick(random, [1, 2, 4]),
    flushes: random.below(3) === 0,
    clients: Array.from({ length: 1 + random.below(3) }, () => ({
      pipeline: pick(random, [1, 4, 8]),
      thinkUsMax: pick(random, [3000, 20_000]),
      readsLocally: random.below(3) === 0,
      table: ASYNC_TABLE,
    })),
  };
}

function activitySettings(random: Random, settings: FormSettings): ActivitySettings {
  return {
    commands: pick(random, settings.commands),
    bursts: pick(random, settings.bursts),
    burstUsMax: settings.burstUsMax,
  };
}

function networkSettings(random: Random): NetworkSettings {
  const isUnreliable = random.below(3) === 0;
  return {
    delayUsMin: 50,
    delayUsMax: pick(random, [300, 1000, 5000]),
    slowEvery: pick(random, [0, 20, 200]),
    slowUsMax: 60_000,
    reconnectUsMax: pick(random, [20_000, 150_000]),
    keepaliveUsMax: pick(random, [100_000, 1_500_000]),
    streamBytesMax: pick(random, [4 * KIB, 256 * KIB, 4096 * KIB]),
    unreliable: isUnreliable
      ? {
          lostEvery: pick(random, [0, 10, 50]),
          repeatedEvery: pick(random, [0, 10, 50]),
          strayEvery: pick(random, [3, 10, 50]),
          strayUsMax: pick(random, [10_000, 500_000, 3_000_000]),
        }
      : undefined,
  };
}

function faultPlan(
  random: Random,
  settings: FormSettings,
  context: {
    readonly machines: number;
    readonly node: NodeSettings;
    readonly jumps: boolean;
    readonly hasSuspends: boolean;
    readonly bursts: readonly Burst[];
  },
): readonly PlannedFault[] {
  const { machines, bursts } = context;
  // Swarm testing: each run omits a third of the fault kinds, so that the others interact undisturbed. Most
  // runs include crashes.
  const maybe = (weight: number): number => (random.below(3) === 0 ? 0 : weight);
  const ifMultiNode = (weight: number): number => (machines === 1 ? 0 : weight);
  const weights: Record<FaultKind, number> = {
    crash: random.below(8) === 0 ? 1 : 4,
    crashAtEffect: random.below(8) === 0 ? 0 : 6,
    crashAll: maybe(1),
    stop: maybe(1),
    partition: ifMultiNode(maybe(4)),
    flap: ifMultiNode(maybe(1)),
    clog: ifMultiNode(maybe(2)),
    reset: ifMultiNode(maybe(2)),
    pause: maybe(2),
    block: maybe(2),
    clockJump: context.jumps ? 2 : 0,
    placement: maybe(1),
    disconnect: maybe(1),
    transfer: ifMultiNode(maybe(2)),
    checkpoint: maybe(2),
    diskFull: maybe(1),
    slowDisk: maybe(1),
    membership: maybe(2),
    sleep: context.hasSuspends ? 4 : 0,
    slots: 0,
    misroute: 0,
  };
  const plan = {
    count: pick(random, settings.faults),
    durationUsMax: pick(random, settings.faultUsMax),
    electionUs: context.node.slot.raft.electionTimeoutMs * 1000,
    longEvery: 8,
    weights,
  };
  return planFaults(random, plan, machines, settings.runDurationUs, bursts);
}

function withSlotChanges(
  faults: readonly PlannedFault[],
  random: Random,
  context: { readonly machines: number; readonly bursts: readonly Burst[]; readonly runDurationUs: number },
): readonly PlannedFault[] {
  const { machines, bursts, runDurationUs } = context;
  const changes = planSlotChanges(random, machines, bursts, runDurationUs, faults.length + 1);
  const misrouting = planMisrouting(random, machines, changes, faults.length + changes.length + 1);
  return [...faults, ...changes, ...misrouting];
}

function nodeSettings(
  random: Random,
  later: Random,
  form: FormSettings,
  hasSuspends: boolean,
): Omit<NodeSettings, 'valueLog'> {
  const electionTimeoutMs = pick(random, form.electionTimeoutMs);
  const heartbeatMs = Math.floor(electionTimeoutMs / pick(random, form.heartbeatsPerElection));
  const leaseMs = Math.floor(electionTimeoutMs / pick(random, [1, 2, 3]));
  const tickMs = Math.max(5, Math.floor(heartbeatMs / pick(random, form.ticksPerHeartbeat)));
  const peerSilenceMs = pick(random, [electionTimeoutMs, electionTimeoutMs * 2]);
  const requestTimeoutMs = pick(random, [400, 1500, 5000]);
  return {
    tickMs,
    nodeHeartbeat: { heartbeatMs: Math.floor(electionTimeoutMs / 3), peerSilenceMs },
    reportIntervalMs: form.reportIntervalMs,
    drainTimeoutMs: 500,
    databases: 16,
    router: { requestTimeoutMs, noLeaderTimeoutMs: pick(random, [300, 1500]) },
    slot: {
      raft: {
        electionTimeoutMs,
        heartbeatMs,
        leaseMs,
        leaseMarginMs: leaseMs * 0.2,
        appendBytesMax: pick(random, [512, 64 * KIB]),
        inflightBytesMax: pick(random, [2 * KIB, 256 * KIB]),
        proposalBytesMax: 1024 * KIB,
        uncommittedBytesMax: pick(random, [8 * KIB, 1024 * KIB]),
        memoryBytesMax: pick(random, [512, 64 * KIB]),
        reads: chooseReadMode(random, hasSuspends),
        commitNoticeMs: pick(later, [0, 5, 20, 100]),
        sendEveryMs: pick(later, [0, 5, 50]),
        spareSendMs: pick(later, [0, 5, 50]),
        quiesceAfterMs: pick(random, [100, 500, Number.POSITIVE_INFINITY]),
      },
      entryBytesTarget: pick(random, [64, 4 * KIB, 256 * KIB]),
      outstandingRequestsMax: pick(random, [4, 1000]),
      requestTimeoutMs,
      readRoundsMax: pick(random, [1, 2]),
      logTailBytes: pick(random, [512, 16 * KIB, 1024 * 1024 * KIB]),
      poolBytes: pick(random, [1 * KIB, 1024 * KIB]),
      retainedReplyBytes: 1 << 20,
      readBytesMax: 1024 * KIB,
      campaignStaggerMs: Math.floor(electionTimeoutMs / 8),
    },
    verify: { bytesPerSecond: 0, intervalMs: 3_600_000, stepBytes: KIB },
    checkpoint: checkpointSettings(random),
    binlog: {
      segmentBytes: pick(random, [1 * KIB, 32 * KIB, 1024 * KIB]),
      binlogBytesMax: 16 * KIB,
      freeBytesMin: DISK_LOW_BYTES,
    },
    snapshot: {
      // With the small size, rows often exceed a chunk. Much smaller chunks would make a snapshot take
      // minutes of virtual time.
      chunkBytes: pick(random, [256, 4 * KIB]),
      windowChunks: pick(random, [1, 4]),
      bytesPerSecond: pick(random, [64 * KIB, 64 * 1024 * KIB]),
      silenceMs: pick(random, [200, 1000]),
      retryMs: 20,
      logBytesMax: pick(random, [1 * KIB, 1024 * KIB]),
      outgoingMax: pick(random, [1, 2]),
      incomingMax: pick(random, [1, 2]),
    },
    connection: { ...DEFAULT_CONNECTION_LIMITS, requestsPerIterationMax: pick(random, [1, 256]) },
  };
}

/**
 * Two random runs in three have the consistency check. The rest keep their idle periods, in which groups
 * quiesce.
 */
export function verifySettings(seed: number): NodeSettings['verify'] {
  const random = seededRandom(seed, 0xd16e57);
  const stepBytes = pick(random, [KIB, 8 * KIB, 256 * KIB]);
  const stepsPerSecond = pick(random, [0, 4, 10]);
  return { stepBytes, bytesPerSecond: stepsPerSecond * stepBytes, intervalMs: pick(random, [300, 1500]) };
}

/** Chooses the read mode. Leases are unsafe if monotonic clocks can stop. */
function chooseReadMode(random: Random, hasSuspends: boolean): 'index' | 'lease' {
  const reads = pick(random, ['index', 'lease'] as const);
  return hasSuspends ? 'index' : reads;
}

export function pick<T>(random: Random, choices: readonly T[]): T {
  return choices[random.below(Math.max(1, choices.length))]!;
}

/** The minimum activity that each seed, and a batch of seeds, needs in order to be meaningful. */
export interface CoverageMinimums {
  readonly replies: number;
  readonly faults: number;
  /** Fraction of seeds that must lose unsynced data in a crash. */
  readonly dataLossFraction: number;
}

export function coverageMinimums(form: Form): CoverageMinimums {
  const { repliesMin: replies, faultsMin: faults, dataLossFractionMin: dataLossFraction } = FORMS[form];
  return { replies, faults, dataLossFraction };
}

/** With the small sizes, most values go to the log, and its files are collected many times in one run. */
function valueLogSettings(seed: number): NodeSettings['valueLog'] {
  const random = seededRandom(seed, 0x7109);
  const fileBytes = pick(random, [512, 4 * KIB, 64 * KIB]);
  return {
    valueBytesMin: pick(random, [4, 24, 512]),
    blockBytes: pick(random, [64, KIB]),
    fileBytes,
    sampleBytes: fileBytes / 8,
    stepBytes: pick(random, [256, 4 * KIB]),
  };
}

function checkpointSettings(random: Random): CheckpointSettings {
  const checkpointIntervalMs = pick(random, [50, 300, 2000]);
  const checkpointBytesMax = pick(random, [1 * KIB, 1024 * KIB]);
  return {
    ...{ checkpointIntervalMs, checkpointBytesMax, slotDirtyBytesMax: checkpointBytesMax },
    dirtyBytesTarget: pick(random, [4 * KIB, 1024 * KIB]),
    dirtyBytesMax: pick(random, [16 * KIB, 4096 * KIB]),
  };
}
