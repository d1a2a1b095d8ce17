/**
 * Schedules the background work of the value log, one bounded step at a time. In order of priority:
 *
 * 1. The survey estimates each file's garbage (`storage/values/garbage-survey.ts`).
 * 2. Garbage collection rewrites the file with the highest share of garbage (`storage/values/file-collector.ts`).
 * 3. Migration moves large values out of the tree, where earlier releases stored them.
 * 4. The scrub verifies, once, the files that were written before the process started.
 */

import { catchCorruption } from '../corruption.js';
import type { Engine, EngineWrite, ReclaimScope } from '../engine/engine.js';
import { keyAfter } from '../engine/rows.js';
import { readStepTolerantly } from './background-reads.js';
import { FileCollector } from './file-collector.js';
import type { GarbageSurvey } from './garbage-survey.js';
import type { ValueLogDeps } from './options.js';
import { BEYOND_ALL_KEYS, isMarked, type ValueFile } from './tree-rows.js';
import type { ValueFiles } from './value-files.js';
import type { ValueWriter } from './value-writer.js';

/**
 * Files are collected while this share of the log is garbage. Waiting lets more of a file's values die, so a
 * higher share means less rewriting and more disk space.
 */
const GARBAGE_SHARE_TARGET = 0.2;
const GARBAGE_PER_LIVE_BYTE = GARBAGE_SHARE_TARGET / (1 - GARBAGE_SHARE_TARGET);
/** A file with this share of garbage is collected in any case, because little of it has to be rewritten. */
const MOSTLY_GARBAGE_SHARE = 0.85;
/** The share of garbage from which a file is collected when disk space is low. */
const LOW_DISK_GARBAGE_SHARE = 0.03;
/** The debt reaches 1 once the log has grown by this share, plus a file, while it had too much garbage. */
const GROWTH_SHARE = 0.1;
/** Less garbage than this fraction of a full file is ignored, unless disk space is low. */
const GARBAGE_FILES_MIN = 1 / 8;
/** Each step waits for the event loop and the disk several times, so urgent garbage collection takes larger ones. */
const URGENT_STEP_FACTOR = 8;
const URGENT_DEBT = 0.5;
const MIGRATION_STEP_ROWS = 1000;
/** After this many steps, the migration saves its position, and has the tree compact the rows that it replaced. */
const MIGRATION_STEPS_PER_SAVE = 512;

const garbageShareOf = ({ garbageBytes, lengthBytes }: ValueFile): number => garbageBytes / lengthBytes;

export class ValueLogMaintenance {
  collectedBytes = 0;
  /** The size up to which the log causes no debt, and the bytes that had been written when it was set. */
  private baseline: { readonly bytes: number; readonly writtenBytes: number };
  private migrationSteps = 0;
  /** The files up to this one existed while disk space was low. Their collection goes on when the first space is free. */
  private lastLowDiskFile = 0;
  private hasUncompactedMigration = false;
  private collector: FileCollector | undefined;
  /** The files that a corrupt row kept from being collected. They are tried again in a full compaction. */
  private readonly blocked = new Set<ValueFile>();
  /** Set during a full compaction, which surveys everything and then collects these files if they have garbage. */
  private compaction: { isSurveyed: boolean; readonly lastFile: number } | undefined;
  /** The remaining part of each file that the scrub has to verify. */
  private readonly unverified: { readonly file: ValueFile; offset: number }[];

  constructor(
    private readonly deps: ValueLogDeps,
    private readonly tree: Engine,
    private readonly files: ValueFiles,
    private readonly writer: ValueWriter,
    private readonly survey: GarbageSurvey,
    unverified: readonly ValueFile[],
  ) {
    this.unverified = unverified.map((file) => ({ file, offset: 0 }));
    // After a restart, the garbage may be that of a mass deletion, so it counts only up to a debt of 1.
    const owedBytes = Math.max(
      0,
      Math.min(this.excessBytes, (GROWTH_SHARE * files.totalBytes) / (1 + GROWTH_SHARE)),
    );
    this.baseline = { bytes: files.totalBytes - owedBytes, writtenBytes: 0 };
  }

