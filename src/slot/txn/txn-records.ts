/** A unit's effects on other slots, which its home keeps from the commit until all those slots have finished. */
import { ByteReader, ByteWriter } from '../../util/bytes.js';
import { readEffects, writtenEffects } from '../model/internal-command-codec.js';
import type { SlotEffects } from '../model/internal-commands.js';
import type { InternalRecords } from '../model/internal-records.js';
import { decodeArgv, encodeArgv } from '../model/list-codec.js';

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
