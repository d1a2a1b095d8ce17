/** The resource limits of a script. */

/** A script that needs more memory than this is aborted. */
export const MEMORY_BYTES_MAX = 256 * 1_048_576;

/**
 * The instruction budget of a run that cannot be suspended, in steps. A step is one iteration of a loop in the Lua VM, or an
 * equivalent amount of other work. The budget amounts to about 250 ms on a typical machine. If a script
 * blocked the event loop for longer, other nodes would consider this node dead.
 */
export const STEPS_MAX = 100_000_000;
/** The number of steps after which a suspendable script checks its time slice. A command costs at least 550. */
export const CHECK_STEPS = 8000;

/** Thrown when a script exceeds its instruction, memory or recursion limit. */
export class ScriptLimit extends Error {
  override readonly name = 'ScriptLimit';
}