  /**
   * How far garbage collection has fallen behind the writers, from 0 to 2. Garbage counts only as far as the log has
   * grown, because a mass deletion is no reason to slow down writers.
   */
  get debt(): number {
    const owedBytes = Math.min(this.excessBytes, this.files.totalBytes - this.baseline.bytes);
    const debt = owedBytes / (GROWTH_SHARE * this.baseline.bytes + this.deps.settings.fileBytes);
    return Math.max(this.survey.debt, Math.min(2, debt));
  }

  /** True in the middle of a file. */
  get isCollecting(): boolean {
    return this.collector !== undefined;
  }

  get isCompacting(): boolean {
    return this.compaction !== undefined;
  }

  /** The garbage beyond the target. Garbage that cannot be collected is left out, because its debt would never end. */
  private get excessBytes(): number {
    const { files } = this;
    let bytes = files.garbageBytes - GARBAGE_PER_LIVE_BYTE * (files.totalBytes - files.garbageBytes);
    for (const file of files.corrupt) bytes -= file.garbageBytes;
    for (const file of this.blocked) if (files.isIntact(file)) bytes -= file.garbageBytes;
    return bytes;
  }

  /** While there is too much garbage, writes lower the baseline, so that even a busy node has to shrink its log. */
  private updateBaseline(): void {
    const { baseline, files } = this;
    const writtenBytes = this.writer.written.logBytes;
    const lowered = baseline.bytes - GARBAGE_PER_LIVE_BYTE * (writtenBytes - baseline.writtenBytes);
    // The baseline stops at the target size, so that past writes do not count against a later mass deletion.
    const bytes = Math.min(files.totalBytes, Math.max(lowered, files.totalBytes - this.excessBytes));
    this.baseline = { bytes, writtenBytes };
  }

  /** Runs one step of the survey or of garbage collection. Returns true if another should follow soon. */
  async reclaimStep(scope: ReclaimScope): Promise<boolean> {
    const { survey } = this;
    this.updateBaseline();
    if (scope === 'all') {
      this.compaction = { isSurveyed: false, lastFile: this.writer.progress.nextFile - 1 };
      survey.restart();
      this.blocked.clear();
    }
    if (this.compaction?.isSurveyed === false) {
      const { compaction } = this;
      compaction.isSurveyed = !(await survey.step());
      return true;
    }
    const isDiskLow = scope === 'deleted';
    if (isDiskLow) {
      this.lastLowDiskFile = this.writer.progress.nextFile - 1;
      survey.catchUp();
    }
    if (survey.isDue) await survey.step();
    if (await this.collectStep(isDiskLow)) return true;
    if (!survey.isDue) this.lastLowDiskFile = 0;
    if (!survey.isOutdated) return false;
    // Even a few writes may have made many bytes garbage, so the survey always advances slowly.
    const { garbageBytes } = this.files;
    await survey.step();
    return survey.isDue || this.files.garbageBytes > garbageBytes;
  }

  /** Runs one step of the migration. Returns false if there is nothing to do, or the disk is full. */
  async migrateStep(): Promise<boolean> {
    const { writer } = this;
    if (writer.progress.migrateFrom === undefined) return false;
    // Each attempt appends to the log, which would use up the space that the tree is waiting for.
    if (!(await writer.isSettled())) return false;
    const mustSave = ++this.migrationSteps % MIGRATION_STEPS_PER_SAVE === 0;
    const hasAdvanced = await writer.exclusive(() => this.migrateRows(mustSave));
    if (this.hasUncompactedMigration && (mustSave || writer.progress.migrateFrom === undefined)) {
      this.hasUncompactedMigration = false;
      await this.tree.reclaimSpace?.('deleted');
    }
    return hasAdvanced;
  }

