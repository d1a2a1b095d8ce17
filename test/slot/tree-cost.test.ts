/**
 * Tests the cost of operations on large trees (pages read, written, freed and loaded), and how full the pages
 * are.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../src/runtime/random.js';
import { sortKeepingLast } from '../../src/slot/tree/key-sort.js';
import { OrderedTree, type TreeEntry } from '../../src/slot/tree/ordered-tree.js';
import { PositionalTree } from '../../src/slot/tree/positional-tree.js';
import {
  EMPTY_ROOT,
  PAGE_BYTES_TARGET,
  READ_AHEAD_PAGES_MAX,
  type TreeRoot,
} from '../../src/slot/tree/tree.js';
import { InvariantError } from '../../src/util/assert.js';
import { checkTree, type TreeSummary } from './tree-check.js';
import { type Outcome, PageStore } from './tree-store.js';

const ENTRIES = 30_000;
const keyOf = (n: number): Buffer => Buffer.from(`member:${String(n).padStart(7, '0')}`);
const entryOf = (n: number): TreeEntry => ({ key: keyOf(n), value: Buffer.from('12345678') });

class OrderedHarness {
  readonly store = new PageStore();
  root: TreeRoot = EMPTY_ROOT;

  run<T>(operation: (tree: OrderedTree) => T): Outcome<T> {
    return this.store.warm((pages) => {
      const tree = new OrderedTree(pages, this.root);
      const result = operation(tree);
      this.root = tree.root;
      return result;
    });
  }

  cold<T>(operation: (tree: OrderedTree) => T): Outcome<T> {
    return this.store.cold((pages) => operation(new OrderedTree(pages, this.root)));
  }

  check(): TreeSummary {
    return checkTree(this.store, this.root, { pageBytesTarget: PAGE_BYTES_TARGET, width: 2 }, true);
  }
}

class PositionalHarness {
  readonly store = new PageStore();
  root: TreeRoot = EMPTY_ROOT;

  constructor(readonly target = PAGE_BYTES_TARGET) {}

  run<T>(operation: (tree: PositionalTree) => T): Outcome<T> {
    return this.store.warm((pages) => {
      const tree = new PositionalTree(pages, this.root, this.target);
      const result = operation(tree);
      this.root = tree.root;
      return result;
    });
  }

  check(fill = true): TreeSummary {
    return checkTree(this.store, this.root, { pageBytesTarget: this.target, width: 1 }, fill);
  }
}

function large(): OrderedHarness {
  const tree = new OrderedHarness();
  tree.run((handle) => handle.append(Array.from({ length: ENTRIES }, (_, n) => entryOf(n))));
  return tree;
}

/** Returns the number of leaves that the tree would have if all were full. */
function minLeaves({ leafBytes }: TreeSummary): number {
  return Math.ceil(leafBytes / PAGE_BYTES_TARGET);
}

test('a bulk-loaded tree has full pages, and each page is written once', () => {
  const tree = new OrderedHarness();
  const entries = Array.from({ length: ENTRIES }, (_, n) => entryOf(n));
  const built = tree.run((handle) => handle.append(entries));
  const summary = tree.check();
  assert.deepEqual(
    summary.rows,
    entries.map(({ key, value }) => [key, value]),
  );
  assert.ok(summary.leaves <= 1.05 * minLeaves(summary), `${summary.leaves} leaves`);
  assert.equal(built.written, tree.store.pages.size);
});

test('single inserts in ascending or descending order produce full pages', () => {
  for (const direction of [1, -1]) {
    const tree = new OrderedHarness();
    for (let n = 0; n < 5000; n++)
      tree.run((handle) => handle.put(keyOf(50_000 + direction * n), Buffer.alloc(8)));
    const summary = tree.check();
    assert.ok(summary.leaves <= 1.05 * minLeaves(summary) + 1, `${summary.leaves} leaves`);
  }
});

test('inserts in random order leave pages about two thirds full', () => {
  const tree = new OrderedHarness();
  const random = seededRandom(3);
  for (let n = 0; n < 20_000; n++)
    tree.run((handle) => handle.put(keyOf(random.below(ENTRIES)), Buffer.alloc(8)));
  const summary = tree.check();
  assert.ok(summary.leaves <= 1.6 * minLeaves(summary), `${summary.leaves} leaves`);
});

