/**
 * A value log on a simulated disk, with the same layers below it as in a node, and helpers that compare it with
 * a map.
 */
import assert from 'node:assert/strict';
import { type Env, silentLog } from '../../../src/runtime/env.js';
import { type Random, seededRandom } from '../../../src/runtime/random.js';
import { withChecksums } from '../../../src/storage/engine/checksum-engine.js';
import type { Engine, EngineRange, EngineWrite, ReclaimScope } from '../../../src/storage/engine/engine.js';
import { MemoryEngine, type Schedule } from '../../../src/storage/engine/memory-engine.js';
import { openReopeningEngine } from '../../../src/storage/engine/reopening-engine.js';
import { readAllRows } from '../../../src/storage/engine/rows.js';
import { valueFilePath } from '../../../src/storage/values/block.js';
import type { RowLayout, ValueLogSettings } from '../../../src/storage/values/options.js';
import { FILE_ROWS, parseFileRow, parsePointer } from '../../../src/storage/values/tree-rows.js';
import { openValueLogEngine } from '../../../src/storage/values/value-log-engine.js';
import { type CrashMode, SimFiles } from '../../sim/sim-files.js';

export type StopMode = CrashMode | 'kill';
export const STOP_MODES: readonly StopMode[] = ['kill', 'drop', 'torn', 'scattered'];
export const SYNCED = { sync: true };

/** With these sizes, a few dozen rows fill several blocks and files. Every block is sampled. */
export const TINY_SETTINGS: ValueLogSettings = {
  valueBytesMin: 16,
  blockBytes: 100,
  fileBytes: 600,
  sampleBytes: 1,
  stepBytes: 300,
};

export const HEAD_BYTES = 3;
/** The value log's own rows start with 0. Keys that end with `!` stand for other rows that stay in the tree. */
export const TEST_LAYOUT: RowLayout = {
  isSeparable: (key) => key[0] !== 0 && key.at(-1) !== '!'.charCodeAt(0),
  headBytes: () => HEAD_BYTES,
};

/** Every third key goes to the log's second head. */
export const TWO_HEAD_LAYOUT: RowLayout = { ...TEST_LAYOUT, isIndexBlock: (key) => key.at(-1)! % 3 === 0 };

/** Covers the keys from `keyOf`. */
export const DATA_ROWS: EngineRange = { from: Buffer.from('key'), to: Buffer.from('kez') };

/** Timers fire in the next iteration of the event loop, whatever their delay. */
export const immediateEnv: Pick<Env, 'after' | 'defer' | 'log'> = {
  log: silentLog,
  defer: (run) => void setImmediate(run),
  after: (_delayMs, run) => {
    const immediate = setImmediate(run);
    return { cancel: () => clearImmediate(immediate) };
  },
};

const inMicrotask: Schedule = (_label, run) => void Promise.resolve().then(run);

export class ValueLogDisk {
  files = new SimFiles();
  memory = new MemoryEngine();
  /** Runs the I/O operations of both the files and the tree. */
  schedule: Schedule = inMicrotask;
  readsInline = false;
  /** The keys that the value log has reported as unreadable since it was last repaired. */
  readonly unreadable = new Set<string>();
  /**
   * Makes writes to the tree run out of space. With `inDoubt`, the failed batch appears when the tree is
   * reopened, as it does if LevelDB could write its log but not sync it.
   */
  treeFull: 'rejecting' | 'inDoubt' | undefined;
  private batchInDoubt: EngineWrite[] | undefined;

  constructor(
    readonly settings: ValueLogSettings = TINY_SETTINGS,
    readonly layout: RowLayout = TEST_LAYOUT,
  ) {}

  /** Starts a process on the surviving data. */
  async open(): Promise<Engine> {
    const schedule: Schedule = (label, run) => this.schedule(label, run);
    this.files = this.files.incarnation(schedule);
    this.memory = this.memory.reopen(schedule);
    const { files, memory, settings, layout } = this;
    const tree = await openReopeningEngine({
      env: immediateEnv,
      open: () => this.openTree(memory),
      freeBytes: async () => (this.treeFull === undefined ? 1 : 0),
      reopenFreeBytesMin: 1,
    });
    const listener = {
      onUnreadableRow: (key: Buffer) => void this.unreadable.add(String(key)),
      onRepaired: () => this.unreadable.clear(),
    };
    return openValueLogEngine(withChecksums(tree), {
      env: immediateEnv,
      files,
      settings,
      layout,
      listener,
      readInline: (read) => (this.readsInline ? read() : undefined),
    });
  }

