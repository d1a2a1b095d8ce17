/**
 * Feature levels (the "cluster version" of etcd and CockroachDB). They allow nodes of different releases to
 * run together during a rolling upgrade.
 *
 * Each node reports the level of its build when it registers with the placement manager (PM). PM publishes
 * the lowest level of all nodes in the topology, and leaders stamp that level on their log entries. Commands
 * that need a higher level are rejected until the last node has been upgraded. A node stops if it encounters
 * an entry with an unknown level, because it cannot be sure how to apply the entry.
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
 * - Level 9: the means of a t-digest stay finite.
 */
export const FEATURE_LEVEL = 9;

/** From this level on, nodes forward Pub/Sub messages to each other. */
export const PUBSUB_LEVEL = 2;
/** Nodes below this level do not support cross-slot transactions. */
export const DIST_TXN_LEVEL = 2;
/** Nodes below this level support only exclusive locks. */
export const SHARED_LOCKS_LEVEL = 3;
/** Nodes below this level cannot read the log of a Raft group that was recovered from a single member. */
export const UNSAFE_RECOVERY_LEVEL = 4;
/** Nodes below this level assume that a table's slots are never split or merged. */
export const SPLITS_LEVEL = 5;
/** Nodes below this level reject the `DUMP` payloads of the newest Redis versions. */
export const NEW_DUMP_FORMATS_LEVEL = 6;
/** Nodes below this level cannot validate that the keys read by a cross-slot transaction are unchanged. */
export const READ_VALIDATION_LEVEL = 6;
/** Nodes below this level do not support probabilistic data types (filters and sketches). */
export const PROBABILISTIC_TYPES_LEVEL = 6;
/** Nodes and PMs below this level cannot read table deltas (`cluster/table-change.ts`). */
export const TABLE_CHANGES_LEVEL = 6;
/** Nodes below this level cannot store PM's metadata, and do not support `talus pm move`. */
export const BUILT_IN_PM_LEVEL = 6;
/**
 * Nodes below this level do not send the expected key range with a `WATCH` or a transaction, so the slot
 * cannot detect a stale route.
 */
export const EXPECTED_RANGE_LEVEL = 6;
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
/**
 * Nodes below this level understand neither the log entries nor the messages of the replica consistency
 * check.
 */
export const CONSISTENCY_CHECK_LEVEL = 7;
/** From this level on, the consistency check hashes with XXH3 instead of SHA-256. */
export const FAST_DIGEST_LEVEL = 8;
/** Nodes below this level cannot receive a new CA from `talus ca rotate`. */
export const CA_ROTATION_LEVEL = 7;
/**
 * Nodes below this level do not report their wall clocks, and assume that the timestamps in a log never
 * decrease.
 */
export const CLUSTER_CLOCK_LEVEL = 7;
/** Nodes below this level cannot read the blocks of the value log, so none is written while a node may still be downgraded. */
export const VALUE_LOG_LEVEL = 8;
/** Nodes below this level can read neither the ids of forwarded writes nor log entries with receipts. */
export const WRITE_IDS_LEVEL = 7;
/** Nodes below this level cannot report how much of a term's log was committed. */
export const TERM_QUERY_LEVEL = 8;
/** Leaders below this level log any read that is forwarded as a write, however large its reply is. */
export const READ_VETTING_LEVEL = 8;
/** Nodes below this level would take a rejection in a receipt for the command's reply. */
export const LOGGED_REJECTIONS_LEVEL = 8;
/** Nodes below this level cannot detect that two leaders have published the messages of the same entry. */
export const MESSAGE_TAKEOVER_LEVEL = 7;
/** Nodes below this level neither enforce size limits, nor can they read the recorded size of a large value. */
export const TABLE_LIMITS_LEVEL = 7;
/** Nodes below this level cannot read size reports that tell measured bytes from expected ones. */
export const MEASURED_USAGE_LEVEL = 8;
/** Nodes below this level cannot read the flags of a command, and leave disk space checks to a transaction's slots. */
export const CALL_FLAGS_LEVEL = 8;
/** Nodes below this level cannot read the messages that tell them which keys were used. */
export const ACCESS_HISTORY_LEVEL = 8;
/** Nodes below this level let every client use a table that has no password of its own. */
export const SHARED_PASSWORD_LEVEL = 8;
/** Lasting risks that older versions did not report would stop a rolling upgrade, which waits until there are none. */
export const ADVISORY_RISKS_LEVEL = 8;
/** Nodes below this level can neither request nor resend the Pub/Sub messages that a peer has missed. */
export const MESSAGE_BACKLOG_LEVEL = 8;
/** Nodes below this level cannot read a client tracking invalidation that names its table. */
export const INVALIDATION_TABLE_LEVEL = 8;
/** Nodes below this level do not know the rejection of a request whose data is corrupt. */
export const CORRUPT_REJECTION_LEVEL = 8;
/** Nodes below this level cannot apply the log entries that restore a table into a running cluster. */
export const TABLE_RESTORE_LEVEL = 8;
/** Slots store secondary indexes and run queries. */
export const SEARCH_LEVEL = 7;
/** From this level on, indexes consist of segments, and slots answer aggregations and long queries. */
export const SEGMENTS_LEVEL = 8;
/** Nodes below this level backfill every index, even one that was created with `SKIPINITIALSCAN`. */
export const SKIP_INITIAL_SCAN_LEVEL = 8;
/** From this level on, `FLUSHDB` in a cross-slot transaction also drops the indexes. */
export const TXN_DROPS_INDEXES_LEVEL = 8;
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
/** Nodes below this level cannot apply a lock that does not return the records of its keys. */
export const LOCK_WITHOUT_RECORDS_LEVEL = 8;
/** From this level on, `XDELEX ... ACKED` reports an unacknowledged id even if it has no entry, as Redis does. */
export const XDELEX_PENDING_LEVEL = 8;
/** From this level on, an `HGETEX` that deletes a repeated field returns its value only once, as Redis does. */
export const HGETEX_DELETION_LEVEL = 8;
/** From this level on, `HSCAN`, `SSCAN` and `ZSCAN` honor `COUNT` for a collection of a few large elements. */
export const SIZED_SCANS_LEVEL = 8;
/** Nodes and PMs below this level cannot read the fence of an unsafe recovery. */
export const RECOVERY_FENCE_LEVEL = 8;
/** From this level on, merging the centroids of a t-digest leaves no mean infinite or NaN. */
export const FINITE_MEANS_LEVEL = 9;
/** Nodes below this level do not accept the flag that marks a request as traced. */
export const TRACES_LEVEL = 4;
/** Nodes below this level ignore ACL users and give every client full permissions. */
export const USERS_LEVEL = 2;

/** The level assumed for nodes and PMs that are too old to report one. */
export const FIRST_LEVEL = 1;
