/**
 * Key-value separation, as in WiscKey and RocksDB's BlobDB: an `Engine` wrapper that stores large values in an
 * append-only *value log*, and only pointers to them in the underlying engine (the *tree*). Compactions then
 * rewrite pointers instead of values, and the tree stays small enough for the page cache. Callers see the rows
 * as they wrote them. See docs/internals/value-log.md.
 */

import { closeInOrder } from '../../util/closing.js';
import { catchCorruption } from '../corruption.js';
import { readLogVersionRow, VALUE_LOG_VERSION_ROW } from '../engine/checksum-engine.js';
import {
  EMPTY_ENGINE_STATS,
  type Engine,
  type EngineBatch,
  type EngineIterator,
  type EngineRange,
  type EngineStats,
  type InlineRead,
  type ReadOptions,
  type ReclaimScope,
  type WriteOptions,
} from '../engine/engine.js';
import type { Slabs } from '../engine/packed-batch.js';
import type { PackedStep, PackingEngine } from '../engine/packed-reads.js';
import { readAllRows } from '../engine/rows.js';
import { Evacuation } from './evacuation.js';
import { GarbageSurvey } from './garbage-survey.js';
import { InlineReader } from './inline-reader.js';
import { ValueLogMaintenance } from './maintenance.js';
import type { ValueLogDeps } from './options.js';
import {
  BEYOND_ALL_KEYS,
  FILE_ROWS,
  FIRST_DATA_KEY,
  FIRST_KEY,
  PROGRESS_KEY,
  type Progress,
  parseFileRow,
  parseProgress,
  type ValueFile,
} from './tree-rows.js';
import { ValueFiles } from './value-files.js';
import { readOneStep, ValueReader } from './value-reader.js';
import { ValueWriter } from './value-writer.js';

/** A log up to this size is verified before the engine opens. A larger one is verified in the background. */
const VERIFIED_AT_START_BYTES = 128 * 1024 * 1024;

/** Recovers the value log of `tree`. A missing or corrupt file affects only the rows that point into it. */
export async function openValueLogEngine(tree: Engine, deps: ValueLogDeps): Promise<PackingEngine> {
  const versionRow = await readLogVersionRow(tree);
  const progress = await readProgress(tree, versionRow === VALUE_LOG_VERSION_ROW);
  const listed = (await readAllRows(tree, FILE_ROWS)).map(([key, value]) => parseFileRow(key, value));
  const files = new ValueFiles(deps.files, deps.env.log);
  try {
    await files.recover(listed);
    const isLarge = files.totalBytes > VERIFIED_AT_START_BYTES;
    if (!isLarge) for (const file of listed) await files.verify(file).catch(catchCorruption);
    const writer = new ValueWriter(deps, tree, files, progress, versionRow);
    return new ValueLogEngine(deps, tree, files, writer, isLarge ? listed : []);
  } catch (error) {
    await files.close();
    throw error;
  }
}

/**
 * The migration starts over in an older format, which kept more values in the tree. An engine without data has nothing
 * to migrate. Otherwise the migration would scan the first data written.
 */
async function readProgress(tree: Engine, isCurrentFormat: boolean): Promise<Progress> {
  const stored = await tree.get(PROGRESS_KEY);
  const progress = stored && parseProgress(stored);
  if (progress !== undefined && isCurrentFormat) return progress;
  const rows = await readOneStep(tree, { from: FIRST_DATA_KEY, to: BEYOND_ALL_KEYS, keysOnly: true }, 1);
  return { nextFile: progress?.nextFile ?? 1, migrateFrom: rows.length === 0 ? undefined : FIRST_KEY };
}

class ValueLogEngine implements PackingEngine {
  private readonly reader: ValueReader;
  private readonly inline: InlineReader;
  private readonly evacuation: Evacuation;
  private readonly survey: GarbageSurvey;
  private readonly maintenance: ValueLogMaintenance;

  constructor(
    deps: ValueLogDeps,
    private readonly tree: Engine,
    private readonly files: ValueFiles,
    private readonly writer: ValueWriter,
    unverified: readonly ValueFile[],
  ) {
    this.reader = new ValueReader(deps, tree, files);
    this.inline = new InlineReader(deps.layout, tree, files.reader);
    this.evacuation = new Evacuation(deps, tree, files, this.reader, this.writer);
    this.survey = new GarbageSurvey(deps.settings, tree, files, this.writer);
    this.maintenance = new ValueLogMaintenance(deps, tree, files, this.writer, this.survey, unverified);
  }

  async get(key: Buffer): Promise<Buffer | undefined> {
    return (await this.reader.getMany([key]))[0];
  }

  getNow(key: Buffer, options?: ReadOptions): InlineRead {
    return this.inline.getNow(key, options);
  }

  getMany(keys: readonly Buffer[], options?: ReadOptions): Promise<readonly (Buffer | undefined)[]> {
    return this.reader.getMany(keys, options);
  }

  write(batch: EngineBatch, options: WriteOptions): Promise<void> {
    return this.writer.exclusive(() => this.writer.write(batch, options));
  }

  iterate(range: EngineRange): EngineIterator {
    return this.reader.iterate(range);
  }

  getPacked(keys: readonly Buffer[], options?: ReadOptions): Promise<Slabs> {
    return this.reader.getPacked(keys, options);
  }

  readPacked(range: EngineRange, count: number): Promise<PackedStep<Slabs>> {
    return this.reader.readPacked(range, count);
  }

  async approximateSize(range: EngineRange): Promise<number> {
    return ((await this.tree.approximateSize?.(range)) ?? 0) + (await this.survey.logBytesOf(range));
  }

  /** Calls must not overlap. */
  async reclaimSpace(scope: ReclaimScope): Promise<boolean> {
    const { maintenance } = this;
    const isEvacuating = this.files.corrupt.size > 0 && (await this.evacuation.step(scope));
    // The log goes first, because it holds most of the space and its garbage collection writes to the tree.
    const hasLogWork = (await maintenance.reclaimStep(scope)) || isEvacuating;
    if (hasLogWork && (scope === 'scheduled' || (scope === 'deleted' && maintenance.isCollecting)))
      return true;
    const hasTreeWork = (await this.tree.reclaimSpace?.(scope)) ?? false;
    if (hasLogWork || hasTreeWork || scope === 'deleted') return hasLogWork || hasTreeWork;
    return (await maintenance.migrateStep()) || maintenance.scrubStep();
  }

  stats(): EngineStats {
    const { files, maintenance } = this;
    const tree = this.tree.stats?.() ?? EMPTY_ENGINE_STATS;
    return {
      ...tree,
      valueLogBytes: files.totalBytes,
      valueLogFiles: files.byNumber.size,
      garbageBytes: files.garbageBytes,
      collectedBytes: maintenance.collectedBytes,
      garbageDebt: maintenance.debt,
      isFullCompactionRunning: tree.isFullCompactionRunning || maintenance.isCompacting,
    };
  }

  stopWaiting(): void {
    this.tree.stopWaiting?.();
  }

  async close(): Promise<void> {
    this.stopWaiting();
    await closeInOrder([() => this.writer.exclusive(() => this.files.close()), () => this.tree.close()]);
  }
}
