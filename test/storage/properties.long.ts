/** Checks the binlog against its model through 10,000 crashes of each kind, twenty per disk. */
process.env.TALUS_PROPERTY_RUNS ??= '500';
await import('./binlog-crash.test.js');
