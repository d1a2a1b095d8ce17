/**
 * Transaction records of the two-phase commit of feature levels up to 8. When a transaction commits,
 * its coordinator slot (a shard) stores the *write sets* of the other participants: the encoded changes that
 * each of them must apply. It keeps them in an internal record, which is replicated but invisible to clients,
 * until all participants have applied them. A new leader can therefore finish the transaction.
 */
import { ByteReader, ByteWriter } from '../../util/bytes.js';
import { decodeParticipantWriteSets, encodeParticipantWriteSets } from '../model/internal-command-codec.js';
import type { ParticipantWriteSet } from '../model/internal-commands.js';
import type { InternalRecords } from '../model/internal-records.js';
import { decodeArgv, encodeArgv } from '../model/list-codec.js';

/**
 * The name prefix of a transaction record. `unit` means a cross-slot transaction; the prefix is stored on
 * disk and must not change.
 */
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
