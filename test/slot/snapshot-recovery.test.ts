/**
 * Tests startup recovery from snapshot records in the binlog and state pointers in the engine. A crash at any
 * step must leave either the old or the new state.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../src/runtime/random.js';
import { StateIds } from '../../src/slot/checkpoint/state-ids.js';
import { encodeSnapshotRecord, rootSwitchWrites } from '../../src/slot/checkpoint/state-switch.js';
import {
  type BinlogReplica,
  finishInstalls,
  readStoredStates,
  resolveStoredState,
} from '../../src/slot/checkpoint/stored-states.js';
import { keyHashesOf, metaKey, nodeKey, recordKey } from '../../src/slot/model/key-encoding.js';
import { encodeMeta, type StateMeta } from '../../src/slot/state/record-codec.js';
import { MemoryEngine } from '../../src/storage/engine/memory-engine.js';

const REPLICA = 5;
const configuration = { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };

function metaAt(appliedIndex: number, appliedTerm = 2): StateMeta {
  return { appliedIndex, appliedTerm, timeMs: 1, keys: 1, configuration };
}

function withSnapshotRecord(index: number, stateId: number, term = 2): BinlogReplica {
  return { replicaId: REPLICA, snapshot: { index, term, metadata: encodeSnapshotRecord(stateId) } };
}

/**
 * Returns an engine with the given states, which map an ID to an applied index. The replica points to
 * `currentId`, and the other states are garbage.
 */
async function engineWith(
  states: Readonly<Record<number, number>>,
  currentId?: number,
): Promise<MemoryEngine> {
  const engine = new MemoryEngine();
  for (const [id, index] of Object.entries(states)) {
    const stateId = Number(id);
    const key = Buffer.from('k');
    const pointer = Buffer.alloc(4);
    pointer.writeUInt32BE(stateId);
    await engine.write(
      [
        { kind: 'put', key: recordKey(stateId, keyHashesOf(key), key), value: Buffer.from('v') },
        { kind: 'put', key: metaKey(stateId), value: encodeMeta(metaAt(index)) },
        stateId === currentId
          ? { kind: 'put', key: nodeKey('state', REPLICA), value: pointer }
          : { kind: 'put', key: nodeKey('garbage', stateId), value: Buffer.alloc(0) },
      ],
      { sync: true },
    );
  }
  return engine;
}

async function restart(engine: MemoryEngine, replica: BinlogReplica) {
  const states = await readStoredStates(engine);
  const stored = await finishInstalls(engine, states, [replica]);
  const after = await readStoredStates(engine);
  const resolved = resolveStoredState(states, replica);
  assert.deepEqual(stored.get(REPLICA), resolved, 'the binlog is replayed from the state that is opened');
  assert.deepEqual(after.byReplica.get(REPLICA), resolved, 'the engine points to that state from now on');
  return {
    stateId: resolved?.stateId,
    index: resolved?.meta.appliedIndex,
    garbage: [...after.unreferenced.keys()],
  };
}

test('recovery moves the pointer to the state of a snapshot record, and the old state becomes garbage', async () => {
  const engine = await engineWith({ 3: 10, 4: 25 }, 3);
  assert.deepEqual(await restart(engine, withSnapshotRecord(25, 4)), { stateId: 4, index: 25, garbage: [3] });
});

test('recovery also sets the pointer for a replica that was never checkpointed', async () => {
  const engine = await engineWith({ 4: 25 });
  assert.deepEqual(await restart(engine, withSnapshotRecord(25, 4)), { stateId: 4, index: 25, garbage: [] });
});

test('without a snapshot record, the received state remains garbage', async () => {
  const engine = await engineWith({ 3: 10, 4: 25 }, 3);
  const found = await restart(engine, { replicaId: REPLICA, snapshot: undefined });
  assert.deepEqual(found, { stateId: 3, index: 10, garbage: [4] });
});

test('a snapshot record that the state has already reached has no effect, regardless of the state ID', async () => {
  // The slot was cleared while the snapshot was being received, so the newer state has the lower ID.
  const lower = await engineWith({ 7: 30, 9: 25 }, 7);
  assert.deepEqual(await restart(lower, withSnapshotRecord(25, 9)), { stateId: 7, index: 30, garbage: [9] });
  const same = await engineWith({ 9: 25 }, 9);
  assert.deepEqual(await restart(same, withSnapshotRecord(25, 9)), { stateId: 9, index: 25, garbage: [] });
});

test('a snapshot record whose state is missing or mismatched leaves the old state in place', async () => {
  const missing = await engineWith({ 3: 10 }, 3);
  assert.deepEqual(await restart(missing, withSnapshotRecord(25, 4)), { stateId: 3, index: 10, garbage: [] });
  const other = await engineWith({ 3: 10, 4: 24 }, 3);
  assert.deepEqual(await restart(other, withSnapshotRecord(25, 4)), { stateId: 3, index: 10, garbage: [4] });
});

test('recovery completes after a crash during the pointer update', async () => {
  for (let seed = 0; seed < 20; seed++) {
    const engine = await engineWith({ 3: 10, 4: 25 }, 3);
    const states = await readStoredStates(engine);
    void finishInstalls(engine, states, [withSnapshotRecord(25, 4)]);
    const recovered = engine.crash(seededRandom(seed), (_label, run) => queueMicrotask(run));
    assert.deepEqual(await restart(recovered, withSnapshotRecord(25, 4)), {
      stateId: 4,
      index: 25,
      garbage: [3],
    });
  }
});

test('an id that only a garbage marker records is not reused after a crash', async () => {
  const engine = new MemoryEngine();
  const ids = new StateIds(0);
  const snapshotId = ids.next();
  await engine.write(ids.counterWrites(), { sync: true });
  // The replica applies FLUSHALL while the snapshot arrives, and is not checkpointed before the installation.
  const flushedId = ids.next();
  await engine.write(rootSwitchWrites(REPLICA, snapshotId, [flushedId]), { sync: true });

  const restarted = new StateIds((await readStoredStates(engine)).lastStateId);
  assert.ok(restarted.next() > flushedId);
});

test('a replica whose state has a garbage marker is reported as corrupt', async () => {
  const engine = await engineWith({ 3: 10 }, 3);
  await engine.write([{ kind: 'put', key: nodeKey('garbage', 3), value: Buffer.alloc(0) }], { sync: true });

  const { byReplica, unreadable } = await readStoredStates(engine);
  assert.equal(byReplica.size, 0);
  assert.match(unreadable!.get(REPLICA)!, /state 3 is marked as garbage/);
});
