/**
 * Wire format of the messages of the replica consistency check, in which a slot's leader compares digests
 * (hashes) of its replicas' data. The leader sends on the `request` stream, and replicas reply on the `reply`
 * stream of the same connection.
 *
 * Every message starts with `u8 86 | u8 kind | varint groupId | varint term | varint index`. The rest depends
 * on the kind:
 * - `digestRequest`: `varint memberId`. Requests that member's digest for the log entry with this index and
 *   term.
 * - `digestReply`: `varint memberId | u8 outcome | text`. The text is the hash, or the reason why the data is
 *   unreadable.
 * - `finding`: `u8 hasMajority | list nodeIds | list condemned`, then either `u8 1 | list witnesses` or `u8
 *   0`. Reports a mismatch. `condemned` lists the members to rebuild, and `witnesses` the only members whose
 *   digests still count toward a majority.
 * - `clean`: no further fields. A complete check of the slot that started at this index found all voters
 *   identical.
 *
 * A list is a varint count followed by varints. The first byte distinguishes these messages from forwarded
 * requests and Pub/Sub frames. They are sent only when all nodes support them (feature level 7 and above).
 */

import type { MemberId } from '../../raft/message.js';
import { decodeList } from '../../slot/model/list-codec.js';
import { ByteReader, ByteWriter, FormatError } from '../../util/bytes.js';
import type { Finding } from './verdict.js';

const TAG = 86;

/**
 * A replica's reply to a digest request. `skipped` means that the replica has no digest for this entry, so
 * the leader may retry with a new entry. `absent` means that the node has no such member, or that the member
 * is being quarantined.
 */
export type DigestReply =
  | { readonly kind: 'digest'; readonly hash: string }
  | { readonly kind: 'unreadable'; readonly reason: string }
  | { readonly kind: 'skipped' | 'absent' };

export type CheckMessage = { readonly groupId: number; readonly term: number; readonly index: number } & (
  | { readonly kind: 'digestRequest'; readonly memberId: MemberId }
  | { readonly kind: 'digestReply'; readonly memberId: MemberId; readonly result: DigestReply }
  | { readonly kind: 'finding'; readonly finding: Finding }
  | { readonly kind: 'clean' }
);

/** The position in each list is the code on the wire, so only append to these lists. */
const KINDS = ['digestRequest', 'digestReply', 'finding', 'clean'] as const;
const OUTCOMES = ['digest', 'unreadable', 'skipped', 'absent'] as const;

export function encodeCheckMessage(message: CheckMessage): Buffer {
  const out = new ByteWriter().u8(TAG).u8(KINDS.indexOf(message.kind));
  out.varint(message.groupId).varint(message.term).varint(message.index);
  if (message.kind === 'digestRequest') out.varint(message.memberId);
  if (message.kind === 'digestReply') {
    const { result } = message;
    const text = result.kind === 'digest' ? result.hash : result.kind === 'unreadable' ? result.reason : '';
    out.varint(message.memberId).u8(OUTCOMES.indexOf(result.kind)).text(text);
  }
  if (message.kind === 'finding') {
    const { hasMajority, nodeIds, condemned, witnesses } = message.finding;
    writeList(out.u8(hasMajority ? 1 : 0), nodeIds);
    writeList(out, condemned);
    out.u8(witnesses === undefined ? 0 : 1);
    if (witnesses !== undefined) writeList(out, witnesses);
  }
  return out.finish();
}

/** Decodes a consistency check message. Throws `FormatError` if it is malformed. */
export function decodeCheckMessage(bytes: Buffer): CheckMessage {
  const input = new ByteReader(bytes, 1);
  const message = readMessage(input);
  input.end();
  return message;
}

function readMessage(input: ByteReader): CheckMessage {
  const code = input.u8();
  const kind = KINDS[code];
  const header = { groupId: input.varint(), term: input.varint(), index: input.varint() };
  switch (kind) {
    case 'digestRequest':
      return { ...header, kind, memberId: input.varint() };
    case 'digestReply':
      return { ...header, kind, memberId: input.varint(), result: readDigestReply(input) };
    case 'finding': {
      const [hasMajority, nodeIds, condemned] = [input.u8() === 1, readList(input), readList(input)];
      const witnesses = input.u8() === 1 ? readList(input) : undefined;
      return {
        ...header,
        kind,
        finding: { index: header.index, hasMajority, nodeIds, condemned, witnesses },
      };
    }
    case 'clean':
      return { ...header, kind };
    default:
      throw new FormatError(`unknown consistency check message kind ${code}`);
  }
}

function readDigestReply(input: ByteReader): DigestReply {
  const [code, text] = [input.u8(), input.text()];
  const kind = OUTCOMES[code];
  if (kind === undefined) throw new FormatError(`unknown consistency check outcome ${code}`);
  return kind === 'digest' ? { kind, hash: text } : kind === 'unreadable' ? { kind, reason: text } : { kind };
}

function writeList(out: ByteWriter, numbers: readonly number[]): void {
  out.varint(numbers.length);
  for (const number of numbers) out.varint(number);
}

function readList(input: ByteReader): readonly number[] {
  return decodeList(input, () => input.varint());
}
