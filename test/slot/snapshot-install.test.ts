/** Tests the steps of installing a snapshot, before and after its commit point. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { decodeSnapshotRecord } from '../../src/slot/checkpoint/state-switch.js';
import { nodeAreaRange, nodeKey, parseNodeKey } from '../../src/slot/model/key-encoding.js';
import { type ReceivedSnapshot, SnapshotInstaller } from '../../src/slot/snapshot/install.js';
import { emptyResidentState } from '../../src/slot/state/pool/resident.js';
import type { BinlogRecord } from '../../src/storage/binlog/binlog.js';
import { MemoryEngine } from '../../src/storage/engine/memory-engine.js';
import { readAllRows } from '../../src/storage/engine/rows.js';

const REPLICA = 5;
const configuration = { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
const SNAPSHOT: ReceivedSnapshot = {
  term: 3,
  stateId: 8,
  meta: { appliedIndex: 9, appliedTerm: 2, timeMs: 1, keys: 2, configuration },
  resident: emptyResidentState(),
};

class InstallerHarness {
  readonly engine = new MemoryEngine();
  readonly events: string[] = [];
  readonly records: BinlogRecord[] = [];
  readonly afterSave: (() => void)[] = [];
  wanted = true;
  readonly applier = { isMidEntry: false };
  readonly installer = new SnapshotInstaller(this.engine, {
    replicaId: REPLICA,
    wantsSnapshot: () => this.wanted,
    applier: this.applier,
    state: { obsoleteStateIds: [3, 4] },
    switchToSnapshot: () => void this.events.push('switched'),
    wake: () => void this.events.push('woken'),
    fatal: (reason) => assert.fail(String(reason)),
  });

  advance(): void {
    this.installer.advance(this.records, this.afterSave);
  }

  async finishSave(): Promise<void> {
    for (const done of this.afterSave.splice(0)) done();
    await new Promise((resolve) => setImmediate(resolve));
  }

  async garbage(): Promise<number[]> {
    const rows = await readAllRows(this.engine, nodeAreaRange('garbage'));
    return rows.map(([key]) => parseNodeKey(key));
  }

  pointer(): Promise<Buffer | undefined> {
    return this.engine.get(nodeKey('state', REPLICA));
  }
}

test('installs in order: the snapshot record, then the state pointer, then the in-memory switch', async () => {
  const harness = new InstallerHarness();
  await harness.engine.write([{ kind: 'put', key: nodeKey('garbage', 8), value: Buffer.alloc(0) }], {
    sync: true,
  });
  const done = harness.installer.install(SNAPSHOT);
  assert.deepEqual(
    [harness.installer.isPending, harness.installer.isInstalling, harness.events],
    [true, false, ['woken']],
  );
  harness.advance();
  const [record] = harness.records;
  assert.ok(record?.kind === 'snapshot');
  assert.deepEqual(
    [record.replicaId, record.index, record.term, decodeSnapshotRecord(record.metadata)],
    [REPLICA, 9, 2, 8],
  );
  assert.equal(harness.installer.isInstalling, true);
  await new Promise((resolve) => setImmediate(resolve));
  assert.equal(
    await harness.pointer(),
    undefined,
    'the pointer is not written before the snapshot record is durable',
  );
  harness.advance();
  assert.equal(harness.records.length, 1, 'once');
  await harness.finishSave();
  assert.equal(await done, 'installed');
  assert.equal((await harness.pointer())?.readUInt32BE(), 8);
  assert.deepEqual(await harness.garbage(), [3, 4]);
  assert.deepEqual(harness.events, ['woken', 'switched', 'woken']);
  assert.deepEqual([harness.installer.isPending, harness.installer.isInstalling], [false, false]);
});

test('does not install in the middle of an entry, or when the snapshot is no longer needed', async () => {
  const harness = new InstallerHarness();
  harness.applier.isMidEntry = true;
  const done = harness.installer.install(SNAPSHOT);
  harness.advance();
  assert.deepEqual([harness.records.length, harness.installer.isPending], [0, true]);
  harness.wanted = false;
  harness.applier.isMidEntry = false;
  harness.advance();
  assert.equal(await done, 'unwanted');
  assert.deepEqual([harness.records.length, harness.installer.isPending], [0, false]);
});

test('closing cancels an install before its snapshot record, and leaves it to the next startup afterwards', async () => {
  const before = new InstallerHarness();
  const never = before.installer.install(SNAPSHOT);
  before.installer.close();
  assert.equal(await never, 'unwanted');
  before.advance();
  assert.equal(before.records.length, 0);
  assert.equal(await before.installer.install(SNAPSHOT), 'unwanted', 'later snapshots are rejected too');

  const after = new InstallerHarness();
  const left = after.installer.install(SNAPSHOT);
  after.advance();
  after.installer.close();
  assert.equal(await left, 'deferred');
  await after.finishSave();
  assert.equal(await after.pointer(), undefined);
  assert.equal(after.installer.isInstalling, true);
  assert.deepEqual(after.events.includes('switched'), false);
});

test('an install that is already writing the pointer completes despite close', async () => {
  const harness = new InstallerHarness();
  const done = harness.installer.install(SNAPSHOT);
  harness.advance();
  for (const saved of harness.afterSave) saved();
  harness.installer.close();
  assert.equal(await done, 'installed');
  assert.equal((await harness.pointer())?.readUInt32BE(), 8);
});
