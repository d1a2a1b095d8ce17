/**
 * Estimates how much of each value log file is garbage, by sampling.
 *
 * Exact accounting would require reading a row's old pointer before every write. Instead, the writer records
 * one *sample* for each `sampleBytes` of the log. The survey cycles through the samples and looks up their
 * keys. If a key no longer points to its sample's block, the sample is deleted, and the bytes that it stands
 * for are added to its file's garbage. The estimate only decides what to collect; it never decides what is
 * deleted.
 *
 * The samples are sorted by key, so they also show how much of the log belongs to a key range.
 */
import type { Engine, EngineRange, EngineWrite } from '../engine/engine.js';
import { rangeAfter, readFirstRows } from '../engine/rows.js';
import { CORRUPT_VALUE, getManyTolerantly, readStepTolerantly } from './background-reads.js';
import type { ValueLogSettings } from './options.js';
import {
  fileRow,
  parseSampleRow,
  pointsInto,
  SAMPLE_ROWS,
  type Sample,
  sampleKey,
  sampleRange,
  type ValueFile,
} from './tree-rows.js';
import type { ValueFiles } from './value-files.js';
import type { ValueWriter } from './value-writer.js';

/** A step that finds garbage has to wait for the checkpoint in progress, so steps are not much smaller than this. */
const SAMPLES_PER_STEP = 256;
/**
 * One sample is checked for each this many rows written, which limits the survey to 3% more lookups. Bulk rows do not
 * count, because a bulk load has no time to spare for lookups, and its new samples earn checks anyway.
 */
const ROWS_PER_CHECK = 32;
/** Large values are few, so each new sample also earns this many checks. */
const CHECKS_PER_NEW_SAMPLE = 8;
/** The debt reaches 1 when this many checks are overdue. A step makes up for at most this many. */
const OVERDUE_CHECKS_MAX = 8 * SAMPLES_PER_STEP;
/** Above this many samples, the size of a range is derived from the size of its sample rows. */
const COUNTED_SAMPLES_MAX = 1024;
/** A corrupt sample row is read as a sample of zero bytes, and is deleted. */
const ZERO_BYTES = Buffer.from([0]);

export class GarbageSurvey {
  /** The samples that the current cycle has not reached, or undefined between cycles. */
  private unchecked: EngineRange | undefined;
  /** The number of rows that had been written when the latest cycle began. A restart forces one cycle. */
  private rowsAtCycleStart = -1;
  private checksAtCycleStart = 0;
  private checksSpent = 0;
  /** True if the latest cycle found garbage that it could not record. */
  private hasUnrecorded = false;
  /** The number of rows that had been written when the latest complete cycle began. */
  private rowsSurveyed = -1;
  /** The survey is due until it has covered this many. At first, that stands for what earlier processes wrote. */
  private rowsToSurvey = 0;

  constructor(
    private readonly settings: ValueLogSettings,
    private readonly tree: Engine,
    private readonly files: ValueFiles,
    private readonly writer: ValueWriter,
  ) {}

  /** True if rows may have changed since their samples were checked. */
  get isOutdated(): boolean {
    const mayHaveChanged = this.unchecked !== undefined || this.rowsAtCycleStart !== this.writer.written.rows;
    return (mayHaveChanged || this.hasUnrecorded) && this.writer.hasLog;
  }

  /** True if enough has been written to justify another step. */
  get isDue(): boolean {
    const isBehind = this.rowsSurveyed < this.rowsToSurvey;
    return this.isOutdated && (isBehind || this.checksOverdue >= SAMPLES_PER_STEP);
  }

  /** From 0 to 1. Garbage that has not been found causes no other debt. */
  get debt(): number {
    return this.isOutdated ? Math.min(1, this.checksOverdue / OVERDUE_CHECKS_MAX) : 0;
  }

  /** Makes the survey due until it has found the garbage of all writes so far. */
  catchUp(): void {
    this.rowsToSurvey = this.writer.written.rows;
  }

