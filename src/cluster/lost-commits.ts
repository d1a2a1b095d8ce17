/**
 * The reason for stopping a replica whose committed entries are missing from its leader's log. That happens only after another member's disk was
 * rolled back. The replica is reported like a damaged one, but it is not rebuilt automatically: it may hold the last copy of acknowledged writes.
 */

/** Stored in `damage.json` and sent to the placement manager, so this text must not change. */
const PREFIX = 'acknowledged writes were lost: ';

export function lostCommitsReason(index: number, commitIndex: number, term: number): string {
  return `${PREFIX}this replica has committed entries up to ${commitIndex}, but the leader of term ${term} has a different entry at ${index}`;
}

export function isLostCommits(reason: string): boolean {
  return reason.startsWith(PREFIX);
}
