#!/usr/bin/env node
const problem = require('./check-runtime.js').unsupportedRuntime(
  process.versions.node,
  process.platform,
  process.argv.slice(2),
);
if (problem !== undefined) {
  process.stderr.write(`talus: ${problem}\n`);
  process.exit(1);
}
// LevelDB, fsync and scrypt share libuv's thread pool. With the default of four threads, log writes would queue behind
// reads. `talus start` does no such work itself, and sets the pool size of each process that it starts. libuv reads
// this variable when the pool is first used, and loading an ES module uses the pool. This file is therefore CommonJS
// (see bin/package.json).
if (process.argv[2] !== 'start' && !process.env.UV_THREADPOOL_SIZE) process.env.UV_THREADPOOL_SIZE = '16';
// By default, V8 lets the heap grow up to fourfold between collections and does not shrink it. It may also allocate
// objects directly in the old generation (pretenuring), where only a full collection frees them. After a pause of
// eight seconds, its memory reducer discards most optimized code. See docs/internals/decisions.md, "Event loop and memory".
// These flags must be set before the application is loaded.
const V8_FLAGS = [
  '--heap-growing-percent=20',
  '--no-allocation-site-pretenuring',
  '--memory-reducer-delay-ms=300000',
  '--gc-memory-reducer-start-delay-ms=300000',
];
// Code that runs once per batch would take minutes to be optimized. A short command, or a node that is starting, would only
// pay for the compilation.
const LATE_V8_FLAGS = [
  '--invocation-count-for-maglev=100',
  '--invocation-count-for-turbofan=1000',
  '--minimum-invocations-after-ic-update=100',
];
const LATE_FLAGS_DELAY_MS = 60_000;
// Changing a flag invalidates the precompiled code of Node.js' own modules, so the large ones are loaded first.
for (const name of ['child_process', 'crypto', 'dns', 'http2', 'zlib']) require(`node:${name}`);
void import('node:v8').then(({ setFlagsFromString }) => {
  for (const flag of V8_FLAGS) setFlagsFromString(flag);
  setTimeout(() => {
    for (const flag of LATE_V8_FLAGS) setFlagsFromString(flag);
  }, LATE_FLAGS_DELAY_MS).unref();
  return import('../dist/src/cli/main.js');
});
