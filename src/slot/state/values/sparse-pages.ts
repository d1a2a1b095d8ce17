/**
 * Sparse pages: one that is not stored holds only zeros. They have their own range of numbers, so that a missing page of any other kind is
 * still recognised as damage.
 */
import { byteListOf, NO_BYTES } from '../../tree/byte-list.js';
import type { LeafPage } from '../../tree/page.js';
import type { PageNumber } from '../../tree/tree.js';

/** The number of the first sparse page; the others follow. */
export const FIRST_SPARSE_PAGE: PageNumber = 2 ** 31;
/** An all-zero page. It has no bytes, since bytes missing at a page's end count as zeros. */
export const ZERO_PAGE: LeafPage = { kind: 'leaf', width: 1, strings: byteListOf([NO_BYTES]) };

export function isSparse(page: PageNumber): boolean {
  return page >= FIRST_SPARSE_PAGE;
}
