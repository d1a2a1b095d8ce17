/**
 * Tests the simulated disk. After a power loss it must keep all synced data, and no more than was written.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../src/runtime/random.js';
import { type CrashMode, SimFiles } from '../sim/sim-files.js';

const modes: readonly CrashMode[] = ['drop', 'torn', 'scattered'];

test('synced bytes and synced names survive every crash', async () => {
  for (const mode of modes) {
    for (let seed = 0; seed < 50; seed++) {
      const files = new SimFiles();
      const file = await files.create('log/a');
      await file.append([Buffer.from('durable')]);
      await file.sync();
      await files.syncDirectory('log');
      await file.append([Buffer.alloc(2000, 7)]);
      files.crash(seededRandom(seed), mode);
      const recovered = await files.incarnation().readFile('log/a');
      assert.equal(recovered?.subarray(0, 7).toString(), 'durable');
      if (mode === 'drop') assert.equal(recovered?.length, 7);
    }
  }
});

test('a file whose directory is not synced may vanish, even if its data is synced', async () => {
  const files = new SimFiles();
  const file = await files.create('log/a');
  await file.append([Buffer.from('synced')]);
  await file.sync();
  files.crash(seededRandom(1), 'drop');
  assert.deepEqual(await files.incarnation().list('log'), []);
});

test('an unsynced removal is undone', async () => {
  const files = new SimFiles();
  await (await files.create('log/a')).close();
  await files.syncDirectory('log');
  await files.remove('log/a');
  files.crash(seededRandom(1), 'drop');
  assert.deepEqual(await files.incarnation().list('log'), ['a']);
});

test('torn tails vary in length and may contain garbage or zeros', async () => {
  const lengths = new Set<number>();
  let garbled = 0;
  for (let seed = 0; seed < 100; seed++) {
    const files = new SimFiles();
    const file = await files.create('a');
    await files.syncDirectory('.');
    await file.append([Buffer.alloc(1000, 7)]);
    files.crash(seededRandom(seed), 'torn');
    const recovered = (await files.incarnation().readFile('a'))!;
    lengths.add(recovered.length);
    if (recovered.some((byte) => byte !== 7 && byte !== 0)) garbled += 1;
  }
  assert.ok(lengths.size > 50);
  assert.ok(garbled > 10 && garbled < 90);
});

test('an atomically written file is old or new after a crash at any disk operation', async () => {
  for (let crashAt = 1; crashAt <= 4; crashAt++) {
    for (let seed = 0; seed < 10; seed++) {
      const first = new SimFiles();
      await first.writeFileAtomic('topology', Buffer.from('old'));
      let operations = 0;
      const files = first.incarnation((_label, run) => {
        if (++operations === crashAt) files.crash(seededRandom(seed), 'torn');
        else queueMicrotask(run);
      });
      void files.writeFileAtomic('topology', Buffer.from('new'));
      await new Promise((resolve) => setImmediate(resolve));
      const recovered = (
        await files.incarnation((_label, run) => queueMicrotask(run)).readFile('topology')
      )?.toString();
      assert.ok(recovered === 'old' || recovered === 'new', recovered);
    }
  }
});

test('an operation in flight at a crash never completes', async () => {
  const files = new SimFiles();
  const file = await files.create('a');
  let completed = false;
  void file.append([Buffer.from('x')]).then(() => {
    completed = true;
  });
  files.crash(seededRandom(1), 'drop');
  await new Promise((resolve) => setImmediate(resolve));
  assert.equal(completed, false);
});

test('a full disk reports its free space and rejects appends', async () => {
  const files = new SimFiles();
  files.capacityBytes = 100;
  const file = await files.create('a');
  await file.append([Buffer.alloc(90)]);
  assert.equal(await files.freeBytes(), 10);
  await assert.rejects(file.append([Buffer.alloc(11)]), { code: 'ENOSPC' });
});
