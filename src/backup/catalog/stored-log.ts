/** Reads the part of a Raft group's log that a backup has stored. */
import type { BinlogEntry } from '../../storage/binlog/binlog.js';
import { EntryFrameDecoder } from './entry-frames.js';
import type { GroupHistory, LogIndex, LogRange } from './history.js';
import type { PackReader } from './packs.js';

export class StoredLog {
  constructor(
    private readonly packs: PackReader,
    private readonly group: GroupHistory,
  ) {}

  /** Yields the ranges that have an entry after `afterIndex` and up to `lastIndex`, newest first. */
  async *rangesBackward(afterIndex: number, lastIndex: number): AsyncGenerator<LogRange, void> {
    for (let block = this.group.log; afterIndex < lastIndex;) {
      const ranges = Object.values(block.recent).filter(
        ({ first, last }) => last > afterIndex && first <= lastIndex,
      );
      yield* ranges.sort((one, other) => other.first - one.first);
      if (block.older === undefined || block.older.last <= afterIndex) return;
      block = JSON.parse(String(await this.packs.extent(block.older.extent))) as LogIndex;
    }
  }

  async ranges(afterIndex: number, lastIndex = this.group.lastIndex): Promise<LogRange[]> {
    const ranges: LogRange[] = [];
    for await (const range of this.rangesBackward(afterIndex, lastIndex)) ranges.push(range);
    return ranges.reverse();
  }

  /** Like `entries`, but skips most entries that do not belong to a cross-slot transaction. */
  async *txnEntries(
    ranges: readonly LogRange[],
    afterIndex: number,
    lastIndex: number,
  ): AsyncGenerator<BinlogEntry, void> {
    const withTxns = ranges.filter(({ summary }) => summary?.hasTxns !== false);
    for await (const entry of this.entries(withTxns, afterIndex, lastIndex))
      if (entry.kind === 'command') yield entry;
  }

  /** Yields those entries of the ranges that lie between the two indexes. */
  async *entries(
    ranges: readonly LogRange[],
    afterIndex: number,
    lastIndex: number,
  ): AsyncGenerator<BinlogEntry, void> {
    const frames = new EntryFrameDecoder();
    for await (const chunk of this.packs.extents(ranges.flatMap(({ entries }) => entries)))
      for (const entry of frames.add(chunk)) {
        if (entry.index > lastIndex) return;
        if (entry.index > afterIndex) yield entry;
      }
  }
}
