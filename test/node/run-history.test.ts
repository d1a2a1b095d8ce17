/**
 * Tests, on real files, when a data directory counts as rolled back, and how long its replicas stay guarded.
 */
import assert from 'node:assert/strict';
import { cp, mkdir, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import type { Boot } from '../../src/cluster/topology.js';
import { CheckHistory } from '../../src/node/consistency/history.js';
import { BOOT_FILE, incrementBootCounter } from '../../src/node/identity/data-directory.js';
import { readJson } from '../../src/node/identity/json-files.js';
import { RollbackGuard } from '../../src/node/identity/rollback-guard.js';
import { RunHistory, readBootFileId } from '../../src/node/identity/run-history.js';
import { silentLog } from '../../src/runtime/env.js';
import { seededRandom } from '../../src/runtime/random.js';
import { nodeFiles } from '../../src/storage/node-files.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { Network } from '../raft/network.js';

const env = { log: silentLog };
const random = seededRandom(1);

async function directory(t: TestContext): Promise<string> {
  const parent = temporaryDirectory(t);
  await mkdir(join(parent, 'node'));
  return join(parent, 'node');
}

async function start(dataDir: string) {
  const files = nodeFiles(dataDir);
  const history = await RunHistory.read(files, env);
  const last = await readJson<Boot>(files, BOOT_FILE);
  const isCopy = history.isUncleanCopy(last, await readBootFileId(dataDir));
  await history.recordBoot(
    await incrementBootCounter(files, last, random),
    await readBootFileId(dataDir),
    false,
  );
  const evidence: string[] = [];
  history.onRollback = (text) => void evidence.push(text);
  return { history, isCopy, evidence };
}

async function copy(dataDir: string, name: string): Promise<string> {
  // File times have the resolution of the kernel's tick.
  await setTimeout(30);
  await cp(dataDir, `${dataDir}-${name}`, { recursive: true, preserveTimestamps: true });
  return `${dataDir}-${name}`;
}

test('a copy of a running node is recognized; a crash, a rename and a copy after a clean stop are not', async (t) => {
  const dataDir = await directory(t);
  await start(dataDir);
  assert.equal((await start(await copy(dataDir, 'running'))).isCopy, true);
  await rename(dataDir, `${dataDir}-renamed`);
  const { history, isCopy } = await start(`${dataDir}-renamed`);
  assert.equal(isCopy, false);
  await history.recordCleanShutdown();
  assert.equal((await start(await copy(`${dataDir}-renamed`, 'stopped'))).isCopy, false);
});

test('a run marker that a peer saw after the disk snapshot reveals the rollback, once', async (t) => {
  const dataDir = await directory(t);
  const { history } = await start(dataDir);
  const before = history.own!;
  const [sameStart, laterStart] = [await copy(dataDir, 'a'), await copy(dataDir, 'b')];
  await history.tick(false);
  assert.deepEqual(history.own, before, 'an idle node writes nothing');
  await history.tick(true);
  const restarted = await start(dataDir);
  restarted.history.checkOwn(2, history.own!);
  assert.deepEqual(restarted.evidence, []);
  for (const [snapshot, seen] of [
    [sameStart, history.own!],
    [laterStart, restarted.history.own!],
  ] as const) {
    // Repeated starts raise the boot counter beyond the value that peers know.
    for (let count = 0; count < 3; count++) await start(snapshot);
    const rolledBack = await start(snapshot);
    rolledBack.history.checkOwn(2, before);
    assert.equal(rolledBack.evidence.length, 0);
    for (const peer of [2, 3]) rolledBack.history.checkOwn(peer, seen);
    assert.match(rolledBack.evidence.join(), /^node 2 has seen a later state[^,]*, tick \d\)$/);
    await rolledBack.history.tick(false);
    const next = await start(snapshot);
    next.history.checkOwn(3, seen);
    assert.deepEqual(next.evidence, []);
  }
});

test("a peer's run marker survives a restart", async (t) => {
  const dataDir = await directory(t);
  const { history } = await start(dataDir);
  history.recordSeen(2, { number: 4, id: 'ab', tick: 9 });
  await history.tick(false);
  assert.deepEqual((await start(dataDir)).history.lastSeen(2), { number: 4, id: 'ab', tick: 9 });
});

test('the guard survives restarts until all replicas have caught up, and warns if it came too late', async (t) => {
  const files = nodeFiles(await directory(t));
  await (await RollbackGuard.read(files, env)).activate('evidence');
  const guard = await RollbackGuard.read(files, env);
  const network = new Network(3);
  const replica = { raft: network.raft(3), leaderNodeId: 0 };
  guard.replicas = { all: [replica] };
  guard.onReplicaOpened(replica);
  await guard.releaseIfCaughtUp();
  assert.match(guard.warning, /may have had its disk rolled back/);
  network.elect(1);
  network.advance(500);
  await guard.releaseIfCaughtUp();
  assert.deepEqual([guard.warning, (await RollbackGuard.read(files, env)).warning], ['', '']);
  replica.leaderNodeId = 1;
  await guard.activate('late evidence');
  network.advance(500);
  await guard.releaseIfCaughtUp();
  assert.match(guard.warning, /acknowledged writes may have been lost/);
});

test('a corrupt file that the node can do without is no reason to discard the data directory', async (t) => {
  const files = nodeFiles(await directory(t));
  const warnings: string[] = [];
  const log = { ...silentLog, warn: (...line: unknown[]) => void warnings.push(JSON.stringify(line)) };
  for (const name of ['rolled-back.json', 'verify.json']) await files.writeFileAtomic(name, Buffer.from('{'));
  await RollbackGuard.read(files, { log });
  await new CheckHistory({ files, env: { log } } as never).load();
  assert.equal(warnings.length, 2);
  for (const warning of warnings) assert.match(warning, /is corrupt .*: no action is needed/);
});