  /** Kills the process or cuts the power. Operations in flight never complete. */
  stop(mode: StopMode, random: Random = seededRandom(1)): void {
    if (mode === 'kill') this.files.kill();
    else this.files.crash(random, mode);
    this.memory = mode === 'kill' ? this.memory.kill(random) : this.memory.crash(random);
    this.schedule = inMicrotask;
  }

  /** The rows as the tree stores them, with pointers in place of large values. */
  get tree(): Engine {
    return withChecksums(this.memory);
  }

  get logPaths(): string[] {
    return [...this.files.content.keys()].filter((path) => path.endsWith('.vlog')).sort();
  }

  get logBytes(): number {
    const { content } = this.files;
    return this.logPaths.reduce((sum, path) => sum + content.get(path)!.length, 0);
  }

  /** Returns the keys whose values are in the log. */
  async separatedKeys(): Promise<string[]> {
    const rows = await readAllRows(this.tree, DATA_ROWS);
    return rows.filter(([, value]) => parsePointer(value) !== undefined).map(([key]) => key.toString());
  }

  async assertNoOrphanFiles(message?: string): Promise<void> {
    const rows = await readAllRows(this.tree, FILE_ROWS);
    const listed = rows.map(([key, value]) => valueFilePath(parseFileRow(key, value).number));
    assert.deepEqual(this.logPaths, listed, message);
  }

  private async openTree(memory: MemoryEngine): Promise<Engine> {
    if (this.batchInDoubt !== undefined) await memory.write(this.batchInDoubt, SYNCED);
    this.batchInDoubt = undefined;
    return {
      get: (key) => memory.get(key),
      getMany: (keys) => memory.getMany(keys),
      iterate: (range) => memory.iterate(range),
      approximateSize: (range) => memory.approximateSize(range),
      write: async (batch, options) => {
        if (this.treeFull === undefined) return memory.write(batch, options);
        if (this.treeFull === 'inDoubt') this.batchInDoubt = [...batch];
        throw new Error('IO error: No space left on device');
      },
      close: async () => {},
    };
  }
}

export function keyOf(row: number): Buffer {
  return Buffer.from(`key${String(row).padStart(6, '0')}`);
}

/** Returns incompressible bytes that do not start with 0xff. */
export function randomValue(random: Random, bytes: number): Buffer {
  const words = new Uint32Array(Math.ceil(bytes / 4));
  for (let at = 0; at < words.length; at++) words[at] = random.u32();
  const value = Buffer.from(words.buffer, 0, bytes);
  if (bytes > 0) value[0]! &= 0x7f;
  return value;
}

export function rowNumbers(count: number, first = 0): number[] {
  return Array.from({ length: count }, (_, at) => first + at);
}

export function putRows(rows: readonly number[], random: Random, bytes = 60): EngineWrite[] {
  return rows.map((row) => ({ kind: 'put', key: keyOf(row), value: randomValue(random, bytes) }));
}

export function deleteRows(rows: readonly number[]): EngineWrite[] {
  return rows.map((row) => ({ kind: 'delete', key: keyOf(row) }));
}

/** Maps each key to its value. Both are Latin-1 strings. */
export type Model = ReadonlyMap<string, string>;

export function withBatch(model: Model, batch: readonly EngineWrite[]): Model {
  const changed = new Map(model);
  for (const write of batch) {
    if (write.kind === 'put') changed.set(write.key.toString('latin1'), write.value.toString('latin1'));
    else changed.delete(write.key.toString('latin1'));
  }
  return changed;
}

export async function readModel(engine: Engine): Promise<Model> {
  const rows = await readAllRows(engine, DATA_ROWS);
  return new Map(rows.map(([key, value]) => [key.toString('latin1'), value.toString('latin1')]));
}

const RECLAIM_STEPS_MAX = 20_000;

/** Runs background steps until the engine reports no more work, and fails if it never does. */
export async function reclaim(engine: Engine, scope: ReclaimScope): Promise<void> {
  const laterScope = scope === 'deleted' ? scope : 'scheduled';
  for (let steps = 0; await engine.reclaimSpace!(steps === 0 ? scope : laterScope); steps++)
    assert.ok(steps < RECLAIM_STEPS_MAX, 'the background work does not end');
}

/** Resolves in the next iteration of the event loop. */
export function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
