/** The sizes and times that shape a backup. */
export interface FollowLimits {
  readonly logPackBytes: number;
  readonly snapshotPackBytes: number;
  /** The number of a group's log ranges that the catalog itself lists. */
  readonly recentRangesMax: number;
  /** A group's log is never replaced with a snapshot while it is smaller than this. */
  readonly logBytesMin: number;
  readonly pollMs: number;
  /** How long to wait for nodes that are down and may have entries that no other node has. */
  readonly absenceMsMax: number;
  /** A backup fails if it makes no progress for this long, for example because a slot has no leader. */
  readonly stallMsMax: number;
  /** A continuous backup gives up if every attempt has failed for this long. */
  readonly failingMsMax: number;
}

const MIB = 1024 * 1024;

export const FOLLOW_LIMITS: FollowLimits = {
  logPackBytes: 8 * MIB,
  snapshotPackBytes: 8 * MIB,
  recentRangesMax: 16,
  logBytesMin: 64 * MIB,
  pollMs: 1000,
  absenceMsMax: 30_000,
  stallMsMax: 60_000,
  failingMsMax: 300_000,
};
