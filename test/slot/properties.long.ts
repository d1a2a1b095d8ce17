/**
 * Runs each model-based test of the slot state 10,000 times: records, collections, and trees on both engines,
 * through page faults, checkpoints, crashes and reloads.
 */
process.env.TALUS_PROPERTY_RUNS ??= '10000';
await import('./slot-state.test.js');
await import('./paged-collections.test.js');
await import('./tree-crash.test.js');
