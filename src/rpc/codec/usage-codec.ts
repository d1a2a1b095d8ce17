/**
 * The wire encoding of the message with which a node tells its peers the sizes of the slots that it leads in tables
 * with a size limit (`node/limits/size-limits.ts`). It travels on the control stream.
 *
 * The message is `u8 0x57`, followed by `varint groupId | varint measuredBytes | varint keys | varint bytes |
 * varint term | string range | varint count` and `count` times `varint coldness | varint keys | varint bytes` for each
 * slot. Below feature level 8, the tag is 0x55 and each slot ends after `keys`.
 */

import { MEASURED_USAGE_LEVEL } from '../../cluster/features.js';
import { tagOf } from '../../cluster/peer-messages.js';
import { ByteReader, ByteWriter } from '../../util/bytes.js';

const SHORT_USAGE_TAG = tagOf('shortUsage');
const USAGE_TAG = tagOf('usage');

/** A quantile of the keys that a slot may evict, estimated from a sample. */
export interface ColdnessBand {
  /** That of the band's warmest key. */
  readonly coldness: number;
  readonly keys: number;
  readonly bytes: number;
}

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
  const isShort = featureLevel < MEASURED_USAGE_LEVEL;
  const out = new ByteWriter().u8(isShort ? SHORT_USAGE_TAG : USAGE_TAG);
  for (const { groupId, measuredBytes, keys, bytes, term, range = '', bands = [] } of reports) {
    out.varint(groupId).varint(measuredBytes).varint(keys);
    if (isShort) continue;
    out.varint(bytes).varint(term).latin1(range).varint(bands.length);
    for (const band of bands) out.varint(band.coldness).varint(band.keys).varint(band.bytes);
  }
  return out.finish();
}

export function decodeUsageMessage(message: Buffer): readonly SlotUsageReport[] {
  const tag = message[0];
  const input = new ByteReader(message, 1);
  const reports: SlotUsageReport[] = [];
  while (input.remaining > 0) {
    const head = { groupId: input.varint(), measuredBytes: input.varint(), keys: input.varint() };
    reports.push(
      tag === USAGE_TAG
        ? {
            ...head,
            bytes: input.varint(),
            term: input.varint(),
            range: input.latin1(),
            bands: decodeBands(input),
          }
        : { ...head, bytes: head.measuredBytes, term: 0, range: undefined },
    );
  }
  return reports;
}

function decodeBands(input: ByteReader): readonly ColdnessBand[] {
  const bands: ColdnessBand[] = [];
  for (let left = input.varint(); left > 0; left--)
    bands.push({ coldness: input.varint(), keys: input.varint(), bytes: input.varint() });
  return bands;
}
