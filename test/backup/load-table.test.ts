/** Loads restored tables into simulated clusters. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { cancelLoad } from '../../src/backup/restore/load-table.js';
import type { RestoredTable } from '../../src/backup/restore/restored-table.js';
import { TargetSlots } from '../../src/backup/restore/target-slots.js';
import { desiredNodeIds } from '../../src/cluster/group-members.js';
import { PmError } from '../../src/pm/errors.js';
import { pause } from '../../src/runtime/env.js';
import type { LoadCommand } from '../../src/slot/model/internal-commands.js';
import { type RestoreSimulation, withRestoreSimulation } from './restore-simulation.js';
import { READ_CONTENTS, WRITE_CONTENTS } from './table-contents.js';

const SEEDS = Number(process.env.TALUS_TEST_SEEDS ?? 4);
const LOADING = '-LOADING the table is being restored from a backup';
const FEW_KEYS = [
  ['MSET', 'a', '1', 'b', '2', 'c', '3'],
  ['RPUSH', 'list', 'x'],
];

async function createSource(
  fixture: RestoreSimulation,
  commands = FEW_KEYS,
  slots = 2,
): Promise<RestoredTable> {
  await fixture.run(fixture.manager.createTable({ name: 'orders', mode: 'quorum', slots }));
  await fixture.converge();
  await fixture.query('orders', commands);
  return fixture.capture('orders');
}

/** Runs the action before the first command with this step. */
function before(fixture: RestoreSimulation, step: LoadCommand['step'], action: () => Promise<unknown>): void {
  fixture.intercept = async (command) => {
    if (command.step !== step) return;
    fixture.intercept = async () => undefined;
    await action();
  };
}

/** Restarts a node, or starts a split, a merge or a move. */
async function disturb(fixture: RestoreSimulation, name: string, turn: number): Promise<void> {
  const { sim, manager, cluster } = fixture;
  const { random } = cluster.env;
  const { by, groups } = fixture.table(name);
  const slot = random.below(groups.length);
  const members = desiredNodeIds(groups[slot]!);
  const outsider = sim.machines.find(({ nodeId }) => !members.includes(nodeId))!;
  const restart = async (): Promise<void> => {
    const leader =
      sim.machines.find(({ node }) => node?.replicas.get(groups[slot]!.groupId)?.isLeader) ?? outsider;
    sim.stopMachine(leader, 'drop');
    await pause(cluster.env, 500);
    sim.bootIfDown(leader);
  };
  const actions = [
    () => manager.operations.splitSlot(name, slot, by && { key: ['d', 'k', 'set', 'z'][random.below(4)]! }),
    restart,
    () => manager.operations.mergeSlot(name, slot),
    () => manager.operations.move(name, slot, `${members[0]}`, `${outsider.nodeId}`),
  ];
  await actions[turn % actions.length]!().catch((error) => assert.ok(error instanceof PmError, error));
}

for (let seed = 0; seed < SEEDS; seed++) {
  const settings = {
    mode: seed & 1 ? 'async' : 'quorum',
    ...(seed & 2 && { by: 'range' as const }),
  } as const;
  test(`a ${settings.by ?? 'hash'} table in ${settings.mode} mode is restored exactly through failovers, splits, merges and moves (seed ${seed})`, async () => {
    await withRestoreSimulation(
      { machines: 4, slots: 1 },
      async (fixture) => {
        const { manager, cluster } = fixture;
        await fixture.run(manager.createTable({ name: 'orders', ...settings }));
        await fixture.converge();
        await fixture.query('orders', WRITE_CONTENTS);
        await fixture.run(manager.operations.splitSlot('orders', 0, settings.by && { key: 'm' }));
        const source = await fixture.capture('orders');
        const expected = await fixture.query('orders', READ_CONTENTS);
        fixture.intercept = async () => void (await pause(cluster.env, cluster.env.random.below(150)));
        const restored = Promise.allSettled([fixture.startRestore(source, 'old')]);
        await fixture.sim.wait('the table', 5000, () => fixture.table('old') !== undefined);
        let turns = 0;
        for (; turns < 24 && fixture.table('old').restoreId !== undefined; turns++) {
          await fixture.run(disturb(fixture, 'old', turns));
          await fixture.run(pause(cluster.env, 400));
        }
        const [result] = await fixture.run(restored);
        assert.equal(result.status === 'fulfilled' ? result.value.keys : result.reason, expected[0]);
        assert.ok(turns >= 4);
        await fixture.converge();
        assert.deepEqual([fixture.table('old').mode, fixture.table('old').by], [settings.mode, settings.by]);
        assert.deepEqual(await fixture.query('old', READ_CONTENTS), expected);
      },
      seed,
    );
  });
}

