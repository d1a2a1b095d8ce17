/**
 * Crash scenario for a B+tree on the real buffer pool and an engine. It mixes random operations on cold and
 * warm pages with partial checkpoints, evictions, power losses, kills and reloads, and compares the tree with
 * a plain array.
 *
 * Every operation must return the same result as on the array, regardless of what is cached. After a crash,
 * the tree must equal the last completed checkpoint or the one that was in flight, satisfy all invariants of
 * tree-check.ts, and leak no pages.
 */

import assert from 'node:assert/strict';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import { keyInState, stateRange } from '../../src/slot/model/key-encoding.js';
import { BODY_LIMITS, createGeneration, type Generation } from '../../src/slot/model/value-body.js';
import { encodeRows } from '../../src/slot/state/buffer/layer.js';
import { PAGES } from '../../src/slot/state/buffer/row-kinds.js';
import { WriteBuffer } from '../../src/slot/state/buffer/write-buffer.js';
import { type PageId, PagePool } from '../../src/slot/state/pool/page-pool.js';
import { GenerationPages, type PageWriter } from '../../src/slot/state/values/paged-collections.js';
import { OrderedTree } from '../../src/slot/tree/ordered-tree.js';
import { decodePage } from '../../src/slot/tree/page.js';
import { PositionalTree } from '../../src/slot/tree/positional-tree.js';
import { EMPTY_ROOT, type Pages, type TreePage, type TreeRoot } from '../../src/slot/tree/tree.js';
import type { Engine, EngineWrite } from '../../src/storage/engine/engine.js';
import { readAllRows } from '../../src/storage/engine/rows.js';
import { checkTree } from './tree-check.js';
import { PageStore } from './tree-store.js';

/** An engine that can crash. Each crash replaces `engine` with a recovered one. */
export interface CrashableDisk {
  readonly engine: Engine;
  /** Delays writes until `release`, if the engine supports that. */
  hold(): void;
  release(): void;
  /** Simulates a crash. Afterwards, `engine` holds the data that survived. */
  crash(random: Random): Promise<void>;
}

/** The strings of a row: a value, or a key and a value. */
type Row = readonly Buffer[];

interface TreeKind<Tree extends { root: TreeRoot }> {
  readonly width: 1 | 2;
  tree(pages: Pages, root: TreeRoot, target: number): Tree;
  all(tree: Tree): Row[];
  /** Picks a random operation, and returns it with the updated rows and the expected result. */
  step(rows: Row[], random: Random): Step<Tree>;
}

interface Step<Tree> {
  readonly rows: Row[];
  readonly run: (tree: Tree) => unknown;
  readonly expected: unknown;
}

/** Target page sizes in bytes. The smallest ones fit only one or two entries. */
const TARGETS = [1, 8, 16, 24, 48, 100, 1024];
const STEPS = 40;
const LOADS_MAX = 2000;
const ROOT_AREA = Buffer.from([0xf0, 0]);

export function runTreeCrashScenario(
  kind: 'ordered' | 'positional',
  seed: number,
  disk: CrashableDisk,
): Promise<void> {
  return kind === 'ordered'
    ? new TreeCrashScenario(ORDERED, seed, disk).run()
    : new TreeCrashScenario(POSITIONAL, seed, disk).run();
}

interface Checkpoint {
  readonly number: number;
  readonly root: TreeRoot;
  readonly rows: Row[];
}

class TreeCrashScenario<Tree extends { root: TreeRoot }> {
  private readonly random: Random;
  private readonly target: number;
  private readonly generation: Generation;
  private pool = new PagePool(new WriteBuffer(1));
  private root: TreeRoot = EMPTY_ROOT;
  private rows: Row[] = [];
  private saved: Checkpoint = { number: 0, root: EMPTY_ROOT, rows: [] };
  private saving: (Checkpoint & { readonly done: Promise<void> }) | undefined;

  constructor(
    private readonly kind: TreeKind<Tree>,
    private readonly seed: number,
    private readonly disk: CrashableDisk,
  ) {
    this.random = seededRandom(seed, kind.width);
    this.target = TARGETS[this.random.below(TARGETS.length)]!;
    this.generation = createGeneration(1, 0, this.random.below(100));
  }

  async run(): Promise<void> {
    try {
      for (let step = 0; step < STEPS; step++) await this.step();
      await this.startCheckpoint();
      await this.finishCheckpoint();
      await this.crash();
      await this.clear();
    } catch (error) {
      throw new Error(`seed ${this.seed}: ${String(error)}`, { cause: error });
    }
  }

