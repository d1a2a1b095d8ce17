/** Runs the value log's crash matrix with 30 different workloads. */
process.env.TALUS_PROPERTY_RUNS ??= '30';
await import('./crash-matrix.test.js');
