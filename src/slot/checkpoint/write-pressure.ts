/**
 * Turns the backlog of a node's storage into *write pressure*, a number from 0 to 1 by which leaders pace their
 * proposals (`slot/requests/write-throttle.ts`). There are three backlogs, and the worst one counts: the dirty
 * data that awaits a checkpoint, LevelDB's pending compactions, and the debt of background jobs.
 */
import type { Env } from '../../runtime/env.js';
import type { Engine } from '../../storage/engine/engine.js';

/**
 * The *fill* is the dirty data as a fraction of the limit at which a slot stops applying entries. A checkpoint
 * is due at the first of these fills, writes are slowed down from the second, and held back at the third.
 */
export const CHECKPOINT_DUE_FILL = 0.5;
const THROTTLED_FILL = 0.7;
const STOPPED_FILL = 0.95;
/** The room above this fill is left to clients' writes. */
export const NEARLY_FULL_FILL = 0.8;
/** The node's dirty data includes the checkpoint in progress. Writes slow down if that takes twice as long as filling it did. */
export const NODE_CHECKPOINT_DUE_FILL = THROTTLED_FILL / 3;

/** The engine's backlog only slows writes down. They stop if it also delays checkpoints. */
const ENGINE_PRESSURE_MAX = 0.98;
/**
 * As the fill or the debt rises to its maximum, the rate of writes is halved this many times. Writers thus take tens of
 * seconds to reach the stopped fill, and a slow checkpoint does not make them time out.
 */
const HALVINGS = 10;
const ENGINE_SAMPLE_INTERVAL_MS = 100;

const toPressure = (backlog: number): number => (backlog > 0 ? 1 - 2 ** (-HALVINGS * backlog) : 0);

export class WritePressure {
  private enginePressure = 0;
  private nextSampleMs = 0;

  constructor(
    private readonly env: Pick<Env, 'cachedMonotonicMs' | 'jobs'>,
    private readonly engine: Pick<Engine, 'stats'>,
  ) {}

  at(fill: number, isDiskLow: boolean): number {
    const nowMs = this.env.cachedMonotonicMs();
    if (nowMs >= this.nextSampleMs) {
      this.nextSampleMs = nowMs + ENGINE_SAMPLE_INTERVAL_MS;
      const compactionPressure = ENGINE_PRESSURE_MAX * (this.engine.stats?.().compactionPressure ?? 0);
      // A nearly full disk admits only the writes that free space, which must not wait for their own garbage.
      const debtPressure = isDiskLow ? 0 : toPressure(this.env.jobs.writePressure);
      this.enginePressure = Math.max(compactionPressure, debtPressure);
    }
    if (fill >= STOPPED_FILL) return 1;
    return Math.max(
      this.enginePressure,
      toPressure((fill - THROTTLED_FILL) / (STOPPED_FILL - THROTTLED_FILL)),
    );
  }
}