  private async step(): Promise<void> {
    const roll = this.random.below(20);
    if (roll < 14) await this.operate();
    else if (roll < 16)
      this.pool.evict(this.random.below(this.pool.bytes + 1), new Set(), Number.POSITIVE_INFINITY);
    else if (roll < 17) await this.startCheckpoint();
    else if (roll < 19) await this.finishCheckpoint();
    else await this.crash();
  }

  private async operate(): Promise<void> {
    const { rows, run, expected } = this.kind.step(this.rows, this.random);
    assert.deepEqual(await this.execute(run), expected);
    this.rows = rows;
    assert.equal(this.root.count, rows.length);
  }

  /**
   * Runs an operation as a slot does: after a page fault, loads the missing pages and retries from scratch.
   */
  private async execute(operation: (tree: Tree) => unknown): Promise<unknown> {
    for (let loads = 0; loads < LOADS_MAX; loads++) {
      const run = new PoolAttempt(this.pool);
      try {
        const tree = this.kind.tree(
          new GenerationPages(run, this.generation, [this.root]),
          this.root,
          this.target,
        );
        const reply = operation(tree);
        this.root = tree.root;
        run.commit();
        return reply;
      } catch (thrown) {
        if (!(thrown instanceof MissingPages)) throw thrown;
        await this.pool.load(this.disk.engine, this.seed, thrown.needs, () => true);
      }
    }
    throw new Error(`more than ${LOADS_MAX} loads`);
  }

  /** Starts a checkpoint, after finishing the previous one. `finishCheckpoint` completes it. */
  private async startCheckpoint(): Promise<void> {
    await this.finishCheckpoint();
    const { root, rows, seed } = this;
    const number = this.saved.number + 1;
    const batch: EngineWrite[] = [...encodeRows(seed, PAGES, this.pool.buffer.freeze().pages)];
    batch.push({ kind: 'put', key: rootKey(seed), value: Buffer.from(JSON.stringify({ number, root })) });
    this.disk.hold();
    this.saving = { number, root, rows, done: this.disk.engine.write(batch, { sync: true }) };
  }

  private async finishCheckpoint(): Promise<void> {
    const { saving } = this;
    if (saving === undefined) return;
    this.disk.release();
    await saving.done;
    this.pool.onWritten(this.pool.buffer.thaw());
    this.saved = saving;
    this.saving = undefined;
  }

  /** Simulates a crash and a restart, and checks the recovered tree. */
  private async crash(): Promise<void> {
    await this.disk.crash(this.random);
    const bytes = await this.disk.engine.get(rootKey(this.seed));
    const found =
      bytes === undefined ? { number: 0, root: EMPTY_ROOT } : (JSON.parse(bytes.toString()) as Checkpoint);
    const recovered = [this.saved, this.saving].find((one) => one?.number === found.number);
    assert.ok(
      recovered !== undefined,
      `recovered checkpoint ${found.number}, but the last completed one is ${this.saved.number}`,
    );
    assert.deepEqual(found.root, recovered.root);
    this.saved = { number: recovered.number, root: recovered.root, rows: recovered.rows };
    this.saving = undefined;
    this.pool = new PagePool(new WriteBuffer(1));
    this.root = recovered.root;
    this.rows = recovered.rows;
    await this.check();
  }

  /** Checks the stored pages directly, and then reads the whole tree through the empty pool. */
  private async check(): Promise<void> {
    const store = new PageStore();
    for (const [key, value] of await this.stored())
      if (key.readUInt16BE(4) < 0x8000) store.pages.set(key.readUInt32BE(18), decodePage(value));
    const facts = checkTree(store, this.root, { pageBytesTarget: this.target, width: this.kind.width });
    assert.deepEqual(facts.rows, this.rows);
    assert.deepEqual(await this.execute((tree) => this.kind.all(tree)), this.rows);
  }

  private async stored(): Promise<readonly (readonly [Buffer, Buffer])[]> {
    return readAllRows(this.disk.engine, stateRange(this.seed));
  }

  /** Deletes this scenario's rows, because other scenarios use the same disk. */
  private async clear(): Promise<void> {
    const batch = (await this.stored()).map(([key]): EngineWrite => ({ kind: 'delete', key }));
    await this.disk.engine.write(batch, { sync: false });
  }
}

function rootKey(stateId: number): Buffer {
  return keyInState(stateId, ROOT_AREA);
}

class MissingPages {
  constructor(readonly needs: readonly PageId[]) {}
}

/** The page reads and buffered writes of one attempt at an operation. */
class PoolAttempt implements PageWriter {
  readonly recordsSizes = true;
  readonly limits = BODY_LIMITS;
  private readonly written = new Map<
    string,
    { readonly at: PageId; readonly content: TreePage | undefined }
  >();

  constructor(private readonly pool: PagePool) {}

