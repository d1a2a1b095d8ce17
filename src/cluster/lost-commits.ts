/**
 * Builds and recognizes the reason for stopping a replica whose committed entries are missing from its
 * leader's log. This can only happen after another member's disk was rolled back. The replica is reported
 * like a corrupt replica, but is not rebuilt automatically, because it may hold the last copy of acknowledged
 * writes.
 */

/** This prefix is stored in `damage.json` and sent to the placement manager, so it must not change. */
const PREFIX = 'acknowledged writes were lost: ';

export function lostCommitsReason(index: number, commitIndex: number, term: number): string {
  return `${PREFIX}this replica has committed entries up to ${commitIndex}, but the leader of term ${term} has a different entry at ${index}`;
}

export function isLostCommits(reason: string): boolean {
  return reason.startsWith(PREFIX);
}