test('a point operation touches one page per level, an overwrite writes one page, and a no-op writes none', () => {
  const tree = large();
  const { height } = tree.root;
  assert.equal(tree.run((handle) => handle.get(keyOf(777))).reads, height);
  assert.equal(tree.run((handle) => handle.rank(keyOf(777))).reads, height);
  assert.equal(tree.run((handle) => handle.at(17_777)).reads, height);
  assert.ok(tree.run((handle) => handle.countBetween(keyOf(5), keyOf(28_000))).reads <= 2 * height);
  assert.equal(tree.run((handle) => handle.put(keyOf(777), Buffer.from('other'))).written, 1);
  assert.equal(tree.run((handle) => handle.put(keyOf(777), Buffer.from('other'))).written, 0);
  assert.equal(tree.run((handle) => handle.delete(keyOf(778))).written, height);
  assert.equal(tree.run((handle) => handle.put(keyOf(778), Buffer.from('again'))).written, height);
  assert.equal(tree.run((handle) => handle.delete(Buffer.from('nobody'))).written, 0);
  tree.check();
});

test('a short range reads only the path from the root and its own leaves, in either direction', () => {
  const tree = large();
  const bound = tree.root.height + 2;
  assert.ok(tree.run((handle) => [...handle.ascend(15_000, 15_010)]).reads <= bound);
  assert.ok(tree.run((handle) => [...handle.descend(15_000, 15_010)]).reads <= bound);
  const cold = tree.cold((handle) => [...handle.ascend(15_000, 15_010)]);
  assert.equal(cold.result.length, 10);
  assert.ok(cold.loaded <= bound && cold.runs <= bound, `${cold.loaded} pages, ${cold.runs} runs`);
});

test('an open-ended scan that stops early loads only a window of the tree', () => {
  const tree = large();
  for (const read of [
    (handle: OrderedTree) => handle.ascendFrom(keyOf(15_000)),
    (handle: OrderedTree) => handle.descendFrom(keyOf(15_000)),
  ]) {
    const { loaded } = tree.cold((handle) => {
      let left = 100;
      for (const _ of read(handle)) if (--left === 0) break;
    });
    assert.ok(loaded <= tree.root.height + 20, `${loaded} pages`);
  }
});

test('a long range on a cold tree is loaded in batches: by level with readAhead, and otherwise in growing windows', () => {
  const tree = large();
  const { height } = tree.root;
  const pages = tree.store.pages.size;
  const ahead = tree.cold((handle) => {
    handle.readAhead(0, handle.count);
    return [...handle.ascend()].length;
  });
  assert.equal(ahead.result, ENTRIES);
  assert.ok(ahead.runs <= height + 1 + Math.ceil(pages / READ_AHEAD_PAGES_MAX), `${ahead.runs} runs`);
  for (const read of [(handle: OrderedTree) => handle.ascend(), (handle: OrderedTree) => handle.descend()]) {
    const windows = tree.cold((handle) => [...read(handle)].length);
    assert.equal(windows.result, ENTRIES);
    // A read-ahead window ends at its parent page. Allow one attempt per inner page, one per level, and a few
    // for the initial small windows.
    assert.ok(windows.runs <= height + 8 + pages / 25, `${windows.runs} runs, ${pages} pages`);
  }
});

test('prefetch loads many keys of a cold tree together', () => {
  const tree = large();
  const random = seededRandom(9);
  const keys = Array.from({ length: 100 }, () => keyOf(random.below(ENTRIES)));
  const { runs, result } = tree.cold((handle) => {
    handle.prefetch(keys);
    return keys.map((key) => handle.get(key)?.toString());
  });
  assert.equal(new Set(result).size, 1);
  assert.ok(runs <= tree.root.height + 1, `${runs} runs`);
});

