/** Tests that concurrent reads are batched, and that each caller gets its own rows. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { ReadBatcher } from '../../src/storage/engine/read-batcher.js';

const keysOf = (...names: readonly string[]): Buffer[] => names.map((name) => Buffer.from(name));
const textsOf = (rows: readonly (Buffer | undefined)[]) => rows.map((row) => row?.toString());

/** A store whose reads complete only when the test ends them. */
class SlowStore {
  readonly reads: { readonly keys: readonly string[]; end(reason?: Error): void }[] = [];
  readonly batcher = new ReadBatcher(
    (keys) =>
      new Promise((resolve, reject) => {
        const names = keys.map((key) => key.toString());
        const rows = names.map((name) =>
          name.startsWith('no ') ? undefined : Buffer.from(`value of ${name}`),
        );
        this.reads.push({
          keys: names,
          end: (reason) => (reason === undefined ? resolve(rows) : reject(reason)),
        });
      }),
  );
  /** Completes reads one by one until none is pending, and returns their number. */
  async endAll(): Promise<number> {
    let ended = 0;
    for (await turn(); ended < this.reads.length; await turn()) this.reads[ended++]!.end();
    return ended;
  }
}

test('reads from one loop iteration are batched, and each caller gets its rows in order', async () => {
  const store = new SlowStore();
  const pending = [keysOf('a'), keysOf('b', 'no c', 'a'), keysOf(), keysOf('d')].map((keys) =>
    store.batcher.get(keys),
  );
  await turn();
  assert.deepEqual(
    store.reads.map(({ keys }) => keys),
    [['a', 'b', 'no c', 'a', 'd']],
  );
  await store.endAll();
  assert.deepEqual((await Promise.all(pending)).map(textsOf), [
    ['value of a'],
    ['value of b', undefined, 'value of a'],
    [],
    ['value of d'],
  ]);
});

test('a single read does not wait for an earlier one', async () => {
  const store = new SlowStore();
  const first = store.batcher.get(keysOf('a'));
  await turn();
  const second = store.batcher.get(keysOf('b'));
  await turn();
  assert.equal(store.reads.length, 2);
  store.reads[1]!.end();
  assert.deepEqual(textsOf(await second), ['value of b']);
  store.reads[0]!.end();
  assert.deepEqual(textsOf(await first), ['value of a']);
});

test('a thousand reads need few batches, and each gets its own row', async () => {
  const store = new SlowStore();
  const names = Array.from({ length: 1000 }, (_, i) => `${i}`);
  const pending = names.map((name) => store.batcher.get(keysOf(name)));
  const reads = await store.endAll();
  assert.ok(reads <= 20, `${reads} reads`);
  const rows = await Promise.all(pending);
  assert.deepEqual(
    rows.flatMap(textsOf),
    names.map((name) => `value of ${name}`),
  );
});

test('a request with many keys returns all of them', async () => {
  const store = new SlowStore();
  const names = Array.from({ length: 500 }, (_, i) => `${i}`);
  const pending = store.batcher.get(keysOf(...names));
  const next = store.batcher.get(keysOf('next'));
  await store.endAll();
  assert.equal((await pending).length, 500);
  assert.deepEqual(textsOf(await next), ['value of next']);
});

test('a failed batch rejects all of its reads, and later reads succeed', async () => {
  const store = new SlowStore();
  const pending = [store.batcher.get(keysOf('a')), store.batcher.get(keysOf('b'))];
  await turn();
  const later = store.batcher.get(keysOf('c'));
  store.reads[0]!.end(new Error('no such luck'));
  for (const one of pending) await assert.rejects(one, /no such luck/);
  await store.endAll();
  assert.deepEqual(textsOf(await later), ['value of c']);
});

test('settled resolves after the last read completes', async () => {
  const store = new SlowStore();
  const replied: string[] = [];
  const pending = Array.from({ length: 200 }, (_, i) =>
    store.batcher.get(keysOf(`${i}`)).then(() => replied.push(`${i}`)),
  );
  const settled = store.batcher.settled().then(() => replied.length);
  await store.endAll();
  assert.equal(await settled, 200);
  await Promise.all(pending);
  await store.batcher.settled();
});
