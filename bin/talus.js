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
// LevelDB, fsync and scrypt share libuv's pool; four threads would make the log queue behind reads.
// `start` does no such work itself, and gives each of its processes a share of them.
// The pool reads this when it is first used, which loading an ES module does: so this file is none (package.json beside it).
if (process.argv[2] !== 'start' && !process.env.UV_THREADPOOL_SIZE) process.env.UV_THREADPOOL_SIZE = '16';
// V8 lets a heap grow fourfold, and keeps it; and it may choose objects to be old from the start, which only full collections take back
// (docs/decisions.md, "Event loop and memory"). Set before there is anything to collect or compile.
require('node:v8').setFlagsFromString('--heap-growing-percent=40');
require('node:v8').setFlagsFromString('--no-allocation-site-pretenuring');
import('../dist/src/cli/main.js');
