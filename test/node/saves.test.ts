/** Tests when SAVE and BGSAVE complete, and what LASTSAVE and INFO report about them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Saves } from '../../src/node/disk/saves.js';
import { VirtualClock } from '../pm/virtual-env.js';

/** Creates a node with one replica, whose checkpoints succeed unless `isBusy` is set. */
function setUp() {
  const clock = new VirtualClock();
  const replica = {
    status: { appliedIndex: 7, commitIndex: 7 },
    stored: { meta: { appliedIndex: 3 } },
    isBusy: false,
  };
  const runRound = async (): Promise<void> => {
    if (!replica.isBusy) replica.stored.meta.appliedIndex = replica.status.appliedIndex;
  };
  const node = { stopping: false, checkpointer: { runRound }, replicas: { all: [replica] } };
  const saves = new Saves(clock.env(1).env, () => node);
  const info = (field: string) => new Map(saves.infoFields()).get(field);
  return { clock, replica, saves, info };
}

test('every background save changes LASTSAVE, even within one second', async () => {
  const { clock, saves, info } = setUp();
  for (let count = 1; count <= 3; count++) {
    const before = saves.lastSaveSeconds;
    await clock.settle(saves.saveInBackground());
    assert.ok(saves.lastSaveSeconds > before);
    assert.deepEqual(
      [info('rdb_saves'), info('rdb_last_save_time')],
      [`${count}`, `${saves.lastSaveSeconds}`],
    );
  }
});

test('a background save is in progress until every replica is checkpointed', async () => {
  const { clock, replica, saves, info } = setUp();
  const before = saves.lastSaveSeconds;
  replica.isBusy = true;
  const saving = saves.saveInBackground();
  await clock.pass(3000);
  assert.deepEqual([info('rdb_bgsave_in_progress'), saves.lastSaveSeconds], ['1', before]);
  replica.isBusy = false;
  await clock.settle(saving);
  assert.deepEqual([info('rdb_bgsave_in_progress'), replica.stored.meta.appliedIndex], ['0', 7]);
});

test('a save that cannot complete ends with an error status and leaves LASTSAVE unchanged', async () => {
  const { clock, replica, saves, info } = setUp();
  const before = saves.lastSaveSeconds;
  replica.isBusy = true;
  await clock.settle(saves.saveInBackground());
  assert.deepEqual(
    [info('rdb_bgsave_in_progress'), info('rdb_last_bgsave_status'), saves.lastSaveSeconds],
    ['0', 'err', before],
  );
  replica.isBusy = false;
  assert.equal(await clock.settle(saves.save()), true);
  assert.equal(info('rdb_last_bgsave_status'), 'ok');
});

test('a node saves every hour', async () => {
  const { clock, saves, info } = setUp();
  saves.startPeriodicSaves();
  await clock.pass(2.5 * 3_600_000);
  saves.stopPeriodicSaves();
  assert.equal(info('rdb_saves'), '2');
  assert.ok(clock.isIdle);
});
