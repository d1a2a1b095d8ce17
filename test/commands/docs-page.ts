/**
 * docs/commands.md, made from the command table. Run with `--write` to bring the page up to date; a test compares the two.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { CommandRow } from '../../src/commands/command.js';
import { commandTable } from '../../src/commands/table.js';

const GROUPS: readonly (readonly [CommandRow['group'], string])[] = [
  ['string', 'Strings'],
  ['bitmap', 'Bitmaps'],
  ['hash', 'Hashes'],
  ['set', 'Sets'],
  ['sorted-set', 'Sorted sets'],
  ['geo', 'Places on earth'],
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

Behaviour, replies and error texts are those of Redis 7.2 unless this page says otherwise; \`test/conformance/\` compares them with a real Redis.
\`COMMAND DOCS\` tells what each command does, \`COMMAND INFO\` its arity, flags and keys.

`;

const LIST_HEAD = `## All commands

Made from the command table (\`src/commands/table.ts\`); a test keeps the two equal. A command works on any keys, at once or not at all. Where they lie in
several slots that costs more ([units](units.md)), and on the cluster port they are \`CROSSSLOT\`. The others are marked:

- **parts**: each slot gets its own keys, and the replies are merged. Atomic for the keys of one slot, and as a whole inside \`MULTI\`.
- **all**: every slot of the table is asked, each at its own moment.
- **walk**: goes from slot to slot by its cursor.

`;

const DIFFERENCES = `## What differs from Redis

- **Databases** 0 to 15 are there as in Redis; each is made when it is first selected, for which the placement manager must be up. They
  are tables, as are those that operators make: \`SELECT\` takes a number or a table's name, \`AUTH <table> <password>\` opens and selects
  a table. \`FLUSHALL\` empties all databases, and in a table that has a name that one alone. \`MOVE\` and \`COPY ... DB\` are
  atomic; scripts stay in their own database. \`SWAPDB\` is refused: databases have logs of their own.
- **After a SELECT that failed** the connection has no database until one succeeds, where Redis goes on in the one before.
- **MULTI** ... **EXEC** takes any keys, after \`SELECT\` also those of several databases. A \`SELECT\` that fails spoils it. What looks at
  the whole database (\`DBSIZE\`, \`FLUSHDB\`) can't be queued, unless all keys are in one slot that is the whole table. After \`WATCH\` EXEC also answers null where its slot has another leader since.
- **Sizes**: a string holds at most 64 MiB. Longer ones are refused with Redis' text for \`proto-max-bulk-len\`.
- **Expiry** reaches to 2^53 - 1 ms since the epoch (the year 287,396); Redis goes to 2^63 - 1. Beyond: \`invalid expire time\`.
  A time that has already come deletes the key at once, also in \`SET ... EXAT\`, where Redis keeps the dead key for a while.
- **Bits** reach as far as strings do: \`SETBIT\`, \`GETBIT\` and \`BITFIELD\` refuse offsets beyond 2^29, Redis those beyond 2^32.
- **PFCOUNT** only reads: it doesn't keep the count in the value, as Redis does. The values are Redis' own bytes both ways.
- **GEOSEARCH** and its relatives without \`ASC\` or \`DESC\` answer in an order of their own, as in Redis.
- **SORT**: on the cluster port keys that \`BY\` and \`GET\` name must share the slot of the sorted key: a pattern needs a hash tag before its
  star (\`{user}:*->name\`). \`ALPHA\` compares bytes.
- **OBJECT ENCODING** tells the encoding that Redis would choose by default, **MEMORY USAGE** about what Redis would need.
  \`IDLETIME\` is 0 and \`REFCOUNT\` 1: neither is counted.
- **Scripts and functions** have a [page of their own](scripts.md).
- **Of Redis 8 and Valkey 9** there are \`SET ... IFEQ|IFNE|IFDEQ|IFDNE\`, \`DELIFEQ\`, \`DELEX\`, \`DIGEST\`, \`MSETEX\`, \`INCREX\`,
  \`XDELEX\`, \`XACKDEL\`, \`HOTKEYS\` and \`CLUSTER SLOT-STATS\`; and fields of hashes expire (\`HEXPIRE\` and its relatives).
- **Search** (\`FT.*\`) and **time series** (\`TS.*\`) are not there: redis-om, for Node and for Python, saves, fetches, updates and
  deletes objects, but its \`search\`, \`find\` and index migrations get \`unknown command\`. \`MODULE LIST\` is empty; \`COMMAND INFO\` tells
  that documents and filters are there.
- **Filters and sketches** are those of Redis 8, down to their bits. A filter takes at most 2 GiB, a sketch or a top-k list 64 MiB, a t-digest's
  compression is at most 16,384; what would be larger is refused before it is made. \`DUMP\` gives filters of up to 128 MiB;
  \`SCANDUMP\` and \`LOADCHUNK\` copy any. Settings such as \`bf-error-rate\` have Redis' defaults and can't be changed. Reading a
  t-digest doesn't merge what waits in it, as it does in Redis, so later estimates may differ in their last digits.
- **DUMP** gives what Redis reads from version 5 on, of a stream from 7.0 on, of a hash with fields that expire from 7.4 on. **RESTORE** takes
  what any Redis or Valkey wrote, but for modules that Talus has not. A value that would take more than 128 MiB in memory is refused. \`IDLETIME\` and \`FREQ\` have no effect.
- **INCRBYFLOAT** computes in the 80-bit format of Redis on x86-64, in software, so that all replicas get Redis' digits.
- **SCAN**: the cursor is a position in hash order. It stays valid across restarts, failovers and slot moves, and a walk returns
  each key that was there all the while, usually exactly once. \`COUNT\` above 10,000 is taken as 10,000.
- **Order**: a hash's fields and a set's members come in the order of their hashes, not in that of insertion. Cursors of \`HSCAN\`,
  \`SSCAN\` and \`ZSCAN\` are positions in it, and hold what is said of \`SCAN\`. Up to 128 elements come in one step.
- **Scores**: minus zero is kept as zero. \`ZRANGE ... BYLEX\` and its relatives are meant for members of one score, as in Redis.
- **Streams**: trimming by about (\`~\`) removes whole hundreds of entries, as Redis' defaults do where entries are small.
- **JSON documents** (\`JSON.*\`, as Redis 8 has them) keep their members in the order in which they came, also after others were deleted. A document
  has at most 127 levels and 512 MB, a string in it 64 MiB. What would be deeper isn't put in place: \`JSON.SET\`, \`MSET\` and \`MERGE\`
  answer null, other commands an error. \`JSON.STRLEN\` counts bytes. Patterns (\`=~\`) are those of RE2. \`JSON.ARRPOP ... FORMAT\` answers in
  RESP2, too. Paths are those of Redis 8.10, with arithmetic, functions and projections, nested at most 64 deep. \`JSON.SET ... FPHA\` rounds
  arrays that hold nothing but fractions; their type isn't kept, so what is appended later isn't rounded.
- **Commands that wait** (\`BLPOP\`, \`XREAD BLOCK\` and their kin) take keys of any slots. Where several
  streams lie in several slots, the answer is that of the first slot that has something. \`CLIENT UNBLOCK\` reaches the clients of the node that it is
  sent to. What else is promised to who waits: [consistency](consistency.md#clients-that-wait).
- **Random picks** with repetition (a negative count) are at most 1,000,000 in one reply.
- **MGET, MSET, DEL, UNLINK, EXISTS, TOUCH** work over any keys; Redis Cluster refuses keys of several slots.
- **UNLINK** is \`DEL\`, **TOUCH** only counts, **CLIENT NO-EVICT** and **NO-TOUCH** are accepted: nothing is evicted.
- **RESP3** (\`HELLO 3\`) has every reply in its own shape.
- **Channels** belong to the whole cluster: subscribe and publish through any node, \`PUBLISH\` and \`PUBSUB\` count all clients. So do sharded
  ones, on either port: nobody is redirected, and names of several hash slots may stand in one \`SSUBSCRIBE\`. In a script \`PUBLISH\` answers 0:
  the message leaves once the script's entry is applied. What subscribers are promised: [consistency](consistency.md#messages).
- **CLIENT TRACKING** works through any node; \`REDIRECT\` names a connection of the same node. A script counts as reading all its
  keys; keys that one command or transaction reads over several hash slots are told to be old at once.
- **Keyspace notifications**: \`CONFIG SET notify-keyspace-events\` on one node chooses for the whole cluster, until its last node stops. Keys
  are never evicted; misses and what \`XADD\` trims aren't told. A table that has a name is told of by its id.
- **CLIENT LIST**, **KILL**, **PAUSE**, **SLOWLOG**, **LATENCY** and **CONFIG** speak of the node that the client is connected to. Who
  has shown the password of a single table, and not that of the default user, sees and ends the connections of its own user only, and is
  refused the others.
- **MONITOR** and the counts of **INFO**'s \`Commandstats\` have what scripts call on the node that leads their slot.
- **SYNC** is there for \`redis-cli --rdb\`. A Redis that wants to be a replica is refused; the other way round there is
  [talus import](operations.md#data-in-and-out).
- **CLIENT PAUSE** holds back this node's clients, not the expiry of keys.
- **CONFIG SET** changes what the [table of settings](settings.md#settings-of-a-node) says it does, \`latency-tracking\` and
  \`latency-tracking-info-percentiles\`, until the node stops. Other settings may be set to what they are. **CONFIG REWRITE** is refused.
  **CONFIG RESETSTAT** leaves metrics alone.
- **SLOWLOG**: a command's time is from the request to its answer, also where another node gave it. A transaction is one entry: \`EXEC\`
  with its commands.
- **ACL**: users are the cluster's: a change is on all nodes when it is answered, and outlives restarts, so \`ACL SAVE\` and \`LOAD\` are
  refused. The owners of tables are users, too, and not among these; \`default\` is one of them, its password is that of table \`default\`,
  and what it may do can be limited as long as another user may run \`ACL SETUSER\`. Further rules are Valkey's \`db=0,1\` (names of tables,
  too), \`alldbs\` and \`resetdbs\`. \`EXEC\` does nothing when a queued command has been forbidden since. What a script is denied is an
  error of the script, and not in \`ACL LOG\`.
- **INFO**: \`Keyspace\` speaks of whole tables, on the cluster port of what the node leads. \`expires\` and \`avg_ttl\` are concluded from a
  sample of the keys in memory. \`keyspace_hits\`, \`keyspace_misses\` and \`expired_keys\` are those of the slots that the node leads.
- **While a node opens its data** it answers what Redis answers while it loads; commands on keys get \`LOADING\`.
- **DEBUG** has what concerns data and tests (\`DEBUG HELP\`), and is refused unless the node has \`enable-debug-command\` set, as in Redis 7.
  \`DIGEST\` and \`DIGEST-VALUE\` answer what Redis answers for the same data; \`DIGEST\` is of the selected database.
- **HOTKEYS** (Redis 8.6) tells of the keys in the slots that the node leads, whoever asked for them: start it on each node. Bytes are
  counted as RESP2 writes them.
- **CLUSTER SLOT-STATS** counts the keys when it is asked, which takes the longer the more there are. \`cpu-usec\`, \`network-bytes-in\` and
  \`network-bytes-out\` are there while \`cluster-slot-stats-enabled\` is on, and include what came through other nodes.
- **CLUSTER** belongs to the cluster port. Where one node leads all of a table, the others are its replicas there. Else every
  node is a master with the ranges that it leads now, and followers aren't shown, because a node leads some ranges and follows others. The plain port is one Redis without cluster, and says so; only \`CLUSTER SLOTS\` answers
  there, too, so that a cluster client may come in by it.
- **READONLY** lets the replica on this node serve reads on either port; they are linearizable all the same. **READWRITE** ends it.

What of Redis' own tests passes, and why the others don't: [Redis' own tests](redis-suite.md).
`;

export function renderPage(): string {
  const groups = GROUPS.map(([group, title]) => groupLine(group, title)).filter((text) => text !== '');
  return [HEAD, DIFFERENCES, '\n', LIST_HEAD, groups.join('\n')].join('');
}

function groupLine(group: CommandRow['group'], title: string): string {
  const rows = commandTable
    .filter((row) => row.group === group)
    .flatMap((row) =>
      row.subcommands === undefined || row.arity === -1 ? [row, ...(row.subcommands ?? [])] : row.subcommands,
    );
  return rows.length === 0 ? '' : `**${title}**: ${rows.map(nameOf).join(', ')}\n`;
}

function nameOf(row: CommandRow): string {
  const name = `\`${row.name.replace('|', ' ').toUpperCase()}\``;
  const way = wayOver(row);
  return way === undefined ? name : `${name} (${way})`;
}

function wayOver({ policy, group }: CommandRow): string | undefined {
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

/** Output folders differ; the package's root is the nearest folder above whose package.json is this package's. */
export function pagePath(): string {
  let folder = dirname(fileURLToPath(import.meta.url));
  while (!isRoot(folder)) folder = dirname(folder);
  return join(folder, 'docs', 'commands.md');
}

function isRoot(folder: string): boolean {
  try {
    return JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')).name === 'talus';
  } catch {
    if (dirname(folder) === folder) throw new Error('no package root above this file');
    return false;
  }
}

if (process.argv[1] === fileURLToPath(import.meta.url) && process.argv.includes('--write')) {
  writeFileSync(pagePath(), renderPage());
}
