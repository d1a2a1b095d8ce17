/** Runs both ends of the prefetch ring in one thread, so that the test decides when the storage thread gets its turn. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { NOT_READY, type ReadOptions } from '../../src/storage/engine/engine.js';
import { CELLS } from '../../src/storage/thread/prefetch-ring.js';
import { Prefetcher, PrefetchServer } from '../../src/storage/thread/prefetcher.js';
import { runs } from '../property-runs.js';
import { nextTurn, rowNumbers } from './values/harness.js';

const [MISSING, LARGE, LONG_KEY, UNREADABLE] = [1001, 1002, 1003, 1004];
const keyOf = (row: number) => Buffer.from(`${row}`.padEnd(row === LONG_KEY ? 5000 : 0));

class Harness {
  version = 0;
  wakes = 0;
  hostReads: number[] = [];
  /** Runs while the thread is in the middle of a read. */
  interrupt: (() => void) | undefined;
  readonly host = new Prefetcher(
    {
      getNow: (key, options) => {
        const row = Number(key.toString());
        this.hostReads.push(row);
        return row === UNREADABLE ? NOT_READY : this.valueOf(row, options);
      },
    },
    () => this.wakes++,
  );
  readonly thread = new PrefetchServer(this.host.ring, {
    getNow: (key, options) => {
      const row = Number(key.toString());
      const value = this.valueOf(row, options);
      const { interrupt } = this;
      this.interrupt = undefined;
      interrupt?.();
      if (row === UNREADABLE) throw new Error('corrupt');
      return value;
    },
  });

  valueOf(row: number, options?: ReadOptions) {
    const head = `${row} ${this.version};`;
    return row === MISSING
      ? undefined
      : Buffer.from(head.padEnd(options?.headOnly ? 0 : row === LARGE ? 5000 : 50));
  }

  add(rows: readonly number[], headOnly = false) {
    for (const row of rows) this.host.add(keyOf(row), { headOnly });
  }

  write() {
    this.version++;
    this.host.discardAll();
  }

  /** Checks the results, and returns the rows that the host has read itself. */
  read(rows: readonly number[], headOnly = false) {
    this.hostReads = [];
    let at = 0;
    for (const row of rows) {
      const value = this.host.getNow(keyOf(row), { headOnly });
      if (value === NOT_READY) break;
      const isHead = headOnly && value?.at(-1) === ';'.charCodeAt(0);
      assert.deepEqual(value, this.valueOf(rows[at++]!, { headOnly: isHead }));
    }
    assert.equal(at, rows.includes(UNREADABLE) ? rows.indexOf(UNREADABLE) : rows.length);
    return this.hostReads;
  }
}

test('the host reads only what the thread could not', () => {
  const harness = new Harness();
  const rows = [1, MISSING, LARGE, 2, LONG_KEY, 3, UNREADABLE];
  harness.add(rows);
  harness.add([4], true);
  harness.thread.run();
  assert.deepEqual(harness.read([4, 5, ...rows]), [4, 5, LARGE, LONG_KEY, UNREADABLE]);
  assert.deepEqual(harness.read([4, 1], true), []);
});

test('a result that the thread read before a write is not used after it', () => {
  const harness = new Harness();
  harness.add([1, 2]);
  harness.interrupt = () => harness.write();
  harness.thread.run();
  assert.deepEqual(harness.read([1, 2]), [1, 2]);
});

test('a host that catches up takes over the next keys, and leaves the rest to the thread', () => {
  const harness = new Harness();
  harness.add(rowNumbers(6));
  harness.interrupt = () => harness.read([0]);
  harness.thread.run();
  assert.deepEqual(harness.read(rowNumbers(6)), [1, 2]);
});

test('single reads do not wake the thread, and a burst wakes it once', () => {
  const harness = new Harness();
  for (const row of rowNumbers(20)) {
    harness.add([row]);
    harness.read([row]);
  }
  assert.equal(harness.wakes, 0);
  for (const wakes of [1, 2]) {
    harness.add(rowNumbers(20));
    assert.equal(harness.wakes, wakes);
    harness.thread.run();
  }
});

test('a full ring keeps its oldest keys, until it is clear that nobody will read them', async () => {
  const harness = new Harness();
  const serveAll = async () => {
    harness.thread.run();
    for (let turn = 0; turn < CELLS; turn++) await nextTurn();
  };
  harness.add(rowNumbers(CELLS + 10));
  await serveAll();
  assert.deepEqual(harness.read([0, CELLS]), [CELLS]);
  for (let round = 0; round < 9; round++) harness.add(rowNumbers(CELLS, 2000));
  await serveAll();
  assert.deepEqual(harness.read([1, 2100]), [1]);
});

test('no interleaving changes a result', async () => {
  const rows = fc.array(
    fc.oneof(fc.nat(30), fc.nat(600), fc.constantFrom(MISSING, LARGE, LONG_KEY, UNREADABLE)),
    {
      maxLength: 300,
      size: 'max',
    },
  );
  const step = fc.record({ kind: fc.constantFrom('add', 'read', 'write'), rows, headOnly: fc.boolean() });
  const property = fc.property(fc.array(fc.tuple(fc.array(step), fc.array(step))), (turns) => {
    const harness = new Harness();
    for (const [before, during] of turns) {
      const errors: unknown[] = [];
      for (const { kind, rows, headOnly } of before) harness[kind](rows, headOnly);
      // The thread would swallow a failed assertion.
      harness.interrupt = () => {
        try {
          for (const { kind, rows, headOnly } of during) harness[kind](rows, headOnly);
        } catch (error) {
          errors.push(error);
        }
      };
      harness.thread.run();
      assert.deepEqual(errors, []);
    }
    harness.thread.close();
  });
  await fc.assert(property, { numRuns: runs(50) });
});
