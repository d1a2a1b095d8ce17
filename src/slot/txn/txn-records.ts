/**
 * Transaction records for cross-slot transactions. When a transaction commits, its coordinator slot stores
 * the write sets of the other participants in an internal record, and keeps the record until all participants
 * have applied them.
 */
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

/** Encodes the participants' write sets in the same format as the `commit` internal command. */
export function encodeTxnRecord(participants: readonly ParticipantWriteSet[]): Buffer {
  const out = new ByteWriter();
  encodeArgv(out, encodeParticipantWriteSets(participants));
  return out.finish();
}

export function decodeTxnRecord(bytes: Buffer): readonly ParticipantWriteSet[] {
  return decodeParticipantWriteSets(decodeArgv(new ByteReader(bytes)));
}
