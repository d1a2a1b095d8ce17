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
  ['hyperloglog', 'HyperLogLogs'],
  ['bloom', 'Bloom filters'],
  ['cuckoo', 'Cuckoo filters'],
  ['cms', 'Count-min sketches'],
  ['topk', 'Top-k lists'],
  ['tdigest', 't-digests'],
  ['generic', 'Keys'],
  ['transactions', 'Transactions'],
  ['scripting', 'Scripts and functions'],
  ['pubsub', 'Channels'],
  ['server', 'Server'],
  ['connection', 'Connection'],
  ['cluster', 'Cluster'],
];

const HEAD = `# Commands

Behaviour, replies (RESP2 and RESP3) and error texts are those of Redis 7.4 unless this page says otherwise; \`test/conformance/\` compares them with a real Redis.
\`COMMAND DOCS\` tells what each command does, \`COMMAND INFO\` its arity, flags and keys.

`;

const LIST_HEAD = `## All commands

A command is atomic over any keys. Keys in several slots cost more ([units](units.md)), and get \`CROSSSLOT\` on the cluster port. The
exceptions are marked:

- **parts**: each slot gets its own keys, and the replies are merged. Atomic for the keys of one slot, and as a whole inside \`MULTI\`.
- **all**: every slot of the table is asked, each at its own moment.
- **walk**: goes from slot to slot by its cursor.

`;