  private async migrateRows(mustSave: boolean): Promise<boolean> {
    const { progress } = this.writer;
    const { settings, layout } = this.deps;
    const rows = await readStepTolerantly(
      this.tree,
      { from: progress.migrateFrom!, to: BEYOND_ALL_KEYS },
      MIGRATION_STEP_ROWS,
    );
    const batch: EngineWrite[] = [];
    for (const [key, value] of rows) {
      if (value.length < settings.valueBytesMin || isMarked(value) || !layout.isSeparable(key)) continue;
      // The deletion changes no data. It makes the tree track the range for compaction.
      batch.push({ kind: 'delete', key }, { kind: 'put', key, value });
    }
    if (batch.length > 0 && !(await this.writer.tryWrite(batch))) return false;
    this.hasUncompactedMigration ||= batch.length > 0;
    progress.migrateFrom = rows.length === 0 ? undefined : keyAfter(rows.at(-1)![0]);
    if (mustSave || rows.length === 0) await this.writer.tryWrite(this.writer.progressRows());
    return true;
  }

  /** Verifies a part of one file. Returns false if there is nothing to do. */
  async scrubStep(): Promise<boolean> {
    const [next] = this.unverified;
    if (next === undefined) return false;
    const { file } = next;
    if (this.files.isIntact(file) && next.offset < file.lengthBytes) {
      const read = await this.files
        .readBlocks(file, next.offset, this.deps.settings.stepBytes)
        .catch(catchCorruption);
      if (!(read instanceof Error)) next.offset = read.end;
    } else this.unverified.shift();
    if (this.unverified.length === 0 && this.files.corrupt.size === 0)
      this.deps.env.log.info('value log scrub finished; all files are intact');
    return true;
  }

  private async collectStep(isDiskLow: boolean): Promise<boolean> {
    const { tree, files, writer } = this;
    if (this.collector !== undefined && !files.isIntact(this.collector.file)) this.collector = undefined;
    if (this.collector === undefined) {
      const file = this.chooseFile(isDiskLow ? await this.deps.files.freeBytes() : Number.POSITIVE_INFINITY);
      if (file === undefined) {
        this.compaction = undefined;
        return false;
      }
      this.collector = new FileCollector(tree, files, writer, file, isDiskLow);
    }
    const { collector } = this;
    const isUrgent = this.debt > URGENT_DEBT || isDiskLow || this.isCompacting;
    const hasAdvanced = await collector.step(
      this.deps.settings.stepBytes * (isUrgent ? URGENT_STEP_FACTOR : 1),
    );
    if (collector.isDone) this.collectedBytes += collector.file.lengthBytes;
    if (collector.isBlocked) {
      this.blocked.add(collector.file);
      this.deps.env.log.warn(
        'cannot garbage collect a value log file because the storage engine row for one of its keys is corrupt',
        {
          file: collector.file.number,
        },
      );
    }
    // On a full disk, another file may by now be collectable without rewriting anything.
    if (collector.isDone || collector.isBlocked || !hasAdvanced) this.collector = undefined;
    return hasAdvanced;
  }

  private chooseFile(freeBytes: number): ValueFile | undefined {
    const { files, compaction } = this;
    let worst: ValueFile | undefined;
    for (const file of files.byNumber.values()) {
      if (file.garbageBytes === 0 || file.number > (compaction?.lastFile ?? file.number)) continue;
      if (this.blocked.has(file) || files.corrupt.has(file)) continue;
      // A rewrite that does not fit would use up the space that deletions need.
      if (file.lengthBytes - file.garbageBytes > freeBytes && garbageShareOf(file) < MOSTLY_GARBAGE_SHARE)
        continue;
      if (!this.isWorthCollecting(file)) continue;
      if (worst === undefined || garbageShareOf(file) > garbageShareOf(worst)) worst = file;
    }
    return worst;
  }

  private isWorthCollecting(file: ValueFile): boolean {
    const share = garbageShareOf(file);
    if (this.isCompacting || (file.number <= this.lastLowDiskFile && share >= LOW_DISK_GARBAGE_SHARE))
      return true;
    if (this.files.garbageBytes < GARBAGE_FILES_MIN * this.deps.settings.fileBytes) return false;
    return this.excessBytes >= 0 || share >= MOSTLY_GARBAGE_SHARE;
  }
}