test('a batch of changes reads and writes each page once, and loads each cold level once', () => {
  const tree = large();
  const { height } = tree.root;
  const random = seededRandom(11);
  const some = Array.from({ length: 2000 }, (_, i) => {
    const key = keyOf(random.below(2 * ENTRIES));
    return { key, value: i % 3 === 0 ? undefined : Buffer.from('changed!') };
  });
  const changes = sortKeepingLast(some);
  const cold = tree.cold((handle) => handle.change(changes));
  assert.ok(cold.runs <= height + 2, `${cold.runs} runs`);
  const pages = tree.store.pages.size;
  const { reads, written } = tree.run((handle) => handle.change(changes));
  assert.ok(reads <= pages, `${reads} reads, ${pages} pages`);
  assert.ok(written <= tree.store.pages.size, `${written} written`);
  assert.equal(tree.run((handle) => handle.change(changes)).written, 0, 'nothing is left to change');
  tree.check();
});

test('a batch of new keys at either end, or in an empty tree, produces full pages', () => {
  const entries = Array.from({ length: ENTRIES }, (_, n) => entryOf(n));
  for (const parts of [
    [entries],
    [entries.slice(0, 20), entries.slice(20)],
    [entries.slice(9000), entries.slice(0, 9000)],
  ]) {
    const tree = new OrderedHarness();
    for (const part of parts) tree.run((handle) => handle.change(part));
    const summary = tree.check();
    assert.equal(summary.rows.length, ENTRIES);
    assert.ok(summary.leaves <= 1.05 * minLeaves(summary) + 1, `${summary.leaves} leaves`);
  }
});

test('deleting a long range does not read the deleted leaves, and loads other pages in batches', () => {
  const tree = large();
  const { height } = tree.root;
  const leaves = tree.check().leaves;
  const inners = tree.store.pages.size - leaves;
  const remove = (handle: OrderedTree): number => handle.deleteRange(10, 29_000);
  const cold = tree.cold(remove);
  const groups = Math.ceil(inners / READ_AHEAD_PAGES_MAX) + height;
  assert.ok(cold.runs <= height + 2 + groups, `${cold.runs} runs`);
  const { result, reads, written, freed } = tree.run(remove);
  assert.equal(result, 28_990);
  assert.ok(reads <= inners + 4 * height, `${reads} reads, ${inners} inner pages`);
  assert.ok(written <= 3 * height, `${written} written`);
  assert.ok(freed > 0.9 * leaves);
  assert.deepEqual(
    tree.check().rows.map(([key]) => key),
    Array.from({ length: ENTRIES }, (_, n) => keyOf(n)).filter((_, n) => n < 10 || n >= 29_000),
  );
});

test('pushing to either end of a list produces full pages', () => {
  for (const push of ['pushLast', 'pushFirst'] as const) {
    const list = new PositionalHarness();
    for (let n = 0; n < 5000; n++) list.run((handle) => handle[push]([keyOf(n)]));
    const summary = list.check();
    assert.ok(summary.leaves <= 1.05 * minLeaves(summary) + 1, `${push}: ${summary.leaves} leaves`);
  }
});

test('a queue writes about one page per level for each operation, and does not grow', () => {
  for (const [push, pop] of [
    ['pushLast', 'popFirst'],
    ['pushFirst', 'popLast'],
  ] as const) {
    const list = new PositionalHarness();
    list.run((handle) => handle.pushLast(Array.from({ length: 5000 }, (_, n) => keyOf(n))));
    const { size } = list.store.pages;
    let written = 0;
    for (let n = 0; n < 10_000; n++) {
      written += list.run((handle) => handle[push]([keyOf(n)])).written;
      written += list.run((handle) => handle[pop]()).written;
    }
    assert.ok(written / 20_000 <= list.root.height + 0.1, `${written / 20_000} pages per change`);
    assert.ok(list.store.pages.size <= size + 4, `${list.store.pages.size} pages, ${size} before`);
    list.check();
  }
});

test('a tree loses height as its entries are popped', () => {
  const list = new PositionalHarness();
  list.run((handle) => handle.pushLast(Array.from({ length: 3000 }, (_, n) => keyOf(n))));
  while (list.root.count > 0) {
    list.run((handle) => (handle.count % 2 === 0 ? handle.popFirst() : handle.popLast()));
    if (list.root.count <= 20) assert.ok(list.root.height <= 1, `${list.root.height} levels`);
  }
  assert.deepEqual({ ...list.root, nextPage: 1 }, EMPTY_ROOT);
  assert.equal(list.store.pages.size, 0);
});

