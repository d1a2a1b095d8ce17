/**
 * What other processes learn about a *degraded* replica: one that cannot read some of its data, but has an intact log
 * and keeps running (`node/replicas/degraded-replicas.ts`).
 */

/** The placement manager recognizes a degraded replica by this prefix, so it must not change. */
const PREFIX = 'some keys cannot be read: ';

export function degradedReason(cause: string): string {
  return `${PREFIX}${cause}`;
}

export function isDegraded(reason: string): boolean {
  return reason.startsWith(PREFIX);
}

/** The cause that a merge's target reports if its node lacks the source's data. PM recognizes it too. */
const STUCK_PREFIX = 'cannot merge Raft group ';

export function stuckCause(sourceId: number): string {
  return `${STUCK_PREFIX}${sourceId} into this replica, because this node does not have all of that group's data`;
}

/** Returns whether the replica still votes, but can never serve. */
export function isStuck(reason: string): boolean {
  return reason.startsWith(degradedReason(STUCK_PREFIX));
}

/** The only copy of some data is corrupt, so a retry on another node cannot succeed. */
export class DataLoss extends Error {
  override readonly name = 'DataLoss';
}
