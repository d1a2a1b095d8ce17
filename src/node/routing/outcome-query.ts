/**
 * The query for the outcomes of forwarded writes that are in doubt, and its reply (docs/internals/failover.md).
 * They follow the message header that `node/routing/wire.ts` describes, whose request id is the origin.
 *
 *     query    varint term | varint afterIndex | varint fence | varint count | count x varint sequence
 *     verdicts varint count | each: u8 kind | varint sequence |
 *              for `done`: varint index | varint term | varint replies | each: bytes, RESP3
 */
import type { Reply } from '../../resp/reply.js';
import type { LogPosition } from '../../slot/apply/applier.js';
import { decodeArgv, decodeList, encodeArgv } from '../../slot/model/list-codec.js';
import { type ByteReader, type ByteWriter, FormatError } from '../../util/bytes.js';
import { decodePeerReply, encodePeerReply } from './peer-reply.js';

/** Asks about writes that one origin has sent to the leader of one group in one term. */
export interface OutcomeQuery {
  readonly origin: number;
  readonly term: number;
  /** An index that was committed before any of the writes was sent, or 0. */
  readonly afterIndex: number;
  /** A leader that is still in that term must log no more of the origin's writes up to this sequence number. */
  readonly fence: number;
  readonly sequences: readonly number[];
}

export type WriteVerdict =
  | {
      readonly kind: 'done';
      readonly sequence: number;
      readonly replies: readonly Reply[];
      readonly logPosition: LogPosition;
    }
  /**
   * `notLogged` means that the write has had no effect and never will. `unknown` means that this node will never
   * be able to tell, though another one may.
   */
  | { readonly kind: 'notLogged' | 'unknown'; readonly sequence: number };

const VERDICT_KINDS: readonly WriteVerdict['kind'][] = ['done', 'notLogged', 'unknown'];

export function encodeOutcomeQuery(
  out: ByteWriter,
  { term, afterIndex, fence, sequences }: OutcomeQuery,
): void {
  out.varint(term).varint(afterIndex).varint(fence).varint(sequences.length);
  for (const sequence of sequences) out.varint(sequence);
}

export function decodeOutcomeQuery(input: ByteReader, origin: number): OutcomeQuery {
  const [term, afterIndex, fence] = [input.varint(), input.varint(), input.varint()];
  return { origin, term, afterIndex, fence, sequences: decodeList(input, () => input.varint()) };
}

export function encodeVerdicts(out: ByteWriter, verdicts: readonly WriteVerdict[]): void {
  out.varint(verdicts.length);
  for (const verdict of verdicts) {
    out.u8(VERDICT_KINDS.indexOf(verdict.kind)).varint(verdict.sequence);
    if (verdict.kind !== 'done') continue;
    out.varint(verdict.logPosition.index).varint(verdict.logPosition.term);
    encodeArgv(out, verdict.replies.map(encodePeerReply));
  }
}

export function decodeVerdicts(input: ByteReader): readonly WriteVerdict[] {
  return decodeList(input, (): WriteVerdict => {
    const kind = VERDICT_KINDS[input.u8()];
    if (kind === undefined) throw new FormatError('unknown verdict on a forwarded write');
    const sequence = input.varint();
    if (kind !== 'done') return { kind, sequence };
    const logPosition = { index: input.varint(), term: input.varint() };
    return { kind, sequence, logPosition, replies: decodeArgv(input).map(decodePeerReply) };
  });
}
