/**
 * Client activity schedule of a simulation run: bursts of commands separated by idle periods, chosen before
 * the run starts.
 *
 * The idle periods let Raft groups quiesce, which tests that they wake up correctly.
 */
import type { Random } from '../../src/runtime/random.js';

export interface Burst {
  readonly fromUs: number;
  readonly toUs: number;
  /** Maximum number of commands sent from the start of the run to the end of this burst. */
  readonly commandsUpTo: number;
}

export interface ActivitySettings {
  readonly bursts: number;
  readonly burstUsMax: number;
  /** Total number of commands, over all clients and bursts. */
  readonly commands: number;
}

/** Returns sorted, non-overlapping bursts within the run's duration. */
export function planBursts(
  random: Random,
  settings: ActivitySettings,
  runDurationUs: number,
): readonly Burst[] {
  const { bursts, burstUsMax, commands } = settings;
  const spanUs = Math.floor(runDurationUs / bursts);
  const weights = Array.from({ length: bursts }, () => 1 + random.below(4));
  const total = weights.reduce((sum, weight) => sum + weight, 0);
  let weightSoFar = 0;
  return weights.map((weight, i) => {
    const lengthUs = Math.min(spanUs, 200_000 + random.below(burstUsMax));
    const fromUs = i * spanUs + random.below(spanUs - lengthUs + 1);
    weightSoFar += weight;
    return { fromUs, toUs: fromUs + lengthUs, commandsUpTo: Math.ceil((commands * weightSoFar) / total) };
  });
}

/**
 * Returns the earliest time at or after `nowUs` at which a client may send a command, or undefined if there
 * is none.
 */
export function nextSendTimeUs(bursts: readonly Burst[], nowUs: number, sent: number): number | undefined {
  for (const { fromUs, toUs, commandsUpTo } of bursts) {
    if (nowUs < toUs && sent < commandsUpTo) return Math.max(nowUs, fromUs);
  }
  return undefined;
}
