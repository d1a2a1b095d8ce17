/** The whole state machine over a real slot's state, whose pages can be taken out of memory at any moment. */
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { seededRandom } from '../../src/runtime/random.js';
import type { BodyLimits } from '../../src/slot/model/value-body.js';
import { CHECKPOINT, Home } from '../slot/home.js';
import { type Argv, show } from './harness.js';
import { shownBy } from './shown.js';

export const NOW_MS = 1_700_000_000_000;
/** So low that a handful of elements is a tree. */
export const LIMITS: BodyLimits = {
  inlineEntriesMax: 2,
  inlineBytesMax: 64,
  pageBytesTarget: 48,
  // What is longer is no number, so all numbers must fit.
  stringBytesMax: 45,
  chunkBytes: 5,
};

const machine = shownBy(show);

export class Cold {
  private constructor(readonly home: Home) {}

  static async open(seed: number, limits = LIMITS): Promise<Cold> {
    const home = new Home(seededRandom(seed), limits, machine);
    await home.open(CHECKPOINT);
    return new Cold(home);
  }

  async run(argv: Argv): Promise<string> {
    const bodies = [{ kind: 'pipelined' as const, commands: [argv] }];
    const [[reply]] = (await this.home.append({
      featureLevel: FEATURE_LEVEL,
      timeMs: NOW_MS,
      seedHigh: 1,
      seedLow: 1,
      bodies,
    })) as [[string]];
    return reply;
  }

  /** All is written and nothing is in memory. */
  async cool(): Promise<void> {
    await this.home.bag.until(this.home.checkpointer.runRound());
    this.home.state.evict(0);
  }
}
