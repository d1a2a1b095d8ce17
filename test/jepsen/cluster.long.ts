/** Tests that faults reach the intended processes, and that the harness leaves no process running. */
import assert from 'node:assert/strict';
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { checkValidity } from '../../jepsen-style/checkers/validity.js';
import { Cluster } from '../../jepsen-style/cluster.js';
import { readHistory } from '../../jepsen-style/history.js';
import { Nemesis } from '../../jepsen-style/nemesis.js';
import { Recorder } from '../../jepsen-style/recorder.js';
import { isServing } from '../../jepsen-style/topology.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { isAlive, waitUntil } from '../../testkit/processes.js';

const STAND_IN = fileURLToPath(new URL('./stand-in.js', import.meta.url));

async function launchCluster(t: TestContext, program = STAND_IN) {
  const directory = temporaryDirectory();
  const cluster = await Cluster.prepare({ directory, nodes: 3, metadata: undefined, program });
  t.after(async () => {
    await cluster.stop();
    rmSync(directory, { recursive: true, force: true });
  });
  const pidOf = (name: string) => Number(readFileSync(join(directory, 'data', name, 'pid'), 'utf8'));
  return { cluster, directory, pidOf };
}

test('faults kill and restart processes, and are recorded in the history', async (t) => {
  const { cluster, directory, pidOf } = await launchCluster(t);
  await cluster.start();
  const before = ['node-1', 'node-2', 'node-3', 'pm-1'].map(pidOf);
  const recorder = new Recorder(join(directory, 'history.ndjson'));
  await new Nemesis(cluster, recorder, () => {}).run(
    [
      { kind: 'kill-leader', atMs: 0, downMs: 20 },
      { kind: 'kill-all', atMs: 0, downMs: 20 },
    ],
    0,
  );
  recorder.close();
  assert.deepEqual(before.map(isAlive), [false, false, false, true]);
  assert.deepEqual(cluster.running, [1, 2, 3]);
  assert.deepEqual(await cluster.unresponsiveNodes(), []);
  assert.deepEqual(cluster.crashes, []);
  const { faults } = await readHistory(recorder.path);
  assert.deepEqual(
    faults.map(({ f, value }) => `${f} ${value}`),
    [
      'strike kill-leader node-1',
      'healed node-1',
      'strike kill-all node-1 node-2 node-3',
      'healed node-1 node-2 node-3',
    ],
  );
  const after = ['node-1', 'node-2', 'node-3', 'pm-1'].map(pidOf);
  await cluster.stop();
  assert.deepEqual(after.map(isAlive), [false, false, false, false]);
});

test('the nemesis waits for slow clients, so that the run is valid', async (t) => {
  const { cluster, directory } = await launchCluster(t);
  await cluster.start();
  const recorder = new Recorder(join(directory, 'history.ndjson'));
  const read = { process: recorder.newProcess(), node: 1, f: 'read', key: 'k' };
  // Three operations of this client take longer than the minimum pause after a fault.
  const client = setInterval(() => {
    recorder.invoke(read.process, read.node, read.f, read.key, null);
    recorder.complete('ok', read, null);
  }, 1000);
  await new Nemesis(cluster, recorder, () => {})
    .run([{ kind: 'kill-leader', atMs: 0, downMs: 20 }], 3)
    .finally(() => clearInterval(client));
  recorder.close();
  const rules = { acknowledgedMin: 6, betweenFaultsMin: 3, faultsPlanned: 1 };
  const { verdict, summary } = checkValidity(await readHistory(recorder.path), rules);
  assert.equal(verdict, 'pass', summary);
});

test('an unexpected exit is reported as a crash, but a kill by the harness is not', async (t) => {
  const { cluster, pidOf } = await launchCluster(t);
  await cluster.start();
  await cluster.kill('node-1');
  process.kill(pidOf('node-2'), 'SIGKILL');
  assert.ok(await waitUntil(() => cluster.crashes.length > 0, 10_000));
  assert.equal(cluster.crashes.length, 1);
  assert.match(cluster.crashes[0]!, /^node-2 /);
  assert.deepEqual(cluster.running, [3]);
});

test('a paused process does not reply, and keeps its pid when it resumes', async (t) => {
  const { cluster, pidOf } = await launchCluster(t);
  await cluster.start();
  const pid = pidOf('node-3');
  cluster.pause('node-3');
  assert.equal(await isServing(cluster.nodes[2]!), false);
  cluster.resume('node-3');
  assert.deepEqual(await cluster.unresponsiveNodes(), []);
  assert.equal(pidOf('node-3'), pid);
});

test('a launcher that never becomes ready is reported with the end of its log', async (t) => {
  const { cluster } = await launchCluster(t, '/nowhere/talus.js');
  await assert.rejects(cluster.start(), /not ready: it exited with 1[\s\S]*Cannot find module/);
});
