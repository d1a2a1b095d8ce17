/** Waits for the backfill of an index that has been created or altered. */
import { CommandError } from '../../commands/core/command-spec.js';
import { pause } from '../../runtime/env.js';
import type { Coordinator } from '../coordinator.js';

/**
 * Redis indexes a few existing keys so quickly that many applications never check for a backfill. FT.CREATE and
 * FT.ALTER therefore wait this long for it.
 */
const BACKFILL_WAIT_MS = 500;
const BACKFILL_POLL_MS = 10;

/** The change has already been made, so it does not matter if the progress cannot be read. */
export async function waitForBackfill(
  coordinator: Coordinator,
  name: string,
  waitMs = BACKFILL_WAIT_MS,
): Promise<void> {
  const { env } = coordinator.table;
  const deadlineMs = env.monotonicMs() + waitMs;
  try {
    while (env.monotonicMs() < deadlineMs) {
      const { slots } = await coordinator.info(name);
      if (slots.every(({ backfilledKeys }) => backfilledKeys === undefined)) return;
      await pause(env, BACKFILL_POLL_MS);
    }
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
  }
}
