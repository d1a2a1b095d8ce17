/** Runs the real commands on a real slot state whose pages can be evicted at any time. */
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { seededRandom } from '../../src/runtime/random.js';
import type { BodyLimits } from '../../src/slot/model/value-body.js';
import { CHECKPOINT, StateHarness } from '../slot/state-harness.js';
import { type Argv, show } from './harness.js';
import { withTextReplies } from './text-machine.js';

export const NOW_MS = 1_700_000_000_000;
/** Limits so low that a few elements need a tree. */
export const LIMITS: BodyLimits = {
  inlineEntriesMax: 2,
  inlineBytesMax: 64,
  pageBytesTarget: 48,
  // A longer string is never treated as a number, so every number must fit in this limit.
  stringBytesMax: 45,
  chunkBytes: 5,
};

const machine = withTextReplies(show);

export class ColdSlot {
  private constructor(readonly harness: StateHarness) {}

  static async open(seed: number, limits = LIMITS): Promise<ColdSlot> {
    const harness = new StateHarness(seededRandom(seed), limits, machine);
    await harness.open(CHECKPOINT);
    return new ColdSlot(harness);
  }

  async run(argv: Argv): Promise<string> {
    const bodies = [{ kind: 'pipelined' as const, commands: [argv] }];
    const [[reply]] = (await this.harness.append({
      featureLevel: FEATURE_LEVEL,
      timeMs: NOW_MS,
      seedHigh: 1,
      seedLow: 1,
      bodies,
    })) as [[string]];
    return reply;
  }

  /** Checkpoints the state and evicts all of it from memory. */
  async evictAll(): Promise<void> {
    await this.harness.tasks.until(this.harness.checkpointer.runRound());
    this.harness.state.evict(0);
  }
}
