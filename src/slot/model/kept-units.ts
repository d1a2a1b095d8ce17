/** A unit's effects on other slots, which its home keeps from the commit until all those slots have finished. */
import { ByteReader, ByteWriter } from '../../bytes.js';
import type { InternalRecords } from './internal-records.js';
import { decodeArgv, encodeArgv } from './lists.js';
import { readEffects, writtenEffects } from './step-codec.js';
import type { SlotEffects } from './steps.js';

const PREFIX = 'unit:';

export const keptName = (unit: string): string => PREFIX + unit;

export function keptUnits(internal: InternalRecords): readonly string[] {
  return [...internal.namesFrom(PREFIX)].map((name) => name.slice(PREFIX.length));
}

/** Uses the same encoding as the `commit` step. */
export function encodeKept(others: readonly SlotEffects[]): Buffer {
  const out = new ByteWriter();
  encodeArgv(out, writtenEffects(others));
  return out.finish();
}

export function decodeKept(bytes: Buffer): readonly SlotEffects[] {
  return readEffects(decodeArgv(new ByteReader(bytes)));
}
