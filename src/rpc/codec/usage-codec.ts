/**
 * The wire encoding of the message with which a node tells its peers the sizes of the slots that it leads in tables
 * with a size limit (`node/limits/size-limits.ts`). It travels on the control stream.
 */

import { messageCodec } from '../../cluster/peer-messages.js';
import { latin1, list, struct, type ValueOf, varint } from '../../util/layout.js';

const BAND = struct({ coldness: varint, keys: varint, bytes: varint });
const REPORT = struct({
  groupId: varint,
  measuredBytes: varint,
  keys: varint,
  bytes: varint,
  term: varint,
  range: latin1,
  bands: list(BAND),
});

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
  /** The key range that the sizes refer to, in encoded form. */
  readonly range: string;
  readonly bands: readonly ColdnessBand[];
}

export const [encodeUsageMessage, decodeUsageMessage] = messageCodec<readonly SlotUsageReport[]>(
  'usage',
  list(REPORT, 'untilEnd'),
);
