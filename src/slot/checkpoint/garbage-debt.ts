/**
 * The debt of the jobs that delete unused rows. It follows the growth of the engine while the rows wait, and not their
 * number, because one mass deletion is no reason to take time from clients.
 */
import { shareOfDebt } from '../../runtime/jobs/job.js';
import type { Engine } from '../../storage/engine/engine.js';

/** The debt reaches 1 when the engine has grown by this share of its size, plus this many bytes. */
const GROWTH_SHARE = 0.1;
const GROWTH_BYTES = 32 * 1024 * 1024;
const BATCH_ROWS_MIN = 1000;
const BATCH_ROWS_MAX = 16_000;

export function engineBytes(engine: Pick<Engine, 'stats'>): number {
  const { tableBytes = 0, valueLogBytes = 0 } = engine.stats?.() ?? {};
  return tableBytes + valueLogBytes;
}

export function growthDebt(startBytes: number, bytes: number): number {
  return Math.max(0, bytes - startBytes) / (GROWTH_SHARE * startBytes + GROWTH_BYTES);
}

/** Deletions take turns with checkpoints, so a job in debt needs larger batches as well as more time. */
export function rowsPerBatch(debt: number): number {
  return Math.max(BATCH_ROWS_MIN, Math.floor(shareOfDebt(debt) * BATCH_ROWS_MAX));
}
