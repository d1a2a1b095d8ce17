/** How a machine's cores are shared by the processes of `talus start`. */
import assert from 'node:assert/strict';
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { diskWorkers, v8Flags, v8Workers } from '../../src/cli/start/child-processes.js';
import { TALUS } from '../../testkit/admin.js';
import { Child } from '../../testkit/child.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { freePorts } from '../../testkit/ports.js';
import { eventually } from '../../testkit/wait.js';

test("V8's helpers are a process's share of the cores, one at least and no more than Node has", () => {
  assert.equal(v8Workers(2, 3), 1);
  assert.equal(v8Workers(8, 3), 2);
  assert.equal(v8Workers(64, 3), 4);
  assert.equal(v8Workers(1, 64), 1);
});

test('flags that the operator gave are left alone', () => {
  const [helpers, young, old] = [
    '--v8-pool-size=1',
    '--max-semi-space-size=8',
    '--initial-old-space-size=192',
  ];
  assert.deepEqual(v8Flags(2, 3, ''), [helpers, young, old]);
  assert.deepEqual(v8Flags(2, 3, '--v8-pool-size=4 --trace-warnings'), [young, old]);
  assert.deepEqual(v8Flags(2, 3, '--max_semi_space_size=32'), [helpers, old]);
});

test('processes that share a machine share the threads that work for its disk, four at least for each', () => {
  assert.equal(diskWorkers(1), 16);
  assert.equal(diskWorkers(3), 5);
  assert.equal(diskWorkers(6), 4);
});

test('a node has 16 threads for its disk, and not the 4 that libuv takes when it is told too late', async (context) => {
  const dataDir = temporaryDirectory(context);
  const port = await freePorts([0, 100, 200, 400]);
  const args = ['node', '--data-dir', dataDir, '--port', `${port}`, '--pm', '127.0.0.1:1'];
  const { UV_THREADPOOL_SIZE: _, ...env } = process.env;
  const node = new Child([process.execPath, TALUS, ...args], { env });
  const threads = (): number => readdirSync(`/proc/${node.pid}/task`).length;
  try {
    // Node itself has a handful.
    await eventually('its threads', () => existsSync(join(dataDir, 'boot.json')) && threads() > 16);
  } finally {
    // Before its folder goes, into which it writes.
    await node.stop('SIGKILL');
  }
});
