/**
 * Encodes the replies of forwarded cross-slot transactions for their commit entry. Only the coordinator runs the
 * commands, so its followers need the replies from the log to report them after a failover
 * (docs/internals/failover.md).
 */
import { estimateReplyBytes } from '../../resp/encoder.js';
import type { Reply } from '../../resp/reply.js';
import type { PrecomputedReplies, WriteId } from '../../slot/model/receipts.js';
import type { DistTxn } from '../routing/dist-txn.js';
import { encodePeerReply } from '../routing/peer-reply.js';

/** Limits on the replies in one commit: in bytes, and as a share of the largest possible entry. */
const BYTES_MAX = 1 << 20;
const ENTRY_SHARE_MAX = 1 / 8;

/** `replies` has one element for each command of each transaction in the batch, in order. */
export function commitReplies(
  txns: readonly { readonly distTxn: DistTxn; readonly writeId: WriteId | undefined }[],
  replies: readonly Reply[],
  proposalBytesMax: number,
): readonly PrecomputedReplies[] {
  let bytesLeft = Math.min(BYTES_MAX, proposalBytesMax * ENTRY_SHARE_MAX);
  let end = 0;
  return txns.flatMap(({ distTxn: { commands }, writeId: id }) => {
    end += commands.length;
    if (id === undefined) return [];
    const own = replies.slice(end - commands.length, end);
    const bytes = own.reduce((sum, reply) => sum + estimateReplyBytes(reply), 0);
    if (bytes > bytesLeft) return { id, replies: [] };
    bytesLeft -= bytes;
    return { id, replies: own.map(encodePeerReply) };
  });
}
