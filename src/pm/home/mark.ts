/**
 * The mark that `talus pm move` puts into the cluster record of a home, which is the store of a PM process or the nodes' own slot. A manager whose
 * home has a mark decides nothing and serves no node.
 *
 *   old home   live ──▶ left, for good
 *   new home   empty, or left earlier ──▶ awaited ──▶ live
 *
 * A new home becomes live only with the metadata of a home that was left with the same id. So at most one home is live, and each id is used once.
 */
import { PmError } from '../errors.js';

export interface Left {
  readonly kind: 'left';
  readonly id: string;
  /** The new home, for people. */
  readonly to: string;
  /** `host:port` of its managers, as far as they are known. */
  readonly addresses: readonly string[];
}

export interface Awaited {
  readonly kind: 'awaited';
  readonly id: string;
}

export type MoveMark = Left | Awaited;

/** The id of a move into the nodes. The slot that waits is made for this move alone, and no group id is given twice. */
export function slotMoveId(groupId: number): string {
  return `slot-${groupId}`;
}

export function markText(mark: MoveMark): string {
  if (mark.kind === 'awaited')
    return 'the metadata is on its way here: if talus pm move was interrupted, repeat it as it was';
  const ask = mark.addresses.length === 0 ? 'ask there' : `ask there (--pm ${mark.addresses.join(',')})`;
  return `the metadata has moved to ${mark.to}: ${ask}; if talus pm move was interrupted, repeat it as it was`;
}

/** UNAVAILABLE, because a node that starts takes FAILED_PRECONDITION for a refusal of its data folder. Nodes follow the address. */
export function markError(mark: MoveMark): PmError {
  return new PmError('UNAVAILABLE', markText(mark), mark.kind === 'left' ? mark.addresses[0] : undefined);
}
