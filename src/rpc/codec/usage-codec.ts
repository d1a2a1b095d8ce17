/**
 * The wire encoding of the message with which a node tells its peers the sizes of the slots that it leads in tables
 * with a size limit (`node/limits/size-limits.ts`). It travels on the control stream.
 *
 * The message is `u8 0x55`, followed by `varint groupId | varint bytes | varint keys` for each slot.
 */
import { ByteReader, ByteWriter } from '../../util/bytes.js';

const USAGE_TAG = 0x55;

export interface SlotUsageReport {
  readonly groupId: number;
  readonly bytes: number;
  readonly keys: number;
}

export function encodeUsageMessage(reports: readonly SlotUsageReport[]): Buffer {
  const out = new ByteWriter().u8(USAGE_TAG);
  for (const { groupId, bytes, keys } of reports) out.varint(groupId).varint(bytes).varint(keys);
  return out.finish();
}

/** Decodes a usage message. Returns undefined for any other message on the control stream. */
export function decodeUsageMessage(bytes: Buffer): readonly SlotUsageReport[] | undefined {
  if (bytes[0] !== USAGE_TAG) return undefined;
  const input = new ByteReader(bytes, 1);
  const reports: SlotUsageReport[] = [];
  while (input.remaining > 0)
    reports.push({ groupId: input.varint(), bytes: input.varint(), keys: input.varint() });
  return reports;
}
