/** Contract tests that every engine must pass, and tests of the in-memory engine's crash simulation. */

import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { seededRandom } from '../../src/runtime/random.js';
import { isVersionKey, withChecksums } from '../../src/storage/engine/checksum-engine.js';
import type { Engine, EngineIterator, EngineRange, EngineWrite } from '../../src/storage/engine/engine.js';
import { openLevelEngine } from '../../src/storage/engine/level-engine.js';
import { MemoryEngine } from '../../src/storage/engine/memory-engine.js';
import { readFirstRows, readNextRows } from '../../src/storage/engine/rows.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { openThreaded } from './threaded.js';
import { TINY_SETTINGS, ValueLogDisk } from './values/harness.js';

/** The engine under test. `reopen` closes it cleanly and opens it again. */
interface Subject {
  readonly engine: Engine;
  reopen(): Promise<Engine>;
}

function withLevelEngine(run: (subject: Subject) => Promise<void>): Promise<void> {
  return withDirectory((root) => openLevelEngine(join(root, 'deep', 'engine')), run);
}

function withThreadedEngine(run: (subject: Subject) => Promise<void>): Promise<void> {
  return withDirectory(openThreaded, run);
}

async function withDirectory(
  open: (root: string) => Promise<Engine>,
  run: (subject: Subject) => Promise<void>,
): Promise<void> {
  const root = temporaryDirectory();
  let engine = await open(root);
  const reopen = async (): Promise<Engine> => {
    await engine.close();
    engine = await open(root);
    return engine;
  };
  try {
    await run({ engine, reopen });
  } finally {
    await engine.close();
    await rm(root, { recursive: true });
  }
}

async function withMemoryEngine(run: (subject: Subject) => Promise<void>): Promise<void> {
  const engine = new MemoryEngine();
  const reopen = async (): Promise<Engine> => {
    await engine.close();
    return engine.reopen();
  };
  await run({ engine, reopen });
}

async function withChecksumEngine(run: (subject: Subject) => Promise<void>): Promise<void> {
  const memory = new MemoryEngine();
  const engine = withChecksums(memory);
  const reopen = async (): Promise<Engine> => {
    await engine.close();
    return withChecksums(memory.reopen());
  };
  await run({ engine, reopen });
}

/** Every value that is not empty is stored in the log. */
async function withValueLogEngine(run: (subject: Subject) => Promise<void>): Promise<void> {
  const disk = new ValueLogDisk({ ...TINY_SETTINGS, valueBytesMin: 1 });
  const engine = await disk.open();
  const reopen = async (): Promise<Engine> => {
    await engine.close();
    return disk.open();
  };
  await run({ engine, reopen });
}

const put = (key: string | Buffer, value: string): EngineWrite => ({
  kind: 'put',
  key: Buffer.from(key as string),
  value: Buffer.from(value),
});
const remove = (key: string): EngineWrite => ({ kind: 'delete', key: Buffer.from(key) });
const synced = { sync: true };
const unsynced = { sync: false };

async function text(engine: Engine, key: string): Promise<string | undefined> {
  return (await engine.get(Buffer.from(key)))?.toString();
}

/** Writes more data than one iterator step reads. */
async function writeLarge(
  engine: Engine,
): Promise<{ readonly keys: readonly string[]; readonly range: EngineRange }> {
  const keys = Array.from({ length: 300 }, (_, at) => `key:${1000 + at}`);
  await engine.write(
    keys.map((key) => put(key, 'v'.repeat(5000))),
    synced,
  );
  return { keys, range: { from: Buffer.from('key:'), to: Buffer.from('key;') } };
}

async function drain(iterator: EngineIterator, count: number, steps: number[] = []): Promise<string[]> {
  const keys: string[] = [];
  for (let page = await iterator.next(count); page.length > 0; page = await iterator.next(count)) {
    assert.ok(page.length <= count);
    steps.push(page.length);
    for (const [key] of page) if (!isVersionKey(key)) keys.push(key.toString('latin1'));
  }
  await iterator.close();
  return keys;
}

