/** Tests behavior of the LevelDB engine beyond the common engine contract. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { test } from 'node:test';
import { openEngineDirectory } from '../../src/storage/engine/engine-directory.js';
import { MAPPED_BYTES_MAX, openLevelEngine } from '../../src/storage/engine/level-engine.js';
import { temporaryDirectory } from '../../testkit/directories.js';

test('an engine with large tables pauses writes until the onLargeTables callback completes', async (t) => {
  const directory = temporaryDirectory(t);
  let resolve = (): void => {};
  const promise = new Promise<void>((resolved) => {
    resolve = resolved;
  });
  let notifications = 0;
  const engine = await openLevelEngine(directory, {
    writeBufferBytes: 64 * 1024,
    onLargeTables: () => {
      notifications++;
      return promise;
    },
  });
  const write = (row: number): Promise<void> =>
    engine.write([{ kind: 'put', key: Buffer.from(`key ${row}`), value: randomBytes(256 * 1024) }], {
      sync: false,
    });
  let row = 0;
  while (notifications === 0 && row < 2000) await write(row++);
  assert.equal(notifications, 1);
  let written = false;
  const writing = write(row).then(() => {
    written = true;
  });
  assert.ok((await engine.get(Buffer.from('key 0'))) !== undefined, 'reads continue');
  assert.equal(written, false);
  resolve();
  await writing;
  assert.ok((await engine.get(Buffer.from(`key ${row}`))) !== undefined);
  assert.equal(notifications, 1);
  await engine.close();
});

test('a keys-only iterator returns full steps, regardless of value size', async (t) => {
  const directory = temporaryDirectory(t);
  const engine = await openLevelEngine(directory);
  const keys = Array.from({ length: 300 }, (_, at) => Buffer.from(`key:${1000 + at}`));
  const value = Buffer.alloc(2000);
  await engine.write(
    keys.map((key) => ({ kind: 'put', key, value })),
    { sync: false },
  );
  const rows = engine.iterate({ from: Buffer.from('key:'), to: Buffer.from('key;'), keysOnly: true });
  assert.equal((await rows.next(200)).length, 200);
  assert.equal((await rows.next(200)).length, 100);
  await rows.close();
  await engine.close();
});

test('onLargeTables is called once per open, either while the tables grow or before opening', async (t) => {
  const directory = temporaryDirectory(t);
  const rowBytes = 1024 * 1024;
  let notifications = 0;
  const options = { writeBufferBytes: rowBytes, onLargeTables: async () => void notifications++ };
  const fill = async (): Promise<void> => {
    const engine = await openEngineDirectory(directory, options);
    for (let row = 0; row <= MAPPED_BYTES_MAX / rowBytes + 16; row++)
      await engine.write([{ kind: 'put', key: Buffer.from(`key ${row}`), value: randomBytes(rowBytes) }], {
        sync: false,
      });
    await engine.close();
  };
  await fill();
  assert.equal(notifications, 1, 'called while the tables grew');
  await fill();
  assert.equal(notifications, 2, 'called on open, and not again during writes');
});
