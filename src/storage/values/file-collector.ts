/**
 * Garbage collection of one value log file, as in WiscKey: reads the file in steps, looks up each key in the
 * tree, writes the values that are still live again, and finally deletes the file.
 *
 * A value is live if its key's pointer refers to its block. The rewrite is an ordinary write, made while no
 * other write is in progress and only if the pointer is still the same, so it never undoes a newer change. The
 * file's row is deleted after all rewrites are durable, and the file last. A crash at any point leaves every
 * pointer valid, and the collection starts over.
 */

import { catchCorruption } from '../corruption.js';
import type { Engine, EngineWrite } from '../engine/engine.js';
import { CORRUPT_VALUE, getManyTolerantly } from './background-reads.js';
import type { BlockLocation, BlockRow } from './block.js';
import { parsePointer, pointsInto, type ValueFile } from './tree-rows.js';
import type { ValueFiles } from './value-files.js';
import type { ValueWriter } from './value-writer.js';

/** Keys are looked up in a few groups, so that no single lookup occupies a thread for long. */
const LOOKUP_KEYS_MIN = 128;
const LOOKUPS_MAX = 4;

/** A row of the file. */
interface Candidate {
  readonly location: BlockLocation;
  readonly row: BlockRow;
}

export class FileCollector {
  private offset = 0;
  isDone = false;
  /** True if a key of the file has a corrupt row in the tree. The row may be a pointer, so the caller must stop. */
  isBlocked = false;

  constructor(
    private readonly tree: Engine,
    private readonly files: ValueFiles,
    private readonly writer: ValueWriter,
    readonly file: ValueFile,
    /** True if even the space of the old pointers is needed. */
    private readonly isDiskLow: boolean,
  ) {}

  /** Processes about `bytes` of the file. Returns false if the disk is too full to make progress. */
  async step(bytes: number): Promise<boolean> {
    const { files, writer, file } = this;
    if (files.isActive(file)) await writer.exclusive(() => files.seal((active) => active === file));
    // The values of a rejected batch look dead, but may yet become live.
    if (!(await writer.isSettled())) return false;
    if (this.offset >= file.lengthBytes) return this.deleteFile();
    const read = await files.readBlocks(file, this.offset, bytes).catch(catchCorruption);
    // The file is now marked as corrupt, so the evacuation takes over.
    if (read instanceof Error) return true;
    const { blocks, end } = read;
    const { version } = writer;
    // A dead value never becomes live again, so most of the lookups need not block writers.
    const live = await this.filterLive(
      blocks.flatMap((block) => block.rows().map((row) => ({ location: block.location, row }))),
    );
    const rewrite = async (): Promise<boolean> =>
      this.tryRewrite(toWrites(version === writer.version ? live : await this.filterLive(live)));
    if (live.length > 0 && !(await writer.exclusive(rewrite))) return false;
    this.offset = end;
    return true;
  }

  private tryRewrite(puts: readonly EngineWrite[]): Promise<boolean> {
    // The deletions change no data. They make the tree track the ranges for compaction.
    const deletions = this.isDiskLow ? puts.map(({ key }): EngineWrite => ({ kind: 'delete', key })) : [];
    return this.writer.tryWrite(deletions.concat(puts));
  }

  private async filterLive(candidates: readonly Candidate[]): Promise<readonly Candidate[]> {
    const live: Candidate[] = [];
    const groupSize = Math.max(LOOKUP_KEYS_MIN, Math.ceil(candidates.length / LOOKUPS_MAX));
    for (let from = 0; from < candidates.length; from += groupSize) {
      const group = candidates.slice(from, from + groupSize);
      const stored = await getManyTolerantly(
        this.tree,
        group.map(({ row }) => row.key),
      );
      this.isBlocked ||= stored.includes(CORRUPT_VALUE);
      for (const [at, candidate] of group.entries()) {
        const isInBlock = pointsInto(stored[at], candidate.location);
        if (isInBlock && parsePointer(stored[at])!.position === candidate.row.position) live.push(candidate);
      }
    }
    return live;
  }

  private async deleteFile(): Promise<boolean> {
    this.isDone = await this.writer.tryDeleteFile(this.file);
    return this.isDone;
  }
}

function toWrites(live: readonly Candidate[]): readonly EngineWrite[] {
  return live.map(({ row: { key, value } }) => ({ kind: 'put', key, value }));
}
