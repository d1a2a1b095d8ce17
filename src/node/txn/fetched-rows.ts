/** The rows that a transaction has fetched from a slot on another node. It implements the reads of a `Participant`. */
import type { Reply } from '../../resp/reply.js';
import { hashPosition, keyHashesOf, keyWithoutState, toKeyName } from '../../slot/model/key-encoding.js';
import { pageKey } from '../../slot/model/page-keys.js';
import { PageFault, type PageNeed, type ScanRange } from '../../slot/model/txn.js';
import type { Generation } from '../../slot/model/value-body.js';
import type { CompactRecord } from '../../slot/state/pool/cached-record.js';
import type { PageId } from '../../slot/state/pool/page-pool.js';
import { decodeCompactRecord, isStringHead } from '../../slot/state/record-codec.js';
import { ScanIndex, type ScanIndexPage, scanPinName } from '../../slot/state/scan/scan-index.js';
import type { ScanEntry } from '../../slot/state/scan/scan-index-block.js';
import { decodePage } from '../../slot/tree/page.js';
import type { PageNumber, TreePage } from '../../slot/tree/tree.js';
import { pageBytes, recordBytes } from './batch-memory.js';
import { Refused } from './participant.js';
import { RowCache } from './row-cache.js';

/** The limit on what one attempt holds of the slots on other nodes. */
export class FetchBudget {
  constructor(private bytesLeft: number) {}

  spend(bytes: number): void {
    this.bytesLeft -= bytes;
    if (this.bytesLeft < 0) throw new Refused('replyTooLarge');
  }
}

export abstract class FetchedRows {
  readonly slot = undefined;
  protected cache = new RowCache();
  private lazyScanIndex: ScanIndex | undefined;

  constructor(
    protected readonly isByRange: boolean,
    private readonly budget: FetchBudget,
  ) {}

  hasRecord(name: string, isHeadEnough: boolean): boolean {
    const fetched = this.cache.records.get(name);
    return fetched !== undefined && (isHeadEnough || !fetched.lacksValue);
  }

  record(key: Buffer, name: string, isHeadEnough: boolean): CompactRecord | undefined {
    const fetched = this.cache.records.get(name);
    if (fetched !== undefined && (isHeadEnough || !fetched.lacksValue)) return fetched.record;
    throw new PageFault([{ kind: 'record', key, headOnly: isHeadEnough }]);
  }

  readPage(page: PageId): TreePage {
    this.prefetchPages(page.generation, [page.page]);
    return this.cache.pages.get(page)!;
  }

  prefetchPages(generation: Generation, pages: readonly PageNumber[]): void {
    const needs = pages.flatMap((page): PageNeed | [] =>
      this.cache.pages.get({ generation, page }) === undefined ? { kind: 'page', generation, page } : [],
    );
    if (needs.length > 0) throw new PageFault(needs);
  }

  isFullyCached(): boolean {
    return false;
  }

  names(range: ScanRange): ScanIndexPage {
    const page = this.scanIndex.read(range);
    if ('missing' in page) throw new PageFault([{ kind: 'range', scanRange: page.missing }]);
    return page;
  }

  endCommand(): void {}

  /** `row` is a bulk reply with the encoded record, or null. */
  protected addRecord(key: Buffer, row: Reply, mayBeHead: boolean): void {
    const bytes = row.kind === 'bulk' ? row.bytes : undefined;
    const lacksValue = mayBeHead && bytes !== undefined && isStringHead(bytes);
    this.budget.spend(bytes?.length ?? 0);
    const name = toKeyName(key);
    this.cache.bytes += recordBytes(name, undefined) + (bytes?.length ?? 0);
    this.cache.records.set(name, { record: bytes && decodeCompactRecord(bytes), lacksValue });
  }

  protected addPage(page: PageId, bytes: Buffer): void {
    this.budget.spend(bytes.length);
    const content = decodePage(bytes);
    this.cache.bytes += pageBytes(content);
    this.cache.pages.set(page, content);
  }

  /** Adds the keys that a scan of `range` has returned, in its order. `next` is where that scan would continue. */
  protected addNames(range: ScanRange, keys: readonly Omit<ScanEntry, 'position'>[], next: Reply): void {
    const rows = keys.map((entry) => {
      this.budget.spend(entry.key.length);
      return {
        ...entry,
        position: this.isByRange ? toKeyName(entry.key) : hashPosition(keyHashesOf(entry.key)),
      };
    });
    const text = next.kind === 'bulk' ? next.bytes.toString('latin1') : undefined;
    const end = this.isByRange || text === undefined ? text : Number(text);
    const loaded = range.isBackwards
      ? { from: end ?? range.from, to: range.to, rows: rows.reverse() }
      : { from: range.from, to: end ?? range.to, rows };
    this.scanIndex.add(loaded, scanPinName(range));
  }

  private get scanIndex(): ScanIndex {
    this.lazyScanIndex ??= new ScanIndex(this.isByRange);
    return this.lazyScanIndex;
  }
}

export function rowOfPage({ generation, page }: PageId): Buffer {
  return keyWithoutState(pageKey(0, generation, page));
}
