/**
 * What kind of world a seed makes: every knob drawn at random, because bugs live where knobs meet (swarm testing).
 *
 * Bounds are small on purpose: segments roll, batches fill, pools evict and lanes overflow within seconds. Two forms: a long life of a
 * minute with slow pulses, and a short one of some seconds with fast ones, for every day.
 */
import type { NodeSettings } from '../../src/node/config/settings.js';
import type { AutoSplitLimits } from '../../src/pm/slots/auto-split.js';
import { DEFAULT_CONNECTION_LIMITS } from '../../src/resp/limits.js';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import type { CheckpointSettings } from '../../src/slot/checkpoint/checkpointer.js';
import { type ActivitySettings, type Burst, drawBursts } from './activity.js';
import { ASYNC_TABLE, type AsyncSettings } from './async-workload.js';
import {
  type FaultKind,
  type PlannedFault,
  planFaults,
  planMisrouting,
  planSlotChanges,
} from './fault-plan.js';
import type { QueueSettings } from './queue-workload.js';
import type { ClientSettings } from './sim-clients.js';
import type { DiskSettings } from './sim-machine.js';
import type { NetworkSettings } from './sim-network.js';
import type { UnitSettings } from './unit-workload.js';
import type { WorkloadSettings } from './workload.js';

export type Form = 'long' | 'short';

export interface Scenario {
  readonly form: Form;
  readonly machines: number;
  /** The table's keys lie in the order of their names, at first in one slot. */
  readonly by: 'range' | undefined;
  readonly slots: number;
  /** The nodes carry the placement manager. */
  readonly isCarried?: boolean;
  readonly replicas: number;
  readonly balanceLeaders: boolean;
  /** PM splits and merges by itself, and hears how busy nodes are: what a command takes of its leader. */
  readonly growth?: AutoSplitLimits & { readonly commandMs: number };
  readonly node: NodeSettings;
  readonly network: NetworkSettings;
  readonly disk: DiskSettings;
  readonly workload: WorkloadSettings;
  readonly clients: readonly ClientSettings[];
  /** Beside the table in quorum mode. */
  readonly asyncTable: (AsyncSettings & { readonly clients: readonly ClientSettings[] }) | undefined;
  /** Clients that push, and clients that wait for what comes. */
  readonly queues: (QueueSettings & Readonly<Record<'pushers' | 'waiters', number>>) | undefined;
  /** Clients of transactions over several slots. */
  readonly units: UnitSettings | undefined;
  /** From the cluster's coming up until it heals. */
  readonly lifeUs: number;
  readonly bursts: readonly Burst[];
  readonly faults: readonly PlannedFault[];
  /** Commands made in the bursts, at most. */
  readonly commands: number;
  /** Clients go on after the healing until so many were answered. */
  readonly repliesMin: number;
  /** Clocks are off by up to so much, either way. */
  readonly wallOffsetMsMax: number;
  /** Clocks run faster or slower by up to this share. */
  readonly driftMax: number;
  /** Machines sleep now and then, and their monotonic clocks don't count it. */
  readonly clocksStandStill: boolean;
}

interface FormSettings {
  readonly lifeUs: number;
  readonly repliesMin: number;
  readonly faultsMin: number;
  readonly losingShareMin: number;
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
    lifeUs: 60_000_000,
    repliesMin: 300,
    faultsMin: 5,
    losingShareMin: 0.5,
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
    lifeUs: 8_000_000,
    repliesMin: 60,
    faultsMin: 0,
    losingShareMin: 0.1,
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

export function scenarioOf(seed: number, form: Form = 'long'): Scenario {
  const random = seededRandom(seed, 0x5ca1e);
  const settings = FORMS[form];
  const slow = random.below(8) === 0;
  const jumps = random.below(3) === 0;
  const machines = pick(random, [1, 2, 3, 3, 3, 3, 3, 3, 4, 5, 5, 7]);
  const { lifeUs } = settings;
  // Knobs that came later have dice of their own, so that what a seed drew before stays.
  const later = seededRandom(seed, 0x1a7e5);
  const clocksStandStill = machines >= 3 && seededRandom(seed, 0x51ee9).below(6) === 0;
  const node = nodeSettings(random, later, settings, clocksStandStill);
  const activity = activitySettings(random, settings);
  const bursts = drawBursts(random, activity, lifeUs);
  return {
    form,
    machines,
    by: isByRange(seed, form) ? 'range' : undefined,
    slots: pick(random, [1, 2, 4]),
    replicas: machines >= 5 ? pick(random, [3, 5]) : 3,
    balanceLeaders: random.below(2) === 0,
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
      readsHere: random.below(3) === 0,
    })),
    asyncTable: asyncTable(seed, machines),
    queues: queues(seed),
    units: units(seed, form),
    lifeUs,
    bursts,
    faults: withSlotChanges(
      faultPlan(random, settings, { machines, node, jumps, clocksStandStill, bursts }),
      seededRandom(seed, 0x5107),
      { machines, bursts, lifeUs },
    ),
    commands: activity.commands,
    repliesMin: settings.repliesMin,
    wallOffsetMsMax: jumps ? 5000 : 20,
    driftMax: pick(random, [0, 0.001, 0.02]),
    clocksStandStill,
  };
}

/** Some; not long ones, which are known by their numbers for what they have found: there it is asked for (main.ts). */
function isByRange(seed: number, form: Form): boolean {
  return form === 'short' && seededRandom(seed, 0x4a26e).below(4) === 0;
}

