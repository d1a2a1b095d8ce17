/**
 * Wire format of the messages of the replica consistency check, in which a slot's leader compares digests
 * (hashes) of its replicas' data. The leader sends on the `request` stream, and replicas reply on the `reply`
 * stream of the same connection.
 */

import { messageCodec } from '../../cluster/peer-messages.js';
import {
  bool,
  convert,
  list,
  optional,
  struct,
  text,
  union,
  type ValueOf,
  varint,
} from '../../util/layout.js';
import type { Finding } from './verdict.js';

const EMPTY_TEXT = convert(
  text,
  (_: object) => '',
  (): object => ({}),
);

const DIGEST_REPLY = union({
  digest: struct({ hash: text }),
  unreadable: struct({ reason: text }),
  /** The replica has no digest for this entry, so the leader may retry with a new entry. */
  skipped: EMPTY_TEXT,
  /** The node has no such member, or the member is being quarantined. */
  absent: EMPTY_TEXT,
});

const ENTRY = { groupId: varint, term: varint, index: varint };
const IDS = list(varint);
const FINDING = struct({
  hasMajority: bool,
  nodeIds: IDS,
  condemned: IDS,
  witnesses: optional(IDS, 'flagged'),
});

const MESSAGE = union({
  /** Requests a member's digest for a log entry. */
  digestRequest: struct({ ...ENTRY, memberId: varint }),
  digestReply: struct({ ...ENTRY, memberId: varint, result: DIGEST_REPLY }),
  /** Reports a mismatch at the entry (`node/consistency/verdict.ts`). */
  finding: convert(
    struct({ ...ENTRY, finding: FINDING }),
    (message: Record<keyof typeof ENTRY, number> & { finding: Finding }) => message,
    ({ finding, ...entry }) => ({
      ...entry,
      finding: { witnesses: undefined, ...finding, index: entry.index },
    }),
  ),
  /** A complete check of the slot that started at the entry found all voters identical. */
  clean: struct(ENTRY),
});

export type DigestReply = ValueOf<typeof DIGEST_REPLY>;
export type CheckMessage = ValueOf<typeof MESSAGE>;
export const [encodeCheckMessage, decodeCheckMessage] = messageCodec('consistency', MESSAGE);
