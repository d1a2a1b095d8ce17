/** A unit's effects on other slots, which its home keeps from the commit until all those slots have finished. */
import { ByteReader, ByteWriter } from '../../util/bytes.js';
import { decodeParticipantWriteSets, encodeParticipantWriteSets } from '../model/internal-command-codec.js';
import type { ParticipantWriteSet } from '../model/internal-commands.js';
import type { InternalRecords } from '../model/internal-records.js';
import { decodeArgv, encodeArgv } from '../model/list-codec.js';

const PREFIX = 'unit:';

export const txnRecordName = (txnId: string): string => PREFIX + txnId;

export function listTxnRecords(internal: InternalRecords): readonly string[] {
  return [...internal.namesWithPrefix(PREFIX)].map((name) => name.slice(PREFIX.length));
}

/** Uses the same encoding as the `commit` step. */
export function encodeTxnRecord(participants: readonly ParticipantWriteSet[]): Buffer {
  const out = new ByteWriter();
  encodeArgv(out, encodeParticipantWriteSets(participants));
  return out.finish();
}

export function decodeTxnRecord(bytes: Buffer): readonly ParticipantWriteSet[] {
  return decodeParticipantWriteSets(decodeArgv(new ByteReader(bytes)));
}