test('an empty default table is split and spread, and a blocked client takes nothing from it', async () => {
  await withRestoreSimulation({ machines: 6, slots: 1 }, async (fixture) => {
    const source = await createSource(fixture, FEW_KEYS, 6);
    const popped = fixture.send('0', [['BLPOP', 'list', '0']]);
    await fixture.run(pause(fixture.cluster.env, 100));
    for (const name of ['default', '3']) {
      await fixture.restore(source, name);
      const { groups } = fixture.table(name);
      assert.deepEqual([groups.length, new Set(groups.flatMap(desiredNodeIds)).size], [6, 6]);
      assert.deepEqual(
        await fixture.query(name, [
          ['MGET', 'a', 'b'],
          ['LLEN', 'list'],
        ]),
        [['1', '2'], 1],
      );
    }
    assert.deepEqual(await fixture.run(popped), [LOADING]);
  });
});

test('a table that is not empty is left as it is, even if it was empty when the restore started', async () => {
  await withRestoreSimulation({}, async (fixture) => {
    const source = await createSource(fixture);
    const { epoch } = fixture.manager.state().cluster;
    await assert.rejects(fixture.restore(source, 'orders'), /not empty/);
    await assert.rejects(fixture.run(cancelLoad(fixture.cluster, 'orders')), /not being restored/);
    for (const name of ['', 'Upper', '16', '03', '@manager'])
      await assert.rejects(fixture.restore(source, name), /is not valid|cannot be restored/);
    before(fixture, 'fence', () => fixture.send('0', [['SET', 'a', 'mine']]));
    await assert.rejects(fixture.restore(source, 'default'), /not empty/);
    assert.deepEqual(await fixture.query('0', [['MGET', 'a', 'b']]), [['mine', null]]);
    assert.equal(fixture.manager.state().cluster.epoch, epoch);
  });
});

test('a fenced slot rejects clients whose node does not know of the restore', async () => {
  await withRestoreSimulation({}, async (fixture) => {
    await fixture.query('1', [['SET', 'a', '1']]);
    const slots = new TargetSlots(fixture.cluster, fixture.manager.topology!, 0, 1);
    await fixture.run(slots.broadcast('fence'));
    const commands = [
      ['GET', 'a'],
      ['SET', 'a', '1'],
      ['MSET', 'a', '1', 'b', '2'],
      ['SELECT', '1'],
      ['MOVE', 'a', '0'],
      ['GET', 'a'],
    ];
    const replies = await fixture.run(fixture.send('0', commands));
    assert.deepEqual(
      replies.map((reply) => String(reply).split(' ')[0]),
      ['-LOADING', '-LOADING', '-LOADING', 'OK', '-LOADING', '1'],
    );
    await fixture.run(cancelLoad(fixture.cluster, 'default'));
    assert.deepEqual(await fixture.query('0', [['MSETNX', 'a', '1', 'b', '2']]), [1]);
  });
});

