/**
 * Feature levels: what all nodes of a cluster understand, so that versions can run side by side.
 *
 * A node reports the level of its build to PM when it registers; PM publishes the lowest of all nodes with the topology; leaders stamp it into their
 * entries, and commands above it are refused until the last node is upgraded. A node that meets an entry of a level that it doesn't know stops,
 * because it would have to guess.
 *
 *   1  the first released version
 *   2  commands added since (commands/core/feature-levels.ts)
 *   3  units over several slots share the keys that they only read
 *   4  a group that lost its majority may be recovered from a single member
 *   5  slots may be split and merged
 *   6  RESTORE reads values of Redis 8.6 to 8.10; slots tell whether what a unit has read is still so; filters and
 *      sketches; JSON documents; tables are sent and stored as changes; the manager's metadata in a slot
 *   7  the commands and options of Redis 7.4; replica consistency checks; range checks when an entry is applied
 */
export const FEATURE_LEVEL = 7;

/** From this level on nodes forward pub/sub messages to each other. */
export const PUBSUB_LEVEL = 2;
/** Nodes below it know nothing of units over several slots. */
export const DIST_TXN_LEVEL = 2;
/** Nodes below it know only exclusive locks. */
export const SHARED_LOCKS_LEVEL = 3;
/** Nodes below it can't read a log in which a group was recovered from a single member. */
export const UNSAFE_RECOVERY_LEVEL = 4;
/** Nodes below it know only tables that keep their slots for life. */
export const SPLITS_LEVEL = 5;
/** Nodes below it refuse what the newest versions of Redis dump. */
export const NEW_DUMP_FORMATS_LEVEL = 6;
/** Nodes below it can't validate that what a unit has read is unchanged. */
export const READ_VALIDATION_LEVEL = 6;
/** Nodes below it have no filters and sketches. */
export const PROBABILISTIC_TYPES_LEVEL = 6;
/** Nodes and PMs below it can't read the change of a table (table-change.ts). */
export const TABLE_CHANGES_LEVEL = 6;
/** Nodes below it can't hold the manager's metadata, and don't support `talus pm move`. */
export const BUILT_IN_PM_LEVEL = 6;
/** Nodes below it don't say for which keys a WATCH or a transaction is meant, so a slot can't tell whether these were routed right. */
export const EXPECTED_RANGE_LEVEL = 6;
/** From this level on, every slot's range is in its log, and replicas check each entry against it. */
export const RANGE_CHECK_LEVEL = 7;
/** From this level on, streams count a group's progress and restore released entries and producers as Redis 8.8 does. */
export const STREAMS_8_LEVEL = 7;
/** From this level on, a script may only call commands that the level of its log entry includes. */
export const SCRIPT_LEVEL_CHECK_LEVEL = 7;
/** Nodes below it know neither the log entries nor the messages of the replica consistency check. */
export const CONSISTENCY_CHECK_LEVEL = 7;
/** Nodes below it don't report their wall clocks, and expect the stamps of a log never to decrease. */
export const CLUSTER_CLOCK_LEVEL = 7;
/** Nodes below it don't accept the mark of a traced request. */
export const TRACES_LEVEL = 4;
/** Nodes below it ignore users, and let every client do everything. */
export const USERS_LEVEL = 2;

/** The level of nodes and PMs that are too old to report one. */
export const FIRST_LEVEL = 1;
