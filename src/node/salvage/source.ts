/** Read-only access to the rows of a data directory, which goes on where the node's own engine would fail. */
import { join } from 'node:path';
import { silentLog } from '../../runtime/env.js';
import { RangeMappedEngine } from '../../slot/engine/range-mapped-engine.js';
import { stateRange } from '../../slot/model/key-encoding.js';
import { ROW_LAYOUT } from '../../slot/state/row-layout.js';
import { catchCorruption } from '../../storage/corruption.js';
import { withChecksums } from '../../storage/engine/checksum-engine.js';
import type { Engine, EngineRange, EngineRow } from '../../storage/engine/engine.js';
import { mayContain } from '../../storage/engine/level-filter.js';
import { type LevelRemains, openLevelRemains } from '../../storage/engine/level-salvage.js';
import { keyAfter, rangeAfter, rangesOverlap, readFirstRows } from '../../storage/engine/rows.js';
import type { Files } from '../../storage/files.js';
import { nodeFiles } from '../../storage/node-files.js';
import { readStepTolerantly } from '../../storage/values/background-reads.js';
import { parseValueFileName, VALUES_DIRECTORY, valueFilePath } from '../../storage/values/block.js';
import { BEYOND_ALL_KEYS } from '../../storage/values/tree-rows.js';
import { ValueFiles } from '../../storage/values/value-files.js';
import { readOneStep, ValueReader } from '../../storage/values/value-reader.js';
import { u32 } from '../../util/bytes.js';
import { closeInOrder, closeQuietly } from '../../util/closing.js';

const STEP_ROWS = 1000;
/** Around a bad block, values are read one by one, without a limit on their total size. */
const CAREFUL_STEP_ROWS = 64;

/** Recovery code removes leftovers and records what it finds. Here those writes are dropped. */
export function readOnlyFiles(directory: string): Files {
  const ignore = async (): Promise<void> => {};
  const reject = (path: string): Promise<never> => Promise.reject(new Error(`${path} is read-only`));
  return {
    ...nodeFiles(directory),
    createDirectory: ignore,
    syncDirectory: ignore,
    writeFileAtomic: ignore,
    remove: ignore,
    create: reject,
    open: reject,
  };
}

export class SalvageSource {
  private constructor(
    readonly engine: RangeMappedEngine,
    private readonly remains: LevelRemains,
    private readonly values: ValueFiles,
    private readonly onRead: (bytes: number) => void,
  ) {}

  static async open(
    directory: string,
    scratch: string,
    onRead: (bytes: number) => void,
  ): Promise<SalvageSource> {
    const remains = await openLevelRemains(join(directory, 'engine'), scratch, onRead);
    await using onFailure = new AsyncDisposableStack();
    onFailure.adopt(remains.tree, closeQuietly);
    onFailure.adopt(remains.newer, closeQuietly);
    const files = readOnlyFiles(directory);
    const values = onFailure.adopt(new ValueFiles(files, silentLog), closeQuietly);
    // The tree's list of files may be lost, and reads by pointer need no lengths.
    for (const number of (await files.list(VALUES_DIRECTORY)).flatMap(
      (name) => parseValueFileName(name) ?? [],
    ))
      values.byNumber.set(number, { number, lengthBytes: 0, garbageBytes: 0 });
    const reader = new ValueReader({ layout: ROW_LAYOUT }, withChecksums(remains.tree), values);
    const engine: Engine = {
      get: async (key) => (await reader.getMany([key]))[0],
      getMany: (keys) => reader.getMany(keys),
      iterate: (range) => reader.iterate(range),
      write: () => Promise.reject(new Error(`${directory} is read-only`)),
      close: () => remains.tree.close(),
    };
    const source = new SalvageSource(await RangeMappedEngine.open(engine), remains, values, onRead);
    onFailure.move();
    return source;
  }

  get problems(): readonly string[] {
    return this.remains.problems.concat(
      [...this.values.corrupt].map(({ number }) => `${valueFilePath(number)} is corrupt`),
    );
  }

  get hasUnknownGaps(): boolean {
    return this.remains.hasUnknownGaps;
  }

  /** Yields the keys that are stored in a range of one physical id, and belong to none of these states. */
  async *unownedKeys(whole: EngineRange, stateIds: readonly number[]): AsyncGenerator<Buffer, void> {
    const owners = stateIds.filter((stateId) => this.engine.isStoredIn(stateRange(stateId), whole));
    for (let range: EngineRange = { ...whole, keysOnly: true }; ;) {
      const keys = await readFirstRows(this.remains.tree, range, STEP_ROWS, (key) => key);
      if (keys.length === 0) return;
      yield* keys.filter((key) => !owners.some((stateId) => this.engine.ownsRow(stateId, key)));
      range = rangeAfter(range, keys.at(-1)!);
    }
  }

  /** Yields the rows of a range. An unreadable one has `CORRUPT_VALUE`. */
  async *rows(whole: EngineRange): AsyncGenerator<EngineRow, void> {
    for (let range = whole; ;) {
      const step = await readOneStep(this.engine, range, STEP_ROWS).catch(catchCorruption);
      const rows =
        step instanceof Error ? await readStepTolerantly(this.engine, range, CAREFUL_STEP_ROWS) : step;
      if (rows.length === 0) return;
      this.onRead(rows.reduce((sum, [key, value]) => sum + key.length + value.length, 0));
      yield* rows;
      range = rangeAfter(range, rows.at(-1)![0]);
    }
  }

  /** Returns undefined if the row is missing or unreadable. */
  get(key: Buffer): Promise<Buffer | undefined> {
    return this.engine.get(key).catch((error) => void catchCorruption(error));
  }

  /** Yields every state id under which rows are stored. */
  async *stateIds(): AsyncGenerator<number, void> {
    for (let next = 1; ;) {
      const range = { from: u32(next), to: BEYOND_ALL_KEYS, keysOnly: true } as const;
      const [stateId] = await readFirstRows(this.remains.tree, range, 1, (key) => key.readUInt32BE());
      if (stateId === undefined) return;
      yield stateId;
      next = stateId + 1;
    }
  }

  /** Returns true if rows of this range may be missing without a trace. */
  mayHaveGaps(range: EngineRange): boolean {
    return this.remains.lost.some((lost) => this.engine.isStoredIn(range, lost));
  }

  /** Returns true if a bad block may have held a newer version of the row. */
  async mayBeOutdated(key: Buffer): Promise<boolean> {
    const from = this.engine.keyForRead(key);
    const isInGap = this.remains.lost.some(
      (gap) =>
        rangesOverlap(gap, { from, to: keyAfter(from) }) &&
        (gap.filter === undefined || mayContain(gap.filter, from)),
    );
    return isInGap && (await this.remains.newer?.get(from)) === undefined;
  }

  /** Returns true if the row is unreadable or may be outdated. */
  async mayBeLost(key: Buffer): Promise<boolean> {
    const value = await this.engine.get(key).catch(catchCorruption);
    return value instanceof Error || this.mayBeOutdated(key);
  }

  async close(): Promise<void> {
    await closeInOrder([
      () => this.values.close(),
      () => this.remains.newer?.close(),
      () => this.engine.close(),
    ]);
  }
}