test('an interrupted restore leaves a closed table, and can be repeated or canceled', async () => {
  await withRestoreSimulation({}, async (fixture) => {
    const first = await createSource(fixture, [
      ...FEW_KEYS,
      ...WRITE_CONTENTS.slice(0, 4).map((argv) => [...argv]),
    ]);
    await fixture.query('orders', [['FLUSHDB'], ['FUNCTION', 'FLUSH'], ['SET', 'd', '4']]);
    const second = await fixture.capture('orders');
    for (const name of ['old', 'default'])
      for (const step of ['reset', 'compare', 'release'] as const) {
        before(fixture, step, () => Promise.reject(new Error('interrupted')));
        await assert.rejects(fixture.restore(first, name), /interrupted.*cancel-restore/);
        const commands = [
          ['GET', 'a'],
          ['SET', 'a', '1'],
          ['DBSIZE'],
          ['FLUSHALL'],
          ['FT._LIST'],
          ['BLPOP', 'list', '0'],
        ];
        assert.deepEqual(
          await fixture.run(fixture.send(name, commands)),
          commands.map(() => LOADING),
        );
      }
    assert.equal(fixture.manager.risks().filter(({ kind }) => kind === 'restoring').length, 2);
    await assert.rejects(fixture.restore(await fixture.capture('old'), 'copy'), /was itself being restored/);
    // A backup contains the fences, but not PM's mark.
    await fixture.run(fixture.cluster.api.finish(0, fixture.table('default').restoreId!));
    await fixture.run(cancelLoad(fixture.cluster, 'default'));
    await fixture.restore(second, 'old');
    const contents = [['KEYS', '*'], ['FT._LIST'], ['FUNCTION', 'LIST']];
    assert.deepEqual(await fixture.query('old', contents), [['d'], [], []]);
    assert.deepEqual(await fixture.query('0', contents), [[], [], []]);
  });
});

test('neither a replaced restore nor delayed commands change a finished table', async () => {
  await withRestoreSimulation({}, async (fixture) => {
    const source = await createSource(fixture);
    before(fixture, 'put', () => fixture.startRestore(source, 'old'));
    await assert.rejects(fixture.restore(source, 'old'), /replaced by another/);
    await fixture.query('old', [
      ['DEL', 'a'],
      ['SET', 'b', 'new'],
    ]);
    for (const request of fixture.requests)
      for (const handler of fixture.handlers.values()) await fixture.run(handler(request));
    assert.deepEqual(await fixture.query('old', [['MGET', 'a', 'b', 'c']]), [[null, 'new', '3']]);
  });
});

test('a lost write fails the restore, and a malformed piece is never logged', async () => {
  await withRestoreSimulation({}, async (fixture) => {
    const source = await createSource(fixture);
    fixture.intercept = async ({ step, keys }) =>
      step === 'put' && keys.some((key) => `${key}` === 'a') ? 'drop' : undefined;
    await assert.rejects(fixture.restore(source, 'old'), /differs from the backup/);
    const { tableId, restoreId } = fixture.table('old');
    const slots = new TargetSlots(fixture.cluster, fixture.manager.topology!, tableId, restoreId!);
    const piece = { key: Buffer.from('key'), piece: Buffer.from([1, 1, 9, 0]) };
    await assert.rejects(fixture.run(slots.sendPieces('put', [piece])), /unsupported record version/);
  });
});

test('keys and fields expire at their original times, and the size limit applies only after the load', async () => {
  await withRestoreSimulation({}, async (fixture) => {
    const large = 'v'.repeat(100_000);
    const source = await createSource(
      fixture,
      [
        ['SET', 'before', large, 'EX', '3'],
        ['SET', 'during', large, 'EX', '7'],
        ['HSET', 'hash', 'gone', large, 'kept', large],
        ['HEXPIRE', 'hash', '3', 'FIELDS', '1', 'gone'],
      ],
      1,
    );
    const { env } = fixture.cluster;
    await fixture.run(pause(env, 3000));
    before(fixture, 'put', () => pause(env, 5000));
    const { keys, expiredKeys } = await fixture.restore(source, 'old');
    assert.deepEqual([keys, expiredKeys], [1, 2]);
    assert.deepEqual(await fixture.query('old', [['HKEYS', 'hash']]), [['kept']]);
    const table = { ...source.table, sizeLimitBytes: 1000, evictionPolicy: 'allkeys-lru' } as const;
    before(fixture, 'compare', () => pause(env, 3000));
    assert.equal((await fixture.restore({ ...source, table }, 'cache')).keys, 1);
    await fixture.run(pause(env, 3000));
    assert.deepEqual(await fixture.query('cache', [['DBSIZE']]), [0]);
  });
});
