/**
 * Encodes the replies of forwarded transactions for the log. Only this node runs the commands, so the other replicas
 * need the replies from the log to report them after a failover (docs/internals/failover.md).
 */
import { estimateReplyBytes } from '../../resp/encoder.js';
import type { Reply } from '../../resp/reply.js';
import type { PrecomputedReplies, WriteId } from '../../slot/model/receipts.js';
import { sumOf } from '../../util/lists.js';
import { encodePeerReply } from '../routing/peer-reply.js';

/** Limits on the replies in one entry: in bytes, and as a share of the largest possible entry. */
const BYTES_MAX = 1 << 20;
const ENTRY_SHARE_MAX = 1 / 8;

export function commitReplies(
  results: readonly {
    readonly txn: { readonly writeId: WriteId | undefined };
    readonly replies: readonly Reply[];
  }[],
  proposalBytesMax: number,
): readonly PrecomputedReplies[] {
  let bytesLeft = Math.min(BYTES_MAX, proposalBytesMax * ENTRY_SHARE_MAX);
  const all: PrecomputedReplies[] = [];
  for (const { txn, replies } of results) {
    if (txn.writeId === undefined) continue;
    const bytes = sumOf(replies, estimateReplyBytes);
    const fits = bytes <= bytesLeft;
    if (fits) bytesLeft -= bytes;
    all.push({ id: txn.writeId, replies: fits ? replies.map(encodePeerReply) : [] });
  }
  return all;
}
