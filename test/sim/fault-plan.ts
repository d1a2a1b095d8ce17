/**
 * The faults of a run as data: drawn up front, numbered, each with dice of its own, so that any of them can be left out.
 *
 * A fault says when, what, on which machine and for how long; what is left to choose when it strikes (which link, which leader, what
 * a crash does to the disk) comes from its own dice. More faults fall into bursts of the clients than into quiet stretches.
 */
import type { Random } from '../../src/runtime/random.js';
import type { Burst } from './activity.js';

/** In the order of their drawing: append only. */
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
  /** Counted from 1. */
  readonly number: number;
  /** Since the life of the world began. */
  readonly atUs: number;
  readonly kind: FaultKind;
  /** Counted from 1. */
  readonly machine: number;
  /** True: where it strikes, rather, is a machine that leads some group then. */
  readonly atLeader: boolean;
  readonly durationUs: number;
  /** The seed of its dice. */
  readonly rng: number;
}

export interface FaultSettings {
  readonly count: number;
  readonly durationUsMax: number;
  /** About how long an election takes: half of the faults last about as long, because there leaderships overlap. */
  readonly electionUs: number;
  /** One fault in so many lasts up to four times as long. */
  readonly longEvery: number;
  /** Weights; what is not named never happens. */
  readonly weights: Partial<Record<FaultKind, number>>;
}

export function planFaults(
  random: Random,
  settings: FaultSettings,
  machines: number,
  lifeUs: number,
  bursts: readonly Burst[],
): readonly PlannedFault[] {
  const kinds = FAULT_KINDS.flatMap((kind) =>
    Array.from({ length: settings.weights[kind] ?? 0 }, (): FaultKind => kind),
  );
  if (kinds.length === 0) return [];
  const faults = Array.from({ length: settings.count }, () => {
    const kind = kinds[random.below(kinds.length)]!;
    const machine = 1 + random.below(machines);
    const durationUs = durationOf(random, settings);
    const atLeader = random.below(2) === 0;
    const atUs = momentOf(random, lifeUs, bursts);
    return { atUs, kind, machine, atLeader, durationUs, rng: random.u32() };
  });
  faults.sort((a, b) => a.atUs - b.atUs);
  return faults.map((fault, i) => ({ number: i + 1, ...fault }));
}

/** Slots that are split and merged, in each world: after the others, with dice of their own, so that these stay what they were. */
export function planSlotChanges(
  random: Random,
  machines: number,
  bursts: readonly Burst[],
  lifeUs: number,
  numbersFrom: number,
): readonly PlannedFault[] {
  const count = 2 + random.below(4);
  const moments = Array.from({ length: count }, () => momentOf(random, lifeUs * 0.9, bursts)).sort(
    (a, b) => a - b,
  );
  return moments.map((atUs, i) => {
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

/** Wrong routing around some of the splits and merges: a node is misled from shortly before one of them, for up to two seconds. */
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

function durationOf(random: Random, { durationUsMax, electionUs, longEvery }: FaultSettings): number {
  if (random.below(2) === 0) return Math.floor(electionUs * (0.5 + 2 * random.float()));
  const long = random.below(longEvery) === 0 ? 4 : 1;
  return 1 + random.below(durationUsMax * long);
}

/** Three in four within a burst. */
function momentOf(random: Random, lifeUs: number, bursts: readonly Burst[]): number {
  const burst = random.below(4) === 0 ? undefined : bursts[random.below(Math.max(1, bursts.length))];
  if (burst === undefined) return random.below(lifeUs);
  return burst.fromUs + random.below(burst.toUs - burst.fromUs);
}
