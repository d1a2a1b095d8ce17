/** Runs the value log's model test with 2,000 seeds. */
process.env.TALUS_PROPERTY_RUNS ??= '2000';
await import('./model.test.js');
