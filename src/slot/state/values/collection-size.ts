/**
 * Maintains the recorded size of a paged collection, which is the size of its leaves, through one edit.
 *
 * A range deletion frees leaves without reading them. To keep its cost bounded, only the smaller side is measured,
 * either what was deleted or what remains, and by a sample if it is large.
 *
 * The size is replicated state. It must not depend on what is cached, and any change here needs a feature level.
 */
import { cellCount, type InnerPage, pageSize } from '../../tree/page.js';
import { type PageNumber, type Pages, prefetchAll, type TreePage, type TreeRoot } from '../../tree/tree.js';

const SAMPLE_PAGES_MAX = 256;
const SAMPLE_PAGES_MIN = 8;
/** Limits the sample if the entries are large. */
const SAMPLE_BYTES = 32 * 1024 * 1024;

export class CollectionSize {
  /** The leaves of deleted ranges. They must stay readable until the size has been measured. */
  readonly deletedLeaves: PageNumber[] = [];
  /** The net change in the size and the number of entries of all other leaves. */
  private addedBytes = 0;
  private addedEntries = 0;

  constructor(
    private readonly pages: Pages,
    private readonly before: readonly TreeRoot[],
  ) {}

  countLeaves(content: TreePage, replaced: readonly { readonly page: TreePage }[]): void {
    if (content.kind !== 'leaf') return;
    this.addedBytes += pageSize(content);
    this.addedEntries += cellCount(content);
    for (const { page } of replaced) {
      this.addedBytes -= pageSize(page);
      this.addedEntries -= cellCount(page);
    }
  }

  /** The rule below `MEASURED_TRIMS_LEVEL`, which assumes that deleted entries had the average size. */
  assumeAverage(bytesBefore: number, after: readonly TreeRoot[]): number {
    const entries = entriesOf(this.before) + this.addedEntries;
    return entries <= 0
      ? 0
      : Math.max(0, Math.round((bytesBefore + this.addedBytes) * (entriesOf(after) / entries)));
  }

  measure(bytesBefore: number, after: readonly TreeRoot[], pageBytesTarget: number): number {
    let bytes = Math.max(0, bytesBefore + this.addedBytes);
    if (this.deletedLeaves.length > 0) {
      const entries = entriesOf(this.before) + this.addedEntries;
      const affordable = Math.floor((SAMPLE_BYTES * entries) / (bytes + 1));
      const count = Math.max(SAMPLE_PAGES_MIN, Math.min(SAMPLE_PAGES_MAX, affordable));
      if (2 * entriesOf(after) <= entries) return this.sampleTrees(after, count);
      bytes -= this.sample(this.deletedLeaves, 1, count);
      // The error of a sample would be large compared with so small a remainder.
      if (bytes <= 0 || (this.deletedLeaves.length > count && 2 * bytes < bytesBefore))
        return this.sampleTrees(after, count);
    }
    const isTooHigh = bytes < bytesBefore && bytes > this.fullPagesMax(after) * pageBytesTarget;
    return isTooHigh ? this.sampleTrees(after, SAMPLE_PAGES_MAX) : bytes;
  }

  /**
   * Returns an upper bound on the size in pages, if the roots alone give one. It exposes the error of earlier
   * estimates once the collection has become small. Only a leaf with a single entry can exceed a page.
   */
  private fullPagesMax(roots: readonly TreeRoot[]): number {
    let leaves = 0;
    for (const { page, height, count } of roots) {
      if (height > 2) return Number.POSITIVE_INFINITY;
      if (height === 0) continue;
      const counts = height === 1 ? [count] : (this.pages.read(page) as InnerPage).counts;
      if (counts.includes(1)) return Number.POSITIVE_INFINITY;
      leaves += counts.length;
    }
    return leaves;
  }

  private sampleTrees(roots: readonly TreeRoot[], count: number): number {
    return roots.reduce((sum, { page, height }) => sum + this.sample([page], height, count), 0);
  }

  /** Returns the size of these subtrees from up to `count` evenly spaced pages per level. */
  private sample(subtrees: readonly PageNumber[], height: number, count: number): number {
    if (height === 0) return 0;
    const length = Math.min(count, subtrees.length);
    const stride = subtrees.length / length;
    const numbers = Array.from({ length }, (_, at) => subtrees[Math.floor((at + 0.5) * stride)]!);
    prefetchAll(this.pages, numbers);
    const pages = numbers.map((number) => this.pages.read(number));
    const bytes =
      height === 1
        ? pages.reduce((sum, page) => sum + pageSize(page), 0)
        : this.sample(
            pages.flatMap((page) => (page as InnerPage).children),
            height - 1,
            count,
          );
    return Math.round(bytes * stride);
  }
}

function entriesOf(roots: readonly TreeRoot[]): number {
  return roots.reduce((sum, { count }) => sum + count, 0);
}
