/**
 * docs/reference/commands.md, made from the command table. Run with `--write` to bring the page up to date; a
 * test compares the two.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { CommandSpec } from '../../src/commands/core/command-spec.js';
import { commandTable } from '../../src/commands/core/command-table.js';

const GROUPS: readonly (readonly [CommandSpec['group'], string])[] = [
  ['string', 'Strings'],
  ['bitmap', 'Bitmaps'],
  ['hash', 'Hashes'],
  ['set', 'Sets'],
  ['sorted-set', 'Sorted sets'],
  ['geo', 'Geospatial indexes'],
  ['list', 'Lists'],
  ['stream', 'Streams'],
  ['json', 'JSON documents'],
  ['search', 'Search'],
  ['hyperloglog', 'HyperLogLogs'],
  ['bloom', 'Bloom filters'],
  ['cuckoo', 'Cuckoo filters'],
  ['cms', 'Count-min sketches'],
  ['topk', 'Top-k lists'],
  ['tdigest', 't-digests'],
  ['generic', 'Keys'],
  ['transactions', 'Transactions'],
  ['scripting', 'Scripts and functions'],
  ['pubsub', 'Pub/Sub'],
  ['server', 'Server'],
  ['connection', 'Connection'],
  ['cluster', 'Cluster'],
  ['sentinel', 'Sentinel'],
];

const HEAD = `# Commands

Talus has the same command behavior, replies (RESP2 and RESP3) and error messages as Redis 7.4, except as
described on this page. The tests in \`test/conformance/\` compare it with a real Redis server. Use
\`COMMAND DOCS\` for a command's description and syntax, and \`COMMAND INFO\` for its arity, flags and keys.

`;

const LIST_HEAD = `## All commands

Commands are atomic even if their keys are in different slots. Such calls use
[two-phase commit](../internals/transactions.md), which is slower, and return \`CROSSSLOT\` on the cluster port.
The exceptions are marked in the list:

- **per slot**: The command is split by slot, and the replies are merged. It is atomic within each slot, and
  fully atomic inside \`MULTI\`.
- **all slots**: The command is sent to every slot of the table, and each slot executes it independently.
- **cursor**: The command visits one slot after another.

`;

const DIFFERENCES = `## What differs from Redis

### Databases and transactions

- **Databases** 0 to 15 are tables. Each is created when it is first selected, which requires the placement
  manager to be available. \`SELECT\` also accepts a table name, and \`AUTH <table> <password>\` authenticates
  for a table and selects it.
- **\`FLUSHALL\`** empties all numbered databases. If a named table is selected, it empties only that table.
- **\`SWAPDB\`** is not supported.
- **A failed \`SELECT\`** leaves the connection without a database until a later \`SELECT\` succeeds. Redis keeps
  the previous database selected.
- **Transactions** can use any keys, and can span databases with \`SELECT\`. A failed \`SELECT\` aborts the
  transaction. After \`WATCH\`, \`EXEC\` also returns null if the slot's leader has changed.
- **Scripts and functions** are described on [a separate page](scripts.md).
- **[Blocking commands](guarantees.md#blocking-commands)** accept keys in different slots. If the streams of
  an \`XREAD BLOCK\` are in different slots, it returns the entries of the first slot that has any.

### Values

- **Strings** are limited to 64 MiB, so bit offsets in \`SETBIT\`, \`GETBIT\` and \`BITFIELD\` are limited to 2^29.
- **Expiry times** can be at most 2^53 - 1 ms after the Unix epoch, compared with 2^63 - 1 in Redis. A time in
  the past deletes the key immediately, even in \`SET ... EXAT\`. Hash fields must expire before 2^46 ms, as in
  Redis. Valkey and earlier Talus releases accept later times, which \`DUMP\`, exports and imports cap.
- **Fields and members** are returned in hash order, not in insertion order. Without \`ASC\` or \`DESC\`,
  \`GEOSEARCH\` may order its results differently from Redis.
- **\`SCAN\`** and related commands have [cursors that survive failovers](guarantees.md#scans). \`COUNT\` is capped
  at 10,000. A collection with up to 128 elements is returned in a single call.
- **Floating-point results** are the same on every platform. \`INCRBYFLOAT\` matches Redis on x86-64. About 0.2%
  of the distances that \`STOREDIST\` stores differ from Redis in the last digit. A score of negative zero is
  stored as zero.
- **\`SRANDMEMBER\`** and related commands return at most 1,000,000 elements for a negative count.
- **\`SORT ... ALPHA\`** compares bytes and ignores the locale. On the cluster port, \`BY\` and \`GET\` patterns must
  contain the sorted key's hash tag before the \`*\`, as in \`{user}:*->name\`.
- **\`PFCOUNT\`** does not cache the cardinality in the value. Otherwise HyperLogLogs have the same encoding as in
  Redis.
- **Stream trimming** with \`~\` removes entries in multiples of 100.
- **\`XREADGROUP ... CLAIM\`** scans all pending entries of the group, and returns entries that were delivered in the
  same millisecond, or released by \`XNACK\`, in ID order. Only new entries wake a blocked consumer. To let it claim
  entries that become idle or are released, the call returns null after the minimum idle time (at least one
  second), even if \`BLOCK\` is longer or 0.
- **\`XINFO STREAM\`** shows \`nacked-count\` and the idempotency fields only for streams that use those features,
  and never shows \`iids-added\` or \`iids-duplicates\`. \`DUMP\` and exports omit idempotent IDs, and assign
  entries released by \`XNACK\` to a consumer with an empty name.
- **Keys are evicted only from a table with a [size limit](../guides/operations.md#limit-the-size-of-a-table).** \`OBJECT IDLETIME\` and
  \`OBJECT FREQ\` do not report their use. \`UNLINK\` is the same as \`DEL\`, and \`TOUCH\` only counts the keys that exist.
  \`CLIENT NO-EVICT\` and \`CLIENT NO-TOUCH\` have no effect.
- **\`OBJECT ENCODING\`** and **\`MEMORY USAGE\`** approximate what Redis would report with its default settings.
  \`OBJECT IDLETIME\` is always 0, and \`OBJECT REFCOUNT\` is always 1.
- **\`DUMP\`** payloads can be restored by Redis 5 or later. Streams need Redis 7.0, and hashes with expiring
  fields need Redis 7.4.
- **\`RESTORE\`** accepts payloads from any version of Redis or Valkey, up to a decoded size of 128 MiB. It
  rejects module types that Talus does not implement, and ignores \`IDLETIME\` and \`FREQ\`.

### Newer commands and modules

- **These additions from Redis 8 and Valkey 9 are supported:** \`SET ... IFEQ|IFNE|IFDEQ|IFDNE\`, \`DELIFEQ\`,
  \`DELEX\`, \`DIGEST\`, \`MSETEX\`, \`INCREX\`, \`XDELEX\`, \`XACKDEL\`, \`XNACK\`, \`XADD ... IDMP|IDMPAUTO\`, \`XCFGSET\`,
  \`XREADGROUP ... CLAIM\`, trimming with \`KEEPREF|DELREF|ACKED\`, \`BITOP DIFF|DIFF1|ANDOR|ONE\`, \`AGGREGATE COUNT\`,
  \`GEOSEARCH ... BYPOLYGON\`, \`HOTKEYS\`, \`CLUSTER SLOT-STATS\`, \`HGETEX\`, \`HSETEX\` and \`HGETDEL\`. The bounds of
  \`INCREX\` must be finite.
- **Search** (\`FT.*\`) and **time series** (\`TS.*\`) are not supported. For example, redis-om can save, fetch,
  update and delete objects, but its searches and index migrations fail with \`unknown command\`.
- **Vector sets** (\`VADD\`, \`VSIM\` and related commands) and **arrays** (\`ARSET\`, \`ARGET\` and related commands) are
  not supported.
- **Modules cannot be loaded.** Talus reports its version as Redis 7.4.1. \`MODULE LIST\`, \`HELLO\` and
  \`INFO modules\` list \`ReJSON\` and \`bf\`, because their commands are built in.
- **Probabilistic types** are bit-compatible with Redis 8. A filter is limited to 2 GiB, a count-min sketch or
  top-k list to 64 MiB, and the compression of a t-digest to 16,384. \`DUMP\` supports filters of up to 128 MiB;
  use \`SCANDUMP\` and \`LOADCHUNK\` for larger ones. Settings such as \`bf-error-rate\` are fixed at Redis'
  defaults. Reading a t-digest does not merge its buffer, so later estimates may differ in the last digits.
- **JSON paths** follow Redis 8.10, and can be nested 64 levels deep. The \`=~\` operator uses RE2 syntax.
- **JSON documents** are limited to 512 MB, and strings within them to 64 MiB. If a document would be nested
  more than 127 levels deep, \`JSON.SET\`, \`JSON.MSET\` and \`JSON.MERGE\` return null, and other commands return
  an error. Object members keep their order after a deletion.
- **\`JSON.STRLEN\`** counts bytes, and \`JSON.ARRPOP ... FORMAT\` also works in RESP2. \`JSON.SET ... FPHA\` rounds
  arrays that contain only floating-point numbers, but not values that are appended later.

### Commands from Kvrocks and Pika

- **\`CAS key old new [EX|PX|EXAT|PXAT time]\`** and **\`CAD key value\`** replace or delete a string if it has the given
  value. They return 1 on success, 0 if the value differs, and -1 if the key does not exist. \`CAS\` without a time
  removes the expiry. **\`PKSETEXAT key unix-seconds value\`** is \`SET ... EXAT\`.
- **Pika's scans** return the start of the next page, which is empty after the last page, and then the results. Both
  ends of a range are inclusive, and an empty string leaves an end open. The default page size is 10. Error messages
  differ from Pika's.
- **\`SCANX type start [MATCH pattern] [COUNT n]\`** and **\`PKSCANRANGE|PKRSCANRANGE type start end [MATCH pattern]
  [LIMIT n]\`** return keys in name order in a
  [range-partitioned table](../guides/operations.md#range-partitioned-tables). A page has at most 999 keys, and may be
  short or empty before the end. The type is \`string\`, \`hash\`, \`list\`, \`set\` or \`zset\`, or \`string_with_value\` for the
  range commands. In a hash-partitioned table, the range commands return an error, and \`SCANX\` behaves like \`SCAN\`: it
  must start with an empty string, and returns an opaque token instead of the next key.
- **\`HSCANX key start [MATCH pattern] [COUNT n]\`** and **\`PKHSCANRANGE|PKHRSCANRANGE key start end [MATCH pattern]
  [LIMIT n]\`** return fields in name order. Each call reads the whole hash, and returns an error if it has more than
  100,000 fields. If \`HSCANX\` starts with an empty string and the hash has more than 1,000 fields, it behaves like
  \`HSCAN\` instead: the fields are unordered, and it returns an opaque token instead of the next field.

### Pub/Sub and client-side caching

- **Channels** are [cluster-wide](guarantees.md#pubsub), including sharded channels. Clients are never
  redirected, and one \`SSUBSCRIBE\` can name channels in different hash slots. \`PUBLISH\` and \`PUBSUB\` count the
  clients of all nodes. In a script, \`PUBLISH\` returns 0.
- **Keyspace notifications** are enabled for the whole cluster by \`CONFIG SET notify-keyspace-events\` on any
  node. The setting lasts until all nodes have stopped. The events match Redis 8, except that there are no
  key-miss events. Probabilistic types, which have no events in Redis, use the command name as the event. A
  named table appears in channel names by its ID.
- **\`CLIENT TRACKING\`** works on any node, but \`REDIRECT\` must name a connection on the same node. A script is
  treated as reading all its declared keys. If one command or transaction reads keys in several hash slots,
  those keys are invalidated immediately.

### Administration

- **\`CLIENT LIST\`, \`KILL\`, \`PAUSE\` and \`UNBLOCK\`**, as well as **\`SLOWLOG\`, \`LATENCY\` and \`CONFIG\`**, apply only
  to the connected node. A client that has authenticated for a single table can list and kill its own user's
  connections, but cannot use the other administrative commands. \`CLIENT PAUSE\` does not pause key expiry.
- **\`SLOWLOG\`** measures the time from request to reply, including forwarding to the leader. A transaction is
  logged as one entry.
- **\`CONFIG SET\`** can change \`latency-tracking\`, \`latency-tracking-info-percentiles\`, and the
  [settings that are marked as changeable](settings.md#node-settings). Changes last until the node stops. Other
  settings accept only their current value. \`CONFIG REWRITE\` is not supported, and \`CONFIG RESETSTAT\` does not
  reset Prometheus metrics.
- **ACL users** are cluster-wide and persistent. A change has reached all nodes when the command returns, so
  \`ACL SAVE\` and \`ACL LOAD\` are unnecessary and return an error. Valkey's rules \`db=0,1\`, \`alldbs\` and
  \`resetdbs\` are supported, and \`db=\` also accepts table names.
- **Table logins** are not ACL users, except for \`default\`. That user has the password of the table \`default\`,
  and can be restricted only while another user is allowed to run \`ACL SETUSER\`.
- **ACL denials** abort \`EXEC\` if the user has lost the permission for a queued command. A denied call in a
  script raises a script error, and does not appear in \`ACL LOG\`.
- **\`INFO keyspace\`** lists the numbered databases that the connection may select. If a named table is selected,
  it lists only that table, by its ID. \`INFO tables\` lists the named tables. Both sections describe entire
  tables, except on the cluster port, where they cover the slots that the node leads. \`expires\`, \`avg_ttl\` and
  \`subexpiry\` are estimates.
- **\`keyspace_hits\`, \`keyspace_misses\`, \`expired_keys\` and \`HOTKEYS\`** cover only the slots that the node leads,
  so start \`HOTKEYS\` on every node. It measures network bytes as RESP2. The commands that a script calls appear
  in \`MONITOR\` and \`INFO commandstats\` on the slot's leader.
- **\`SAVE\` and \`BGSAVE\`** [checkpoint the connected node](../guides/backup.md#save-bgsave-and-rdb-files), and do not
  write an RDB file. \`rdb_changes_since_last_save\` is always 0, because every write is logged.
- **\`SYNC\`** supports \`redis-cli --rdb\`, but not Redis replicas. To copy data from Redis into Talus, use
  [\`talus import\`](../guides/migrating-from-redis.md).
- **\`DEBUG\`** requires \`enable-debug-command\`, and supports the subcommands that \`DEBUG HELP\` lists. \`DIGEST\` and
  \`DIGEST-VALUE\` return the same digests as Redis for the same data. \`DIGEST\` covers only the selected database.
- **While a node is starting**, commands that access keys return \`LOADING\`.

### Cluster

- **\`CLUSTER\`** commands are available on the cluster port. If one node leads all slots of a table, the other
  nodes appear as its replicas. Otherwise each node appears as the master of the hash slots that it leads. The
  standalone port behaves like a Redis server without cluster mode, but supports \`CLUSTER SLOTS\` so that
  cluster clients can use it as a seed address.
- **\`CLUSTER SLOT-STATS\`** counts the keys on every call, so it takes longer on large tables. \`cpu-usec\`,
  \`network-bytes-in\` and \`network-bytes-out\` require \`cluster-slot-stats-enabled\`, and include forwarded
  commands.
- **\`READONLY\`** works on both ports, and follower reads are [linearizable](guarantees.md#reads).

### Sentinel

- **Every node is a sentinel** on its client port, and every table is a master. See
  [Connecting with Sentinel](../guides/sentinel.md). \`ROLE\`, \`HELLO\` and \`INFO\` always describe the node as a
  master.
- **\`SENTINEL MASTER\` and \`MASTERS\`** return \`name\`, \`ip\`, \`port\`, \`runid\`, \`flags\`, \`role-reported\`,
  \`config-epoch\`, \`num-slaves\`, \`num-other-sentinels\` and \`quorum\`. \`SENTINELS\` returns the first five of
  these fields for each other node. \`REPLICAS\` and \`SLAVES\` return an empty list.
- **A node that cannot name a master**, because it is starting or cannot reach a quorum, makes the client ask
  another node: \`MASTER\` returns \`IDONTKNOW\`, \`MASTERS\` omits the table, and \`GET-MASTER-ADDR-BY-NAME\`
  closes the connection.
- **\`SENTINEL CKQUORUM\`** checks that the node can reach a majority of the replicas of every slot of the table.
- **The administrative subcommands** return an error: \`CONFIG\`, \`DEBUG\`, \`FAILOVER\`, \`FLUSHCONFIG\`,
  \`INFO-CACHE\`, \`IS-MASTER-DOWN-BY-ADDR\`, \`MONITOR\`, \`PENDING-SCRIPTS\`, \`REMOVE\`, \`RESET\`, \`SET\` and
  \`SIMULATE-FAILURE\`.
- **The only events** are \`+switch-master\` and \`+sdown\`. Messages that clients publish on \`+switch-master\` are
  not delivered. While a node is starting, a subscription to that channel waits instead of returning \`LOADING\`.

[Redis test suite results](redis-suite.md) lists which of Redis' own tests pass, and why the others fail.
`;

export function renderPage(): string {
  const groups = GROUPS.map(([group, title]) => groupLine(group, title)).filter((text) => text !== '');
  return [HEAD, DIFFERENCES, '\n', LIST_HEAD, groups.join('\n')].join('');
}

function groupLine(group: CommandSpec['group'], title: string): string {
  const rows = commandTable
    .filter((row) => row.group === group)
    .flatMap((row) =>
      row.subcommands === undefined || row.arity === -1 ? [row, ...(row.subcommands ?? [])] : row.subcommands,
    );
  return rows.length === 0 ? '' : `**${title}**: ${rows.map(nameOf).join(', ')}\n`;
}

function nameOf(row: CommandSpec): string {
  const name = `\`${row.name.replace('|', ' ').toUpperCase()}\``;
  const way = wayOver(row);
  return way === undefined ? name : `${name} (${way})`;
}

function wayOver({ policy, group }: CommandSpec): string | undefined {
  switch (policy?.request) {
    case 'multi_shard':
      return 'per slot';
    case 'all_shards':
      return 'all slots';
    case 'special':
      return group === 'scripting' ? 'all slots' : 'cursor';
    case undefined:
      return undefined;
  }
}

/**
 * Finds the package root, which is the nearest parent directory with this package's package.json.
 */
export function pagePath(): string {
  let directory = dirname(fileURLToPath(import.meta.url));
  while (!isRoot(directory)) directory = dirname(directory);
  return join(directory, 'docs/reference/commands.md');
}

function isRoot(directory: string): boolean {
  try {
    return JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8')).name === 'talus';
  } catch {
    if (dirname(directory) === directory) throw new Error('no package root above this file');
    return false;
  }
}

if (process.argv[1] === fileURLToPath(import.meta.url) && process.argv.includes('--write')) {
  writeFileSync(pagePath(), renderPage());
}
