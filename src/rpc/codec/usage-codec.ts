/**
 * The wire encoding of the message with which a node tells its peers the sizes of the slots that it leads in tables
 * with a size limit (`node/limits/size-limits.ts`). It travels on the control stream.
 */

import { MEASURED_USAGE_LEVEL } from '../../cluster/features.js';
import { identifyMessage, messageCodec } from '../../cluster/peer-messages.js';
import { latin1, list, struct, type ValueOf, varint } from '../../util/layout.js';

const BAND = struct({ coldness: varint, keys: varint, bytes: varint });
const SHORT_FIELDS = { groupId: varint, measuredBytes: varint, keys: varint };
const REPORT = struct({ ...SHORT_FIELDS, bytes: varint, term: varint, range: latin1, bands: list(BAND) });
const [encodeShort, decodeShort] = messageCodec('shortUsage', list(struct(SHORT_FIELDS), 'untilEnd'));
const [encode, decode] = messageCodec('usage', list(REPORT, 'untilEnd'));

/** A quantile of the keys that a slot may evict, estimated from a sample. Its coldness is that of its warmest key. */
export type ColdnessBand = ValueOf<typeof BAND>;

export interface SlotUsageReport {
  readonly groupId: number;
  /** The size of the keys that the leader has counted itself. The slot is at least this large. */
  readonly measuredBytes: number;
  readonly keys: number;
  /** The best knowledge of the slot's size. It exceeds `measuredBytes` only while a new leader is counting. */
  readonly bytes: number;
  readonly term: number;
  /** The key range that the sizes refer to, in encoded form. Undefined below feature level 8. */
  readonly range: string | undefined;
  /** Absent below feature level 8. */
  readonly bands?: readonly ColdnessBand[];
}

export function encodeUsageMessage(reports: readonly SlotUsageReport[], featureLevel: number): Buffer {
  if (featureLevel < MEASURED_USAGE_LEVEL) return encodeShort(reports);
  return encode(reports.map(({ range = '', bands = [], ...sizes }) => ({ ...sizes, range, bands })));
}

export function decodeUsageMessage(message: Buffer): readonly SlotUsageReport[] {
  if (identifyMessage('control', message) === 'usage') return decode(message);
  return decodeShort(message).map((report) => ({
    ...report,
    bytes: report.measuredBytes,
    term: 0,
    range: undefined,
  }));
}
