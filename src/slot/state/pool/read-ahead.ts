/** Chooses the pages to read ahead for a command that keeps faulting (`slot/state/pool/restarts.ts`). */
import type { LongString, PagedBody } from '../../model/value-body.js';
import type { PageNumber } from '../../tree/tree.js';
import { FIRST_SPARSE_PAGE, isSparse } from '../values/sparse-pages.js';
import type { PagePool } from './page-pool.js';

/** Returns up to `count` pages of a committed value, starting with the neighbors of the missing page. */
export function uncachedPagesNear(
  pool: PagePool,
  value: PagedBody | LongString,
  missing: PageNumber,
  count: number,
): PageNumber[] {
  if (value.form === 'paged') {
    const pages = uncachedTreePages(pool, value);
    return nearest(pages.indexOf(missing), pages.length, count, () => true).map((at) => pages[at]!);
  }
  const { generation, bytes, chunkBytes } = value;
  const first = isSparse(missing) ? FIRST_SPARSE_PAGE : 1;
  const isUncached = (at: number): boolean => pool.find({ generation, page: first + at }) === undefined;
  return nearest(missing - first, Math.ceil(bytes / chunkBytes), count, isUncached).map((at) => first + at);
}

/** Returns the uncached pages that a root or a cached page refers to, in key order. Only these are known to exist. */
function uncachedTreePages(pool: PagePool, { generation, roots }: PagedBody): PageNumber[] {
  const pages: PageNumber[] = [];
  const visit = (page: PageNumber): void => {
    const content = pool.find({ generation, page });
    if (content === undefined) pages.push(page);
    else if (content.kind === 'inner') content.children.forEach(visit);
  };
  for (const { page, height } of roots) if (height > 0) visit(page);
  return pages;
}

/** Returns the `count` wanted indexes below `length` that are closest to `center`, except for itself. */
function nearest(center: number, length: number, count: number, isWanted: (at: number) => boolean): number[] {
  const found: number[] = [];
  for (let distance = 1; distance <= length && found.length < count; distance++)
    for (const at of [center + distance, center - distance])
      if (at >= 0 && at < length && isWanted(at)) found.push(at);
  return found.slice(0, count);
}
