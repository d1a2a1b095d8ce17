/**
 * Plans the faults of a run in advance. Each fault has a number and its own random seed, so that the shrinker
 * can remove any of them.
 *
 * The plan fixes a fault's time, kind, machine and duration. Details such as the link, the leader or the
 * effect of a crash on the disk are chosen at injection time from the fault's seed. Faults are more likely
 * during client bursts than during idle periods.
 */
import type { Random } from '../../src/runtime/random.js';
import type { Burst } from './activity.js';

/** Only append to this list. Its order determines which faults a seed produces. */
export const FAULT_KINDS = [
  'crash',
  'crashAtEffect',
  'crashAll',
  'stop',
  'partition',
  'flap',
  'clog',
  'reset',
  'pause',
  'block',
  'clockJump',
  'placement',
  'disconnect',
  'transfer',
  'checkpoint',
  'diskFull',
  'slowDisk',
  'membership',
  'sleep',
  'slots',
  'misroute',
] as const;

export type FaultKind = (typeof FAULT_KINDS)[number];

export interface PlannedFault {
  /** Starts at 1. */
  readonly number: number;
  /** Time since the start of the workload. */
  readonly atUs: number;
  readonly kind: FaultKind;
  /** Starts at 1. */
  readonly machine: number;
  /** If true, the fault targets a machine that leads some group at that time, instead of `machine`. */
  readonly atLeader: boolean;
  readonly durationUs: number;
  /** Seed for the fault's own random choices. */
  readonly rng: number;
}

export interface FaultSettings {
  readonly count: number;
  readonly durationUsMax: number;
  /**
   * Approximate duration of an election. Half of the faults last about this long, because that makes
   * leaderships overlap.
   */
  readonly electionUs: number;
  /** One in this many faults lasts up to four times as long. */
  readonly longEvery: number;
  /** Relative frequency of each kind. Kinds that are not listed never occur. */
  readonly weights: Partial<Record<FaultKind, number>>;
}

export function planFaults(
  random: Random,
  settings: FaultSettings,
  machines: number,
  runDurationUs: number,
  bursts: readonly Burst[],
): readonly PlannedFault[] {
  const kinds = FAULT_KINDS.flatMap((kind) =>
    Array.from({ length: settings.weights[kind] ?? 0 }, (): FaultKind => kind),
  );
  if (kinds.length === 0) return [];
  const faults = Array.from({ length: settings.count }, () => {
    const kind = kinds[random.below(kinds.length)]!;
    const machine = 1 + random.below(machines);
    const durationUs = randomDuration(random, settings);
    const atLeader = random.below(2) === 0;
    const atUs = randomTime(random, runDurationUs, bursts);
    return { atUs, kind, machine, atLeader, durationUs, rng: random.u32() };
  });
  faults.sort((a, b) => a.atUs - b.atUs);
  return faults.map((fault, i) => ({ number: i + 1, ...fault }));
}

/**
 * Plans the splits and merges of a run. They use a separate random source, so that they do not change the
 * other faults of a seed.
 */
export function planSlotChanges(
  random: Random,
  machines: number,
  bursts: readonly Burst[],
  runDurationUs: number,
  numbersFrom: number,
): readonly PlannedFault[] {
  const count = 2 + random.below(4);
  const times = Array.from({ length: count }, () => randomTime(random, runDurationUs * 0.9, bursts)).sort(
    (a, b) => a - b,
  );
  return times.map((atUs, i) => {
    const machine = 1 + random.below(machines);
    return {
      number: numbersFrom + i,
      atUs,
      kind: 'slots',
      machine,
      atLeader: false,
      durationUs: 0,
      rng: random.u32(),
    };
  });
}

/**
 * Plans misrouting around some of the splits and merges. A node uses a wrong topology for up to two seconds.
 */
export function planMisrouting(
  random: Random,
  machines: number,
  slotChanges: readonly PlannedFault[],
  numbersFrom: number,
): readonly PlannedFault[] {
  return slotChanges
    .filter(() => random.below(2) === 0)
    .map(({ atUs }, i) => ({
      number: numbersFrom + i,
      atUs: Math.max(0, atUs - 200_000 + random.below(1_000_000)),
      kind: 'misroute',
      machine: 1 + random.below(machines),
      atLeader: random.below(2) === 0,
      durationUs: 1 + random.below(2_000_000),
      rng: random.u32(),
    }));
}

function randomDuration(random: Random, { durationUsMax, electionUs, longEvery }: FaultSettings): number {
  if (random.below(2) === 0) return Math.floor(electionUs * (0.5 + 2 * random.float()));
  const long = random.below(longEvery) === 0 ? 4 : 1;
  return 1 + random.below(durationUsMax * long);
}

/** Returns a random time. Three out of four are within a burst. */
function randomTime(random: Random, runDurationUs: number, bursts: readonly Burst[]): number {
  const burst = random.below(4) === 0 ? undefined : bursts[random.below(Math.max(1, bursts.length))];
  if (burst === undefined) return random.below(runDurationUs);
  return burst.fromUs + random.below(burst.toUs - burst.fromUs);
}