for (const [name, withEngine] of [
  ['level', withLevelEngine],
  ['memory', withMemoryEngine],
  ['sealed', withChecksumEngine],
  ['value log', withValueLogEngine],
  ['threaded', withThreadedEngine],
] as const) {
  test(`${name}: the puts and deletes of a batch are all applied`, () =>
    withEngine(async ({ engine }) => {
      await engine.write([put('a', '1'), put('b', '2')], synced);
      await engine.write([put('a', '3'), remove('b'), put('c', ''), remove('missing')], unsynced);
      assert.equal(await text(engine, 'a'), '3');
      assert.equal(await text(engine, 'b'), undefined);
      assert.equal(await text(engine, 'c'), '', 'an empty value is a value');
      const many = await engine.getMany(['c', 'b', 'a'].map((key) => Buffer.from(key)));
      assert.deepEqual(
        many.map((value) => value?.toString()),
        ['', undefined, '3'],
      );
      assert.deepEqual(await engine.getMany([]), []);
    }));

  test(`${name}: within a batch the later write of a key wins`, () =>
    withEngine(async ({ engine }) => {
      await engine.write([put('a', '1'), remove('a'), put('b', '1'), put('b', '2'), remove('c')], synced);
      assert.equal(await text(engine, 'a'), undefined);
      assert.equal(await text(engine, 'b'), '2');
    }));

  test(`${name}: an iterator step may be short, and only an empty step means the end`, () =>
    withEngine(async ({ engine }) => {
      const { keys, range } = await writeLarge(engine);
      let shortSteps = 0;
      for (const count of [1, 7, 299, 300, 1000]) {
        const steps: number[] = [];
        assert.deepEqual(await drain(engine.iterate(range), count, steps), keys);
        shortSteps += steps.slice(0, -1).filter((rows) => rows < count).length;
      }
      assert.ok(shortSteps > 0, 'the test needs at least one short step');
      const firstOf = (limit: number): Promise<string[]> => readFirstRows(engine, range, limit, String);
      assert.deepEqual(await firstOf(299), keys.slice(0, 299));
      assert.deepEqual(await firstOf(301), keys);
    }));

  test(`${name}: keys sort bytewise, and a range includes its start but not its end`, () =>
    withEngine(async ({ engine }) => {
      const keys = [[0], [0, 0], [0, 255], [1], [127], [128], [255], [255, 0]].map((key) => Buffer.from(key));
      const shuffled = [5, 2, 7, 0, 3, 6, 1, 4].map((i) => put(keys[i]!, 'x'));
      await engine.write(shuffled, synced);
      const all = await drain(engine.iterate({ from: Buffer.from([0]), to: Buffer.from([255, 255]) }), 3);
      assert.deepEqual(
        // The value log adds rows of its own to the key range that is reserved for the node.
        name === 'value log' ? all.filter((key) => !key.startsWith('\0\0\0\0')) : all,
        keys.map((key) => key.toString('latin1')),
      );
      const some = await drain(engine.iterate({ from: Buffer.from([0, 255]), to: Buffer.from([128]) }), 100);
      assert.deepEqual(
        some,
        keys.slice(2, 5).map((key) => key.toString('latin1')),
      );
    }));

  for (const isBackwards of [false, true]) {
    test(`${name}: an iterator resumes after its last key and sees later writes${isBackwards ? ', backwards' : ''}`, () =>
      withEngine(async ({ engine }) => {
        const [a, b, c, d, e] = (isBackwards ? 'edcba' : 'abcde').split('') as [
          string,
          string,
          string,
          string,
          string,
        ];
        await engine.write([put(b, 'old'), put(c, 'old'), put(d, 'old')], synced);
        const range = { from: Buffer.from('a'), to: Buffer.from('z') };
        const iterator = engine.iterate(isBackwards ? { ...range, isBackwards } : range);
        const next = (count: number): Promise<string[]> =>
          readNextRows(iterator, count, (key, value) => `${key}=${value}`);
        assert.deepEqual(await next(1), [`${b}=old`]);
        await engine.write([put(a, 'new'), put(b, 'new'), put(c, 'new'), remove(d), put(e, 'new')], synced);
        assert.deepEqual(await next(10), [`${c}=new`, `${e}=new`]);
        await engine.write([put(isBackwards ? 'a' : 'y', 'late')], synced);
        assert.deepEqual(await iterator.next(10), [], 'an exhausted iterator stays exhausted');
        await iterator.close();
      }));
  }

  test(`${name}: an empty batch is allowed and an empty range is empty`, () =>
    withEngine(async ({ engine }) => {
      await engine.write([], synced);
      await engine.write([], unsynced);
      assert.deepEqual(await drain(engine.iterate({ from: Buffer.from('b'), to: Buffer.from('b') }), 5), []);
      assert.deepEqual(
        await drain(engine.iterate({ from: Buffer.from([0]), to: Buffer.from([255]) }), 5),
        [],
      );
    }));

  test(`${name}: a clean shutdown keeps both synced and unsynced writes`, () =>
    withEngine(async ({ engine, reopen }) => {
      await engine.write([put('synced', '1')], synced);
      await engine.write([put('unsynced', '2')], unsynced);
      const again = await reopen();
      assert.equal(await text(again, 'synced'), '1');
      assert.equal(await text(again, 'unsynced'), '2');
    }));

  test(`${name}: the caller may reuse its buffers after a write`, () =>
    withEngine(async ({ engine }) => {
      const key = Buffer.from('key');
      const value = Buffer.from('value');
      const written = engine.write([{ kind: 'put', key, value }], synced);
      await written;
      value.fill(0);
      key.fill(0);
      assert.equal(await text(engine, 'key'), 'value');
    }));
}

