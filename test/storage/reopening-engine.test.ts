/**
 * Tests that an engine is reopened after a full disk once space is available. Reads continue meanwhile, and
 * no acknowledged batch is lost.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLog } from '../../src/runtime/env.js';
import { DiskFull } from '../../src/storage/disk-full.js';
import type { Engine, EngineBatch, EngineWrite } from '../../src/storage/engine/engine.js';
import { MemoryEngine } from '../../src/storage/engine/memory-engine.js';
import { EngineReopened, openReopeningEngine } from '../../src/storage/engine/reopening-engine.js';
import { readNextRows } from '../../src/storage/engine/rows.js';

const REOPEN_FREE_BYTES = 100;

/**
 * Behaves like LevelDB: after a write fails on a full disk, all writes fail until the database is reopened.
 */
class FakeDatabase {
  content = new MemoryEngine();
  freeBytes = 1000;
  opened = 0;
  /** An error to inject into the next write. */
  failure: Error | undefined;
  writesInFlight = 0;
  private broken = false;
  private isOpen = false;

  open = async (): Promise<Engine> => {
    assert.equal(this.isOpen, false, 'the database must be closed before it is reopened');
    if (this.freeBytes < REOPEN_FREE_BYTES) throw diskFullError();
    this.opened++;
    this.isOpen = true;
    this.broken = false;
    const { content } = this;
    const mustBeOpen = (): void => assert.ok(this.isOpen, 'used while it is closed');
    return {
      get: (key) => {
        mustBeOpen();
        return content.get(key);
      },
      getMany: (keys) => {
        mustBeOpen();
        return content.getMany(keys);
      },
      write: (batch, options) => this.write(batch, options),
      iterate: (range) => content.iterate(range),
      close: async () => {
        this.isOpen = false;
      },
    };
  };

  private async write(batch: EngineBatch, options: { readonly sync: boolean }): Promise<void> {
    assert.equal(this.writesInFlight, 0, 'one write at a time');
    assert.ok(this.isOpen);
    this.writesInFlight++;
    await Promise.resolve();
    this.writesInFlight--;
    const { failure } = this;
    this.failure = undefined;
    if (failure !== undefined) throw failure;
    this.broken ||= this.freeBytes <= 0;
    if (this.broken) {
      // Consume part of the batch, as a partial write would.
      for (const _first of batch) break;
      throw diskFullError();
    }
    await this.content.write(batch, options);
  }
}

function diskFullError(): Error {
  return new Error('batch failed', {
    cause: new Error('IO error: /data/engine/000005.log: No space left on device'),
  });
}

/** Opens the engine under test, with timers that fire as soon as the event loop is idle. */
function openEngine(database: FakeDatabase): Promise<Engine> {
  const after = (_ms: number, run: () => void) => {
    const timer = setImmediate(run);
    return { cancel: () => clearImmediate(timer) };
  };
  return openReopeningEngine({
    env: { after, log: silentLog },
    open: database.open,
    freeBytes: async () => database.freeBytes,
    reopenFreeBytesMin: REOPEN_FREE_BYTES,
  });
}

const put = (key: string, value: string): EngineWrite => ({
  kind: 'put',
  key: Buffer.from(key),
  value: Buffer.from(value),
});
const text = (value: Buffer | undefined): string | undefined => value?.toString();
const settle = async (): Promise<void> => {
  for (let i = 0; i < 20; i++) await new Promise((resolve) => setImmediate(resolve));
};

test('a write waits on a full disk while reads continue, and completes once space is available', async () => {
  const database = new FakeDatabase();
  const engine = await openEngine(database);
  await engine.write([put('a', '1')], { sync: true });
  database.freeBytes = 0;
  const done: string[] = [];
  const writes = ['b', 'c'].map((key) =>
    engine.write([put(key, '2')], { sync: true }).then(() => done.push(key)),
  );
  await settle();
  assert.deepEqual(done, []);
  assert.equal(text(await engine.get(Buffer.from('a'))), '1', 'reads continue');
  assert.equal(await engine.get(Buffer.from('b')), undefined);
  database.freeBytes = REOPEN_FREE_BYTES - 1;
  await settle();
  assert.equal(database.opened, 1, 'the engine is not closed until there is enough space to reopen it');
  database.freeBytes = 1000;
  await Promise.all(writes);
  assert.equal(database.opened, 2);
  assert.deepEqual((await engine.getMany(['a', 'b', 'c'].map((key) => Buffer.from(key)))).map(text), [
    '1',
    '2',
    '2',
  ]);
});

test('a lazily generated batch is generated again when its write is retried', async () => {
  const database = new FakeDatabase();
  const engine = await openEngine(database);
  let iterations = 0;
  const rows: EngineBatch = {
    *[Symbol.iterator]() {
      iterations++;
      for (const key of ['a', 'b', 'c']) yield put(key, '1');
    },
  };
  database.freeBytes = 0;
  const written = engine.write(rows, { sync: true });
  await settle();
  database.freeBytes = 1000;
  await written;
  assert.equal(iterations, 2);
  const found = await engine.getMany(['a', 'b', 'c'].map((key) => Buffer.from(key)));
  assert.deepEqual(found.map(text), ['1', '1', '1']);
});

test('a write with whenFull set to reject fails with DiskFull, and the engine is still reopened', async () => {
  const database = new FakeDatabase();
  const engine = await openEngine(database);
  database.freeBytes = 0;
  await assert.rejects(engine.write([put('a', '1')], { sync: true, whenFull: 'reject' }), DiskFull);
  await assert.rejects(engine.write([put('a', '1')], { sync: true, whenFull: 'reject' }), DiskFull);
  database.freeBytes = 1000;
  await settle();
  await engine.write([put('a', '2')], { sync: true, whenFull: 'reject' });
  assert.equal(text(await engine.get(Buffer.from('a'))), '2');
});

test('an iterator from before the reopen fails, and a new iterator sees all rows', async () => {
  const database = new FakeDatabase();
  const engine = await openEngine(database);
  const range = { from: Buffer.from('a'), to: Buffer.from('z') };
  await engine.write([put('a', '1'), put('b', '1')], { sync: true });
  const before = engine.iterate(range);
  assert.equal((await before.next(1)).length, 1);
  database.failure = diskFullError();
  await engine.write([put('c', '1')], { sync: true });
  await assert.rejects(before.next(1), EngineReopened);
  await before.close();
  const after = engine.iterate(range);
  assert.equal((await readNextRows(after, 10, (key) => key)).length, 3);
  await after.close();
});

test('other write errors are fatal', async () => {
  const database = new FakeDatabase();
  const engine = await openEngine(database);
  database.failure = new Error('IO error: Input/output error');
  await assert.rejects(engine.write([put('a', '1')], { sync: true }), /Input\/output/);
  assert.equal(database.opened, 1);
});

test('fails if the reopened engine has lost an acknowledged batch', async () => {
  const database = new FakeDatabase();
  const engine = await openEngine(database);
  await engine.write([put('a', '1')], { sync: true });
  database.content = new MemoryEngine();
  database.failure = diskFullError();
  await assert.rejects(engine.write([put('b', '1')], { sync: true }), /lost a batch/);
});

test('stopWaiting rejects the writes that wait for disk space', async () => {
  const database = new FakeDatabase();
  const engine = await openEngine(database);
  database.freeBytes = 0;
  const waiting = assert.rejects(engine.write([put('a', '1')], { sync: true }), DiskFull);
  await settle();
  engine.stopWaiting?.();
  await waiting;
  await engine.close();
});