test('an entry larger than a page gets its own page, which changes to its neighbors do not rewrite', () => {
  const tree = new OrderedHarness();
  for (let n = 0; n < 20; n++) tree.run((handle) => handle.put(keyOf(n), Buffer.alloc(8)));
  const huge = Buffer.alloc(8 << 20, 'v');
  tree.run((handle) => handle.put(keyOf(10), huge));
  for (const n of [9, 11]) {
    const { effects } = tree.run((handle) => handle.put(keyOf(n), Buffer.from('changed')));
    assert.ok(JSON.stringify(effects).length < 10_000);
  }
  assert.equal(tree.run((handle) => handle.get(keyOf(10))).result?.equals(huge), true);
  assert.equal(tree.run((handle) => handle.delete(keyOf(10))).result?.equals(huge), true);
  assert.equal(tree.store.pages.size, 1, 'the remaining pages are merged into one');
});

test('pages separated by large entries are merged when those entries shrink', () => {
  const list = new PositionalHarness();
  const large = Buffer.alloc(2000);
  list.run((handle) =>
    handle.pushLast(Array.from({ length: 400 }, (_, n) => (n % 2 === 0 ? large : keyOf(n)))),
  );
  assert.equal(list.check(false).leaves, 400);
  for (let n = 0; n < 400; n += 2) list.run((handle) => handle.setAt(n, keyOf(n)));
  const summary = list.check(false);
  assert.ok(summary.leaves <= 3 * minLeaves(summary) + 2, `${summary.leaves} leaves`);
});

test('repeated inserts next to a large entry share pages', () => {
  for (const largeBytes of [900, 5000]) {
    for (const offset of [0, 1]) {
      const list = new PositionalHarness();
      list.run((handle) => handle.pushLast(Array.from({ length: 300 }, (_, n) => keyOf(n))));
      list.run((handle) => handle.insertAt(150, [Buffer.alloc(largeBytes)]));
      for (let n = 0; n < 1000; n++) {
        const rank = offset === 1 ? 151 : 150 + n;
        list.run((handle) => handle.insertAt(rank, [keyOf(n)]));
      }
      const summary = list.check(false);
      assert.ok(summary.leaves <= 3 * minLeaves(summary), `${summary.leaves} leaves, ${largeBytes} bytes`);
    }
  }
});

test('the root records a newly allocated page even if no count changes', () => {
  // A leaf splits and its parent has room, so no higher page changes. The new page number must still not be
  // reused.
  const list = new PositionalHarness(16);
  list.run((handle) => handle.pushLast(Array.from({ length: 40 }, () => Buffer.from('four'))));
  list.run((handle) => handle.setAt(20, Buffer.alloc(100)));
  assert.equal(list.root.nextPage, list.store.nextPage);
  list.check(false);
});

test('two trees of one key share a page number space', () => {
  const store = new PageStore();
  let scores = EMPTY_ROOT;
  let members = EMPTY_ROOT;
  for (let n = 0; n < 300; n++) {
    store.warm((pages) => {
      const byMember = new OrderedTree(pages, members, 64);
      const byScore = new OrderedTree(pages, scores, 64);
      byMember.put(keyOf(n), Buffer.from([n % 7]));
      byScore.put(Buffer.concat([Buffer.from([n % 7]), keyOf(n)]), Buffer.alloc(0));
      members = byMember.root;
      scores = byScore.root;
    });
    assert.equal(Math.max(scores.nextPage, members.nextPage), store.nextPage);
  }
  store.warm((pages) => {
    assert.deepEqual(
      [...new OrderedTree(pages, members, 64).ascend()].map(({ key }) => key),
      Array.from({ length: 300 }, (_, n) => keyOf(n)),
    );
    assert.equal(new OrderedTree(pages, scores, 64).deleteRange(0, 300), 300);
  });
  checkTree(store, members, { pageBytesTarget: 64, width: 2 });
});

test('misuse of a tree throws InvariantError', () => {
  const tree = large();
  const changedUnderReader = (handle: OrderedTree): void => {
    for (const { key } of handle.ascend()) handle.delete(key);
  };
  assert.throws(() => tree.cold(changedUnderReader), InvariantError);
  assert.throws(() => tree.cold((handle) => handle.append([entryOf(5)])), InvariantError);
  const list = new PositionalHarness();
  assert.throws(() => list.run((handle) => handle.insertAt(1, [keyOf(1)])), InvariantError);
});