test('memory: a synced batch survives a crash, and any subset of the unsynced batches may survive', async () => {
  const outcomes = new Set<string>();
  for (let seed = 0; seed < 200; seed++) {
    const engine = new MemoryEngine();
    await engine.write([put('before', '1'), put('over', 'old')], unsynced);
    await engine.write([put('synced', '1')], synced);
    await engine.write([put('x', '1'), put('y', '1')], unsynced);
    await engine.write([put('z', '1')], unsynced);
    const after = engine.crash(seededRandom(seed));
    assert.equal(await text(after, 'synced'), '1');
    assert.equal(await text(after, 'before'), (await text(after, 'over')) && '1', 'a batch is atomic');
    assert.equal(await text(after, 'x'), await text(after, 'y'), 'a batch is atomic');
    const x = await text(after, 'x');
    outcomes.add(`${await text(after, 'before')} ${x} ${await text(after, 'z')}`);
    assert.equal(
      await text(after.crash(seededRandom(seed + 1)), 'x'),
      x,
      'data that survived one crash survives the next',
    );
  }
  assert.equal(outcomes.size, 8, 'every subset of the three unsynced batches occurs');
});

test('memory: surviving batches are applied in write order', async () => {
  for (let seed = 0; seed < 20; seed++) {
    const engine = new MemoryEngine();
    await engine.write([put('a', 'first')], unsynced);
    await engine.write([put('a', 'second')], synced);
    assert.equal(await text(engine.crash(seededRandom(seed)), 'a'), 'second');
  }
});

test('memory: a process kill keeps completed writes, and may keep writes in flight', async () => {
  const found = new Set<string | undefined>();
  for (let seed = 0; seed < 20; seed++) {
    const operations: (() => void)[] = [];
    const engine = new MemoryEngine((_label, run) => operations.push(run));
    void engine.write([put('written', '1')], unsynced);
    for (const operation of operations.splice(0)) operation();
    void engine.write([put('under way', '1')], synced);
    const after = engine.kill(seededRandom(seed)).reopen((_label, run) => queueMicrotask(run));
    assert.equal(await text(after, 'written'), '1');
    const inFlight = await text(after, 'under way');
    found.add(inFlight);
    // The restarted process may have acted on this value, so a later crash must not change it.
    assert.equal(await text(after.crash(seededRandom(seed)), 'under way'), inFlight);
  }
  assert.deepEqual(found, new Set([undefined, '1']));
});

test('memory: a write in flight at a crash never completes, but may have been applied', async () => {
  const found = new Set<string | undefined>();
  for (let seed = 0; seed < 20; seed++) {
    const operations: (() => void)[] = [];
    const engine = new MemoryEngine((_label, run) => operations.push(run));
    let completed = false;
    void engine.write([put('a', '1')], synced).then(() => {
      completed = true;
    });
    const after = engine.crash(seededRandom(seed), (_label, run) => queueMicrotask(run));
    for (const operation of operations) operation();
    await Promise.resolve();
    assert.equal(completed, false);
    found.add(await text(after, 'a'));
  }
  assert.deepEqual(found, new Set([undefined, '1']));
});
