/**
 * Sparse pages: pages that read as all zeros if they are not stored. Large byte arrays, such as Bloom
 * filters, use them so that the parts that were never written take no space. They have their own range of
 * page numbers, so that a missing page of any other kind is still detected as corruption.
 */
import { byteListOf, NO_BYTES } from '../../tree/byte-list.js';
import type { LeafPage } from '../../tree/page.js';
import type { PageNumber } from '../../tree/tree.js';

/** Sparse pages are numbered from here on. */
export const FIRST_SPARSE_PAGE: PageNumber = 2 ** 31;
/** An all-zero page. It is empty, because missing bytes at the end of a page read as zeros. */
export const ZERO_PAGE: LeafPage = { kind: 'leaf', width: 1, strings: byteListOf([NO_BYTES]) };

export function isSparse(page: PageNumber): boolean {
  return page >= FIRST_SPARSE_PAGE;
}
