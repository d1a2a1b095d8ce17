/**
 * Feature levels (the "cluster version" of etcd and CockroachDB). They allow nodes of different releases to
 * run together during a rolling upgrade.
 *
 * Each node reports the level of its build when it registers with the placement manager (PM). PM publishes
 * the lowest level of all nodes in the topology, and leaders stamp that level on their log entries. Commands
 * that need a higher level are rejected until the last node has been upgraded. A node stops if it encounters
 * an entry with an unknown level, because it cannot be sure how to apply the entry.
 *
 * No running peer is older than the previous release (`cluster/peer-support.ts`). The constants for lower levels decide
 * how stored log entries and backups are replayed.
 *
 * The minor version of the package rises with each level, starting with 0.2.0 at level 7. All earlier levels
 * were released as 0.1.0.
 *
 * - Level 1: the first release.
 * - Level 2: commands added since the first release (`commands/core/feature-levels.ts`).
 * - Level 3: cross-slot transactions take shared locks on keys that they only read.
 * - Level 4: a Raft group that has lost quorum can be recovered from a single member.
 * - Level 5: slots can be split and merged.
 * - Level 6: `RESTORE` accepts values from Redis 8.6 to 8.10; slots validate the reads of cross-slot
 *   transactions; probabilistic data types; JSON documents; tables are sent and stored as deltas; PM's
 *   metadata can be stored in a slot.
 * - Level 7: the commands and options of Redis 7.4; replica consistency checks; range checks when an entry is
 *   applied; the value log; exactly-once forwarding; size limits and eviction.
 * - Level 8: a more compact value log; search indexes in segments;
 *   corrections that change how an entry is applied or what nodes send to each other.
 * - Level 9: the means of a t-digest stay finite; search scores use the statistics of all slots; scripts and
 *   cross-slot transactions run once, and log their changes as parts.
 */
export const FEATURE_LEVEL = 9;

/** From this level on, `RESTORE` accepts the `DUMP` payloads of the newest Redis versions. */
export const NEW_DUMP_FORMATS_LEVEL = 6;
/** From this level on, the probabilistic data types (filters and sketches) exist. */
export const PROBABILISTIC_TYPES_LEVEL = 6;
/**
 * From this level on, every slot's key range is recorded in its log, and replicas check each entry against
 * that range.
 */
export const RANGE_CHECK_LEVEL = 7;
/**
 * From this level on, streams track a consumer group's progress, and restore released entries and producers,
 * the way Redis 8.8 does.
 */
export const STREAMS_8_LEVEL = 7;
/**
 * From this level on, a script may only call commands that are available at the feature level of its log
 * entry.
 */
export const SCRIPT_LEVEL_CHECK_LEVEL = 7;
/** From this level on, the consistency check hashes with XXH3 instead of SHA-256. */
export const FAST_DIGEST_LEVEL = 8;
/** From this level on, the timestamps in a log may decrease. */
export const CLUSTER_CLOCK_LEVEL = 7;
/** From this level on, the size of a large value is recorded. */
export const TABLE_LIMITS_LEVEL = 7;
/** From this level on, the default table's password may protect the tables that have none. */
export const SHARED_PASSWORD_LEVEL = 8;
/** From this level on, new indexes consist of segments. */
export const SEGMENTS_LEVEL = 8;
/** From this level on, setting a hash field to its current value counts as a write of the key. */
export const UNCHANGED_HASH_WRITES_LEVEL = 8;
/** From this level on, deleting a large part of a sorted set rebuilds its member tree, which gives different pages. */
export const MEMBER_REBUILD_LEVEL = 8;
/** From this level on, the recorded size of a collection reflects the size of the entries in a deleted range. */
export const MEASURED_TRIMS_LEVEL = 8;
/** From this level on, `SORT` in a script claims all keys that may match its patterns. */
export const PATTERN_CLAIMS_LEVEL = 8;
/** From this level on, the effects of a log entry do not depend on the SCAN cursors that a replica remembers. */
export const LOCAL_CURSORS_LEVEL = 8;
/** From this level on, the size of a script's reply, and of each command that it calls, is limited. */
export const SCRIPT_COPY_LIMIT_LEVEL = 8;
/** From this level on, `XDELEX ... ACKED` reports an unacknowledged id even if it has no entry, as Redis does. */
export const XDELEX_PENDING_LEVEL = 8;
/** From this level on, an `HGETEX` that deletes a repeated field returns its value only once, as Redis does. */
export const HGETEX_DELETION_LEVEL = 8;
/** From this level on, `HSCAN`, `SSCAN` and `ZSCAN` honor `COUNT` for a collection of a few large elements. */
export const SIZED_SCANS_LEVEL = 8;
/** From this level on, merging the centroids of a t-digest leaves no mean infinite or NaN. */
export const FINITE_MEANS_LEVEL = 9;
/** From this level on, scripts and cross-slot transactions run under grants, and log parts. */
export const PARTS_LEVEL = 9;
/** Nodes below this level can neither count the terms of a whole query, nor score with the statistics of all slots. */
export const TABLE_STATISTICS_LEVEL = 9;

/** The level of a node record or topology that has none. */
export const FIRST_LEVEL = 1;
