/** Collects the new entries of all groups, and stores them as one log pack in which each group has one range. */
import { crc32c } from '@node-rs/crc32';
import { decodeEntry } from '../../slot/model/log-entry.js';
import type { BinlogEntry } from '../../storage/binlog/binlog.js';
import { encodeEntries } from '../../storage/binlog/record.js';
import { u32 } from '../../util/bytes.js';
import type { Extent, GroupHistory, RangeSummary, TableHistory } from '../catalog/history.js';
import type { Journal } from '../catalog/journal.js';
import { baseAt } from '../catalog/lineage.js';
import { logPackName } from '../catalog/packs.js';
import { isTxnStep } from '../restore/consistent-cut.js';
import type { FollowLimits } from './limits.js';
import { trackRangeChange } from './table-events.js';

/** What one more request costs a restore, in bytes that it could have read instead. */
const RANGE_COST_BYTES = 32 * 1024;

interface OpenRange {
  readonly first: number;
  last: number;
  readonly chunks: Buffer[];
  readonly summary: RangeSummary;
}

export class LogPacker {
  bufferedBytes = 0;
  storedBytes = 0;
  private readonly open = new Map<GroupHistory, OpenRange>();

  constructor(
    private readonly journal: Journal,
    private readonly limits: FollowLimits,
  ) {}

  /** Advances the group in the working copy of the catalog, which must then be committed through this class. */
  add(table: TableHistory, group: GroupHistory, entries: readonly BinlogEntry[]): void {
    const first = group.lastIndex + 1;
    if (entries.length === 0 || group.hasLeft) return;
    if (entries[0]!.index !== first)
      throw new Error(
        `received entry ${entries[0]!.index} of Raft group ${group.groupId} instead of ${first}`,
      );
    const range = this.open.get(group) ?? {
      first,
      last: 0,
      chunks: [],
      summary: { minMs: 0, maxMs: 0, hasTxns: false },
    };
    this.open.set(group, range);
    for (const entry of entries) if (!group.hasLeft) track(table, group, entry, range.summary);
    const frame = encodeEntries(entries.slice(0, group.lastIndex + 1 - first));
    range.last = group.lastIndex;
    range.chunks.push(u32(frame.length), frame);
    this.bufferedBytes += frame.length;
  }

  async commitIfFull(): Promise<void> {
    if (this.bufferedBytes >= this.limits.logPackBytes) await this.commit();
  }

  async commit(timeMs?: number): Promise<void> {
    await this.flush();
    await this.journal.commit(timeMs);
  }

  async flush(): Promise<void> {
    if (this.open.size === 0) return;
    const { catalog, fence, store } = this.journal;
    const pack = logPackName(catalog.logBytes, fence.writer);
    const contents = this.encode(pack);
    await store.put(pack, contents);
    catalog.logBytes += contents.length;
    this.storedBytes += contents.length;
  }

  private encode(pack: string): Buffer {
    const contents: Buffer[] = [];
    let end = 0;
    const append = (chunks: readonly Buffer[]): Extent => {
      const at = end;
      let checksum = 0;
      for (const chunk of chunks) {
        contents.push(chunk);
        end += chunk.length;
        checksum = crc32c(chunk, checksum);
      }
      return { pack, at, bytes: end - at, checksum };
    };
    for (const [group, { first, last, chunks, summary }] of this.open) {
      const { log } = group;
      log.recent[first] = { first, last, entries: [append(chunks)], summary };
      if (baseAt(group, last) === undefined) group.logOffset ??= this.journal.catalog.logBytes;
      group.logCost += RANGE_COST_BYTES;
      for (const base of group.bases) if (base.index < last) base.logOffset ??= this.journal.catalog.logBytes;
      if (Object.keys(log.recent).length < this.limits.recentRangesMax) continue;
      log.older = { last, extent: append([Buffer.from(JSON.stringify(log))]) };
      log.recent = {};
    }
    this.open.clear();
    this.bufferedBytes = 0;
    return Buffer.concat(contents, end);
  }
}

function track(table: TableHistory, group: GroupHistory, entry: BinlogEntry, summary: RangeSummary): void {
  group.lastIndex = entry.index;
  group.lastTerm = entry.term;
  group.logCost += entry.data.length;
  if (entry.kind !== 'command') return;
  const { timeMs, bodies } = decodeEntry(entry.data);
  summary.minMs = Math.min(summary.minMs || timeMs, timeMs);
  summary.maxMs = Math.max(summary.maxMs, timeMs);
  if (table.periods.length === 0) table.existedMs = Math.min(table.existedMs, timeMs);
  for (const body of bodies) {
    if (body.kind !== 'step') continue;
    if (isTxnStep(body.command) || body.command.kind === 'forgetParts') summary.hasTxns = true;
    else trackRangeChange(table, group, body.command);
  }
}
