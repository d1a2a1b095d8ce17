/**
 * The encoding of the postings of feature level 7. It is part of the disk format.
 *
 *   term = u32 index id | u16 field | payload | 00
 *
 *   field             payload          value of the posting
 *   TAG               the tag
 *   NUMERIC           sortable number
 *   GEO               sortable latitude   the longitudes at that latitude, in decimal and separated by commas
 *   VECTOR                             the document's vectors
 *   0x8000 + field                     (the document lacks the field)
 *   `TEXT_FIELD`      word or +stem    varints: document length, then field and position of each occurrence
 *   `FAILURE_FIELD`                    (the document could not be indexed)
 *   `DOCUMENT_FIELD`                   varint: document length
 */

import { termLengthOf } from '../../slot/model/secondary-index.js';
import { truncateTerm } from '../index/field-values.js';

export const MISSING_FIELDS = 0x8000;
/** All TEXT fields share one term per word. */
export const TEXT_FIELD = 0xfffd;
export const FAILURE_FIELD = 0xfffe;
export const DOCUMENT_FIELD = 0xffff;
const PAYLOAD_OFFSET = 6;

export interface RowRange {
  readonly from: string;
  readonly to: string;
}

export function indexPrefix(id: number): string {
  return String.fromCharCode(id >>> 24, (id >>> 16) & 0xff, (id >>> 8) & 0xff, id & 0xff);
}

export function fieldPrefix(indexId: number, field: number): string {
  return indexPrefix(indexId) + String.fromCharCode(field >>> 8, field & 0xff);
}

export function termOf(indexId: number, field: number, payload = ''): string {
  return `${fieldPrefix(indexId, field)}${truncateTerm(payload)}\0`;
}

export function payloadOf(row: string): string {
  return row.slice(PAYLOAD_OFFSET, termLengthOf(row) - 1);
}

/** Returns the range of the rows that start with `prefix`, which must contain a byte other than 0xff. */
export function prefixRange(prefix: string): RowRange {
  let last = prefix.length - 1;
  while (prefix.charCodeAt(last) === 0xff) last--;
  return { from: prefix, to: prefix.slice(0, last) + String.fromCharCode(prefix.charCodeAt(last) + 1) };
}

export function encodeVarint(value: number): string {
  let text = '';
  let rest = value;
  for (; rest >= 0x80; rest >>>= 7) text += String.fromCharCode((rest & 0x7f) | 0x80);
  return text + String.fromCharCode(rest);
}

export function decodeVarints(text: string): number[] {
  const values: number[] = [];
  for (let at = 0, value = 0, shift = 0; at < text.length; at++) {
    const byte = text.charCodeAt(at);
    value |= (byte & 0x7f) << shift;
    shift += 7;
    if (byte >= 0x80) continue;
    values.push(value);
    value = 0;
    shift = 0;
  }
  return values;
}
