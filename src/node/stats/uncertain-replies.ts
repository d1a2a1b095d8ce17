/** The UNCERTAIN error, and the reasons by which it is counted. */
import { error, type Reply } from '../../resp/reply.js';

/**
 * Why the outcome of a write is unknown:
 * - `unresolved`: no replica could tell in time, usually because the slot had no quorum.
 * - `reply_lost`: the replicas that could be asked had restarted, installed a snapshot or evicted the reply.
 * - `untracked`: the write had no id, because its table is asynchronous.
 * - `partial`: a command for several slots succeeded in only some of them.
 */
export type UncertainReason = 'unresolved' | 'reply_lost' | 'untracked' | 'partial';

const uncertain = (): Reply => error('UNCERTAIN the command may or may not have been executed', 'uncertain');
/** Clients see the same text for every reason. The objects differ, so that they can be counted by reason. */
export const UNCERTAIN: Readonly<Record<UncertainReason, Reply>> = {
  unresolved: uncertain(),
  reply_lost: uncertain(),
  untracked: uncertain(),
  partial: uncertain(),
};
export const UNCERTAIN_REASONS = Object.keys(UNCERTAIN) as readonly UncertainReason[];

/** A search command that fails halfway has a reply of its own, which names the cause. */
export function uncertainReason(reply: Reply): UncertainReason {
  return UNCERTAIN_REASONS.find((reason) => reply === UNCERTAIN[reason]) ?? 'partial';
}