const DIFFERENCES = `## What differs from Redis

### Databases and transactions

- **Databases** 0 to 15 are tables, each made when it is first selected; that needs the placement manager. \`SELECT\` also takes a table's name, and
  \`AUTH <table> <password>\` opens and selects one. \`FLUSHALL\` empties all numbered databases, or in a named table only that table. \`SWAPDB\`
  is refused.
- **After a failed SELECT** the connection has no database until one succeeds. Redis stays in the one before.
- **MULTI** ... **EXEC** takes any keys, after \`SELECT\` also those of several databases. A failed \`SELECT\` aborts it. After \`WATCH\`, \`EXEC\`
  also answers null if the slot's leader has changed.
- **Scripts and functions** have a [page of their own](scripts.md).
- **[Blocking commands](consistency.md#clients-that-wait)** take keys of any slots. \`XREAD BLOCK\` on streams in several slots answers with
  the first slot that has entries.

### Values

- **A string** holds at most 64 MiB, so \`SETBIT\`, \`GETBIT\` and \`BITFIELD\` take offsets up to 2^29.
- **Expiry** reaches to 2^53 - 1 ms since the epoch; Redis goes to 2^63 - 1. A time in the past deletes the key at once, also in
  \`SET ... EXAT\`. A hash field expires before 2^46 ms, as in Redis; \`DUMP\`, exports and imports cap a later time, which Valkey and
  earlier versions of Talus accept.
- **Order**: fields and members come in the order of their hashes, not of insertion. \`GEOSEARCH\` without \`ASC\` or \`DESC\` has an order of its
  own.
- **SCAN** and its relatives have [cursors that survive failovers](consistency.md#scans). \`COUNT\` is capped at 10,000. A collection of up to
  128 elements comes in one step.
- **Numbers**: a score of minus zero is stored as zero. \`INCRBYFLOAT\` gives the digits of Redis on x86-64 on every machine.
- **Distances** that \`STOREDIST\` stores are the same on every machine. About 2 in 1,000 differ from those of Redis in the last digit.
- **Random picks** with a negative count are at most 1,000,000 in one reply.
- **SORT**: \`ALPHA\` compares bytes. On the cluster port the patterns of \`BY\` and \`GET\` need the sorted key's hash tag before their star
  (\`{user}:*->name\`).
- **PFCOUNT** doesn't store its count in the value. Otherwise HyperLogLogs have Redis' bytes.
- **Streams**: trimming with \`~\` removes whole hundreds of entries. \`XREADGROUP\` has no \`CLAIM\`: use \`XAUTOCLAIM\`. \`XINFO STREAM\` shows
  \`nacked-count\` and the limits and counts of idempotent messages only for a stream that uses them, and no \`iids-added\` or \`iids-duplicates\`.
  \`DUMP\` and exports omit idempotent IDs, and give entries released by \`XNACK\` to a consumer without a name.
- **Nothing is evicted.** \`UNLINK\` is \`DEL\`, \`TOUCH\` only counts, and \`CLIENT NO-EVICT\` and \`NO-TOUCH\` have no effect.
- **OBJECT ENCODING** and **MEMORY USAGE** answer about what Redis would with its defaults. \`IDLETIME\` is 0 and \`REFCOUNT\` 1.
- **DUMP** gives what Redis reads from version 5 on; for a stream from 7.0 on, for a hash with expiring fields from 7.4 on. **RESTORE**
  takes what any Redis or Valkey wrote, up to 128 MiB in memory, except values of modules that Talus lacks. It ignores \`IDLETIME\` and
  \`FREQ\`.

### Newer commands and modules

- **From Redis 8 and Valkey 9** come \`SET ... IFEQ|IFNE|IFDEQ|IFDNE\`, \`DELIFEQ\`, \`DELEX\`, \`DIGEST\`, \`MSETEX\`, \`INCREX\`, \`XDELEX\`, \`XACKDEL\`,
  \`XNACK\`, \`XADD ... IDMP|IDMPAUTO\`, \`XCFGSET\`, trimming with \`KEEPREF|DELREF|ACKED\`, \`BITOP DIFF|DIFF1|ANDOR|ONE\`, \`AGGREGATE COUNT\`,
  \`GEOSEARCH ... BYPOLYGON\`, \`HOTKEYS\`, \`CLUSTER SLOT-STATS\`, \`HGETEX\`, \`HSETEX\` and \`HGETDEL\`. The bounds of \`INCREX\` must be finite.
- **Search** (\`FT.*\`) and **time series** (\`TS.*\`) are missing. So redis-om saves, fetches, updates and deletes objects, but its \`search\`,
  \`find\` and index migrations get \`unknown command\`.
- **Version and modules**: Talus reports Redis 7.4.1. \`MODULE LIST\`, \`HELLO\` and \`INFO modules\` list \`ReJSON\` and \`bf\`, whose commands are
  built in. No module can be loaded.
- **Filters and sketches** have the bits of Redis 8. A filter takes at most 2 GiB, a sketch or a top-k list 64 MiB, and a t-digest's
  compression is at most 16,384. \`DUMP\` gives filters of up to 128 MiB; \`SCANDUMP\` and \`LOADCHUNK\` copy any. Settings such as
  \`bf-error-rate\` are fixed at Redis' defaults. Reading a t-digest doesn't merge its buffer, so later estimates may differ in their last
  digits.
- **JSON documents** have the paths of Redis 8.10, nested at most 64 deep, with the patterns of RE2 (\`=~\`). Members keep their order, also
  after a deletion. A document has at most 512 MB, a string in it 64 MiB. Beyond 127 levels \`JSON.SET\`, \`MSET\` and \`MERGE\` answer null, and
  other commands an error. \`JSON.STRLEN\` counts bytes. \`JSON.ARRPOP ... FORMAT\` also works in RESP2. \`JSON.SET ... FPHA\` rounds arrays that
  hold only fractions, but not what is appended later.

### Messages

- **Channels** belong to [the whole cluster](consistency.md#messages), sharded ones too: no client is redirected, and one \`SSUBSCRIBE\` may
  name several hash slots. \`PUBLISH\` and \`PUBSUB\` count the clients of all nodes. In a script \`PUBLISH\` answers 0.
- **Keyspace notifications**: \`CONFIG SET notify-keyspace-events\` on one node sets them for the whole cluster, until its last node stops.
  Events are those of Redis 8, but there are none for misses. Filters and sketches, which have no events in Redis, send the command's
  name. Events name a named table by its id.
- **CLIENT TRACKING** works through any node; \`REDIRECT\` names a connection of the same node. A script counts as reading all its keys. Keys
  that one command or transaction reads over several hash slots are invalidated at once.

### Administration

- **CLIENT LIST**, **KILL**, **PAUSE**, **SLOWLOG**, **LATENCY** and **CONFIG** concern only the connected node. A client that has only a
  single table's password can list and kill its own user's connections, and can't use the rest. \`CLIENT PAUSE\` doesn't stop expiry.
  \`CLIENT UNBLOCK\` reaches only the clients of the connected node.
- **SLOWLOG** measures from request to answer, forwarding included. A transaction is one entry.
- **CONFIG SET** changes the [settings that say so](settings.md#settings-of-a-node), \`latency-tracking\` and
  \`latency-tracking-info-percentiles\`, until the node stops. Other settings accept only their current value. \`CONFIG REWRITE\` is refused,
  and \`CONFIG RESETSTAT\` leaves metrics alone.
- **ACL** users belong to the cluster: a change is on all nodes when it is answered, and survives restarts, so \`ACL SAVE\` and \`LOAD\` are
  refused. Owners of tables are not ACL users, except \`default\`. That user has the password of table \`default\`, and can be limited while
  another user may run \`ACL SETUSER\`. Valkey's rules \`db=0,1\` (also with names of tables), \`alldbs\` and \`resetdbs\` work. \`EXEC\` does nothing
  if a queued command has been forbidden since. A denied call in a script is the script's error, and not in \`ACL LOG\`.
- **INFO**: \`Keyspace\` lists the numbered databases that the connection may select. In a named table it lists only that table, under its
  id. The section \`Tables\` lists the named tables. Both describe whole tables, or on the cluster port the slots that the node leads.
  \`expires\`, \`avg_ttl\` and \`subexpiry\` are estimates.
  \`keyspace_hits\`, \`keyspace_misses\` and \`expired_keys\` count the slots that the node leads.
- **HOTKEYS** also covers the slots that the node leads, so start it on each node. It counts bytes as in RESP2. Calls of scripts show in
  **MONITOR** and \`Commandstats\` of their slot's leader.
- **SYNC** serves \`redis-cli --rdb\`, and refuses replicas. For the other direction there is [talus import](operations.md#data-in-and-out).
- **DEBUG** has the subcommands for data and tests (\`DEBUG HELP\`), and needs \`enable-debug-command\`. \`DIGEST\` and \`DIGEST-VALUE\` answer as
  Redis does for the same data; \`DIGEST\` covers the selected database.
- **While a node opens its data**, commands on keys get \`LOADING\`.

### Cluster

- **CLUSTER** belongs to the cluster port. If one node leads all of a table, the others appear as its replicas. Otherwise every node appears
  as a master of the ranges that it leads. The plain port acts as one Redis without cluster, but answers \`CLUSTER SLOTS\`, so that a cluster
  client can start there.
- **CLUSTER SLOT-STATS** counts the keys at each call, which takes longer with more keys. \`cpu-usec\`, \`network-bytes-in\` and
  \`network-bytes-out\` need \`cluster-slot-stats-enabled\`, and include forwarded commands.
- **READONLY** works on either port, and its reads are [linearizable](consistency.md#reads).

Which of Redis' own tests pass, and why the others don't, is on [their page](redis-suite.md).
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
      return 'parts';
    case 'all_shards':
      return 'all';
    case 'special':
      return group === 'scripting' ? 'all' : 'walk';
    case undefined:
      return undefined;
  }
}

/**
 * Output folders differ; the package's root is the nearest folder above whose package.json is this package's.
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
