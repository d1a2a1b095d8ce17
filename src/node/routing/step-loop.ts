/**
 * Runs a sequence of steps, each of which starts the next from the callback of its request. A local slot may call
 * back at once, so plain recursion would overflow the stack on a long sequence, and would never yield.
 */
import type { FairScheduler } from '../../resp/fair-scheduler.js';

export type StepScheduler = Pick<FairScheduler, 'defer' | 'isTimeUp'>;

/**
 * Returns a function that runs `step`. If it is called during a step, the next step runs after that one has returned.
 * With a `scheduler`, it then waits for a later event loop iteration if this one has no time left.
 */
export function createStepLoop(step: () => void, scheduler?: StepScheduler): () => void {
  let isRunning = false;
  let isDue = false;
  const run = (): void => {
    do {
      isDue = false;
      step();
    } while (isDue && !scheduler?.isTimeUp());
    if (isDue) scheduler!.defer(run);
    else isRunning = false;
  };
  return () => {
    isDue = true;
    if (isRunning) return;
    isRunning = true;
    run();
  };
}
