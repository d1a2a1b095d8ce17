/** Runs the complexity tests of `npm test` at a size that fills multi-level trees. */
process.env.TALUS_GROWTH_PARTS = '400';
await import('./many-clients.test.js');
await import('./placement.test.js');
await import('./replay.test.js');
