/** Tells the value log which rows it may store, and which of their bytes a key scan needs (docs/internals/key-layout.md). */
import type { RowLayout } from '../../storage/values/options.js';
import { isIndexBlock } from '../model/secondary-index.js';
import { headRulesOutPages, isStringHead, recordHeadBytes } from './record-codec.js';

/** The first byte of the area, which follows the state id. Records come first, then pages, then all other rows. */
const AREA_AT = 4;
const [PAGES_FROM, OTHERS_FROM] = [0x40, 0x80];

export const ROW_LAYOUT: RowLayout = {
  // The values of records and pages start with their version, 1. Undo rows may look like records, and their
  // values start with 0 or 1. Index blocks are younger than the value log. State id 0 holds the node's bookkeeping.
  isSeparable: (key) =>
    (key[AREA_AT]! < OTHERS_FROM || isIndexBlock(key)) && (key[0]! | key[1]! | key[2]! | key[3]!) !== 0,
  isIndexBlock,
  headBytes: (key, value) => (key[AREA_AT]! < PAGES_FROM ? recordHeadBytes(value) : 0),
  isHeadEnoughToOverwrite: isStringHead,
  isHeadEnoughToScan: headRulesOutPages,
};
