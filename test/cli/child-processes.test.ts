/** Tests how the processes of `talus start` share the machine's cores. */
import assert from 'node:assert/strict';
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { diskWorkers, v8Flags } from '../../src/cli/start/child-processes.js';
import { TALUS } from '../../testkit/admin.js';
import { Child } from '../../testkit/child.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { freePorts } from '../../testkit/ports.js';
import { eventually } from '../../testkit/wait.js';

test('V8 flags set by the operator are not overridden', () => {
  assert.deepEqual(v8Flags(3, '--trace-warnings'), ['--max-semi-space-size=8']);
  assert.deepEqual(v8Flags(3, '--max-semi-space-size=32 --trace-warnings'), []);
  assert.deepEqual(v8Flags(3, '--max_semi_space_size=32'), []);
});

test('processes on one machine share the disk threads, with at least four each', () => {
  assert.equal(diskWorkers(1), 16);
  assert.equal(diskWorkers(3), 5);
  assert.equal(diskWorkers(6), 4);
});

test("a node has 16 disk threads instead of libuv's default of 4", async (context) => {
  const dataDir = temporaryDirectory(context);
  const port = await freePorts([0, 100, 200, 400]);
  const args = ['node', '--data-dir', dataDir, '--port', `${port}`, '--pm', '127.0.0.1:1'];
  const { UV_THREADPOOL_SIZE: _, ...env } = process.env;
  const node = new Child([process.execPath, TALUS, ...args], { env });
  const threads = (): number => readdirSync(`/proc/${node.pid}/task`).length;
  try {
    // Node.js itself starts only a few threads.
    await eventually('its threads', () => existsSync(join(dataDir, 'boot.json')) && threads() > 16);
  } finally {
    // Kill the node before its directory is removed, because it still writes there.
    await node.stop('SIGKILL');
  }
});
