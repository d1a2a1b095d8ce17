/** What the `budget` benchmark and its server have in common. */

/** Each stage adds one obligation to the previous one (bench/README.md). */
export const STAGES: readonly string[] = ['protocol', 'log', 'engine', 'lookups'];

export const BUDGET_POOL_BYTES = 64 * 1024 * 1024;