  willRead(): void {}

  readPage(at: PageId): TreePage {
    const page = this.find(at);
    if (page === undefined) throw new MissingPages([at]);
    return page;
  }

  isFullyCached(generation: Generation): boolean {
    return this.pool.isFullyCached(generation);
  }

  prefetchPages(generation: Generation, pages: readonly number[]): void {
    const needs = pages.map((page) => ({ generation, page })).filter((at) => this.find(at) === undefined);
    if (needs.length > 0) throw new MissingPages(needs);
  }

  writePage(at: PageId, content: TreePage | undefined): void {
    this.written.set(String(at.page), { at, content });
  }

  newGeneration(): Generation {
    throw new Error('the scenario uses only one generation');
  }

  commit(): void {
    for (const { at, content } of this.written.values())
      this.pool.publish(at.generation, new Map([[at.page, content]]), Number.POSITIVE_INFINITY);
  }

  private find(at: PageId): TreePage | undefined {
    return this.written.get(String(at.page))?.content ?? this.pool.find(at);
  }
}

const valueFrom = (random: Random): Buffer =>
  Buffer.alloc(random.below(random.below(8) === 0 ? 120 : 9), random.below(256));
const rankIn = (rows: readonly Row[], random: Random): number => random.below(rows.length + 1);

const ORDERED: TreeKind<OrderedTree> = {
  width: 2,
  tree: (pages, root, target) => new OrderedTree(pages, root, target),
  all: (tree) => [...tree.ascend(0, tree.count)].map(({ key, value }) => [key, value]),
  step(rows, random) {
    const key = Buffer.from(random.below(120).toString(5).padStart(random.below(6), '0'));
    const below = rows.filter((row) => Buffer.compare(row[0]!, key) < 0).length;
    const before = rows[below]?.[0]?.equals(key) ? rows[below]?.[1] : undefined;
    const roll = random.below(12);
    if (roll < 6) {
      const value = valueFrom(random);
      return {
        rows: rows.toSpliced(below, before === undefined ? 0 : 1, [key, value]),
        run: (tree) => tree.put(key, value),
        expected: before,
      };
    }
    if (roll < 9) {
      const after = before === undefined ? rows : rows.toSpliced(below, 1);
      return { rows: after, run: (tree) => tree.delete(key), expected: before };
    }
    if (roll === 9) return deletedRange(rows, random);
    if (roll === 10) {
      const found = before !== undefined;
      return { rows, run: (tree) => tree.rank(key), expected: { rank: below, found } };
    }
    const from = rankIn(rows, random);
    const expected = rows.slice(from, from + 20).map(([k, value]) => ({ key: k, value }));
    return { rows, run: (tree) => [...tree.ascend(from, Math.min(from + 20, tree.count))], expected };
  },
};

const POSITIONAL: TreeKind<PositionalTree> = {
  width: 1,
  tree: (pages, root, target) => new PositionalTree(pages, root, target),
  all: (tree) => [...tree.ascend(0, tree.count)].map((value) => [value]),
  step(rows, random) {
    const rank = rankIn(rows, random);
    const values = Array.from({ length: 1 + random.below(6) }, () => valueFrom(random));
    const added = values.map((value) => [value]);
    const roll = random.below(12);
    if (roll < 3) {
      return {
        rows: rows.toSpliced(rank, 0, ...added),
        run: (tree) => tree.insertAt(rank, values),
        expected: undefined,
      };
    }
    if (roll < 6)
      return { rows: [...rows, ...added], run: (tree) => tree.pushLast(values), expected: undefined };
    if (roll < 8) {
      const before = rows[rank]?.[0];
      const after = before === undefined ? rows : rows.toSpliced(rank, 1);
      return { rows: after, run: (tree) => tree.removeAt(rank), expected: before };
    }
    if (roll < 10) {
      const before = rows[rank]?.[0];
      const after = before === undefined ? rows : rows.with(rank, [values[0]!]);
      return { rows: after, run: (tree) => tree.setAt(rank, values[0]!), expected: before };
    }
    if (roll === 10) return deletedRange(rows, random);
    const expected = rows.slice(rank, rank + 20).map(([value]) => value);
    return { rows, run: (tree) => [...tree.ascend(rank, Math.min(rank + 20, tree.count))], expected };
  },
};

function deletedRange<Tree extends { deleteRange(from: number, to: number): number }>(
  rows: Row[],
  random: Random,
): Step<Tree> {
  const from = rankIn(rows, random);
  const to = Math.min(rows.length, from + random.below(30));
  return {
    rows: rows.toSpliced(from, to - from),
    run: (tree) => tree.deleteRange(from, to),
    expected: to - from,
  };
}
