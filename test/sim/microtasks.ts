/**
 * Drains the microtask queue synchronously, using the V8 checkpoint that Node runs between callbacks.
 *
 * An event loop iteration has the same effect, but costs more than a simulated event. The checkpoint is not a
 * public API. If this V8 lacks it, `drainMicrotasks` is undefined and the scheduler uses one loop iteration
 * per event. A test verifies that both methods produce the same trace. Calling the function from within a
 * microtask has no effect.
 */
import { setFlagsFromString } from 'node:v8';

export const drainMicrotasks: (() => void) | undefined = checkpoint();

function checkpoint(): (() => void) | undefined {
  try {
    setFlagsFromString('--allow-natives-syntax');
    const drain = new Function('%PerformMicrotaskCheckpoint()') as () => void;
    drain();
    return drain;
  } catch {
    return undefined;
  }
}
