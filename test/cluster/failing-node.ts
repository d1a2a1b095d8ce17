/**
 * A node that kills itself at a failpoint. It is `talus node` on an instrumented disk
 * (test/storage/watched-disk.ts).
 *
 * Usage: `node failing-node.js node.yaml [TRAP]`, where TRAP is JSON such as `{"point": "log append",
 * "moment": "after", "hits": 1}`.
 *
 * A failpoint is armed at startup or later by a message from the parent process. Until then the node behaves
 * normally. Its log limits are lower than an operator could configure, so that segments roll over and are
 * purged within seconds. The node dies by SIGKILL, so nothing is flushed or logged. The moment `during` is
 * after the operation was passed to the operating system but before it has completed.
 */

import { nodeConfigSchema } from '../../src/node/config/config.js';
import { realDisk, runNode } from '../../src/node/process.js';
import { loadConfig } from '../../src/runtime/config.js';
import type { Failpoint } from '../storage/failpoints.js';
import { type Listener, type Moment, watchedEngine, watchedFiles } from '../storage/watched-disk.js';

export interface Trap {
  readonly point: Failpoint;
  readonly moment: Moment;
  /** The node dies on this hit, counted from when the failpoint was armed. */
  readonly hits: number;
}

const SEGMENT_BYTES = 16 * 1024;
const BINLOG_BYTES_MAX = 48 * 1024;

const [file, trapJson] = process.argv.slice(2);
let trap = trapJson === undefined ? undefined : (JSON.parse(trapJson) as Trap);
let hitsLeft = trap?.hits ?? 0;

process.on('message', (message) => {
  trap = message as Trap;
  hitsLeft = trap.hits;
});

const listen: Listener = (point, moment) => {
  if (trap?.point !== point || trap.moment !== moment || --hitsLeft > 0) return;
  process.kill(process.pid, 'SIGKILL');
};

const config = {
  ...loadConfig(nodeConfigSchema, { file, env: process.env }),
  segmentBytes: SEGMENT_BYTES,
  binlogBytesMax: BINLOG_BYTES_MAX,
};
const disk = realDisk(config);
await runNode(config, [], {
  files: watchedFiles(disk.files, listen),
  engine: (env, fatal) => {
    const { openEngine, replaceEngine } = disk.engine(env, fatal);
    return {
      openEngine: async (owner) => watchedEngine(await openEngine(owner), listen),
      replaceEngine: async (owner) => watchedEngine(await replaceEngine(owner), listen),
    };
  },
});
process.exit(0);