/** Only one world in four has queues, because they make a run half as long again. */
function queues(seed: number): Scenario['queues'] {
  const random = seededRandom(seed, 0xb10c);
  if (random.below(4) !== 0) return undefined;
  return { queues: pick(random, [1, 2, 5]), pushers: 1 + random.below(2), waiters: 1 + random.below(6) };
}

/** Short ones have as little time as ever. */
function units(seed: number, form: Form): UnitSettings {
  const random = seededRandom(seed, 0x0417);
  return {
    clients: 1 + random.below(3),
    accounts: pick(random, [2, 4, 6]),
    lists: pick(random, [2, 3]),
    pauseUsMax: form === 'short' ? 400_000 : pick(random, [20_000, 100_000, 400_000]),
  };
}

/** With dice of its own: the rest of a world is the same with and without. */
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
      readsHere: random.below(3) === 0,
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
  const harsh = random.below(3) === 0;
  return {
    delayUsMin: 50,
    delayUsMax: pick(random, [300, 1000, 5000]),
    slowEvery: pick(random, [0, 20, 200]),
    slowUsMax: 60_000,
    reconnectUsMax: pick(random, [20_000, 150_000]),
    keepaliveUsMax: pick(random, [100_000, 1_500_000]),
    laneBytesMax: pick(random, [4 * KIB, 256 * KIB, 4096 * KIB]),
    harsh: harsh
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
  world: {
    readonly machines: number;
    readonly node: NodeSettings;
    readonly jumps: boolean;
    readonly clocksStandStill: boolean;
    readonly bursts: readonly Burst[];
  },
): readonly PlannedFault[] {
  const { machines, bursts } = world;
  // Swarm: a third of the kinds is left out of each run, so that the others meet undisturbed. Crashes are in most.
  const on = (weight: number): number => (random.below(3) === 0 ? 0 : weight);
  const among = (weight: number): number => (machines === 1 ? 0 : weight);
  const weights: Record<FaultKind, number> = {
    crash: random.below(8) === 0 ? 1 : 4,
    crashAtEffect: random.below(8) === 0 ? 0 : 6,
    crashAll: on(1),
    stop: on(1),
    partition: among(on(4)),
    flap: among(on(1)),
    clog: among(on(2)),
    reset: among(on(2)),
    pause: on(2),
    block: on(2),
    clockJump: world.jumps ? 2 : 0,
    placement: on(1),
    disconnect: on(1),
    transfer: among(on(2)),
    checkpoint: on(2),
    diskFull: on(1),
    slowDisk: on(1),
    membership: on(2),
    sleep: world.clocksStandStill ? 4 : 0,
    slots: 0,
    misroute: 0,
  };
  const plan = {
    count: pick(random, settings.faults),
    durationUsMax: pick(random, settings.faultUsMax),
    electionUs: world.node.slot.raft.electionTimeoutMs * 1000,
    longEvery: 8,
    weights,
  };
  return planFaults(random, plan, machines, settings.lifeUs, bursts);
}

function withSlotChanges(
  faults: readonly PlannedFault[],
  random: Random,
  world: { readonly machines: number; readonly bursts: readonly Burst[]; readonly lifeUs: number },
): readonly PlannedFault[] {
  const { machines, bursts, lifeUs } = world;
  const changes = planSlotChanges(random, machines, bursts, lifeUs, faults.length + 1);
  const misrouting = planMisrouting(random, machines, changes, faults.length + changes.length + 1);
  return [...faults, ...changes, ...misrouting];
}

function nodeSettings(
  random: Random,
  later: Random,
  form: FormSettings,
  clocksStandStill: boolean,
): NodeSettings {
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
        reads: readsOf(random, clocksStandStill),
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
      // Rows larger than a chunk are common with the small one; one of 64 bytes took minutes of a world for the states of today.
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

/** Two random runs in three have the consistency check. The rest keep their idle periods, in which groups quiesce. */
export function verifySettings(seed: number): NodeSettings['verify'] {
  const random = seededRandom(seed, 0xd16e57);
  const stepBytes = pick(random, [KIB, 8 * KIB, 256 * KIB]);
  const stepsPerSecond = pick(random, [0, 4, 10]);
  return { stepBytes, bytesPerSecond: stepsPerSecond * stepBytes, intervalMs: pick(random, [300, 1500]) };
}

/** A lease is as good as the clock that counts it. */
function readsOf(random: Random, clocksStandStill: boolean): 'index' | 'lease' {
  const reads = pick(random, ['index', 'lease'] as const);
  return clocksStandStill ? 'index' : reads;
}

export function pick<T>(random: Random, choices: readonly T[]): T {
  return choices[random.below(Math.max(1, choices.length))]!;
}

/** What a seed, and a batch of them, must have met to prove anything. */
export interface Floors {
  readonly replies: number;
  readonly faults: number;
  /** Of the seeds, how many lost unsynced data in a crash. */
  readonly losingShare: number;
}

export function floorsOf(form: Form): Floors {
  const { repliesMin: replies, faultsMin: faults, losingShareMin: losingShare } = FORMS[form];
  return { replies, faults, losingShare };
}

function checkpointSettings(random: Random): CheckpointSettings {
  const checkpointIntervalMs = pick(random, [50, 300, 2000]);
  const checkpointBytesMax = pick(random, [1 * KIB, 1024 * KIB]);
  return {
    ...{ checkpointIntervalMs, checkpointBytesMax, slotDirtyBytesMax: checkpointBytesMax },
    dirtyBytesTarget: pick(random, [4 * KIB, 1024 * KIB]),
    dirtyBytesMax: pick(random, [16 * KIB, 4096 * KIB]),
    gcPauseMs: 0,
  };
}