  private get checksOverdue(): number {
    return Math.floor(this.checksEarned - this.checksSpent);
  }

  private get checksEarned(): number {
    const { rows, bulkRows, logBytes, insertedLogBytes } = this.writer.written;
    const newSamples = (logBytes - insertedLogBytes) / this.settings.sampleBytes;
    return (rows - bulkRows) / ROWS_PER_CHECK + newSamples * CHECKS_PER_NEW_SAMPLE;
  }

  /** Makes the next step start a new cycle. */
  restart(): void {
    this.unchecked = undefined;
  }

  /** Checks the next samples. Returns true if the cycle has more. */
  async step(): Promise<boolean> {
    if (this.unchecked === undefined) {
      this.rowsAtCycleStart = this.writer.written.rows;
      this.checksAtCycleStart = this.checksEarned;
      this.hasUnrecorded = false;
    }
    const range = this.unchecked ?? SAMPLE_ROWS;
    const count = Math.min(OVERDUE_CHECKS_MAX, Math.max(SAMPLES_PER_STEP, this.checksOverdue));
    const rows = await readStepTolerantly(this.tree, range, count);
    this.checksSpent = Math.min(this.checksEarned, this.checksSpent + rows.length);
    this.unchecked = rows.length === 0 ? undefined : rangeAfter(range, rows.at(-1)![0]);
    if (rows.length === 0) {
      this.rowsSurveyed = this.rowsAtCycleStart;
      // Checks that were earned before a complete cycle could find nothing more.
      this.checksSpent = Math.max(this.checksSpent, this.checksAtCycleStart);
      return false;
    }
    const samples = rows.map(([key, value]) =>
      parseSampleRow(key, value === CORRUPT_VALUE ? ZERO_BYTES : value),
    );
    const stored = await getManyTolerantly(
      this.tree,
      samples.map(({ key }) => key),
    );
    const dead = samples.filter((sample, at) => sample.bytes === 0 || !pointsInto(stored[at], sample));
    if (dead.length > 0) await this.writer.exclusive(() => this.recordGarbage(dead));
    return true;
  }

  /** Estimates the bytes in the log that belong to a key range, including garbage that has not been found. */
  async logBytesOf(range: EngineRange): Promise<number> {
    const { tree, files } = this;
    if (files.byNumber.size === 0) return 0;
    const liveBytes = files.totalBytes - files.garbageBytes;
    const countedBytesMax = COUNTED_SAMPLES_MAX * this.settings.sampleBytes;
    if (liveBytes > countedBytesMax && tree.approximateSize !== undefined) {
      const share =
        (await tree.approximateSize(sampleRange(range))) / (await tree.approximateSize(SAMPLE_ROWS));
      if (share * liveBytes > countedBytesMax) return Math.round(Math.min(1, share) * liveBytes);
    }
    const samples = await readFirstRows(tree, sampleRange(range), Number.POSITIVE_INFINITY, parseSampleRow);
    return samples.reduce((sum, { file, bytes }) => sum + (files.byNumber.has(file) ? bytes : 0), 0);
  }

  private async recordGarbage(dead: readonly Sample[]): Promise<void> {
    const garbage = new Map<ValueFile, number>();
    for (const { file: number, bytes } of dead) {
      const file = this.files.byNumber.get(number);
      if (file !== undefined) garbage.set(file, (garbage.get(file) ?? 0) + bytes);
    }
    const batch = dead.map((sample): EngineWrite => ({ kind: 'delete', key: sampleKey(sample) }));
    for (const [file, bytes] of garbage)
      batch.push(fileRow({ ...file, garbageBytes: Math.min(file.lengthBytes, file.garbageBytes + bytes) }));
    if (await this.writer.tryWrite(batch))
      for (const [file, bytes] of garbage) this.files.addGarbage(file, bytes);
    // The disk is full. The next cycle finds these samples again, even if nothing else is written.
    else this.hasUnrecorded = true;
  }
}
