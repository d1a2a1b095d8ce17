/** Fails if Talus has a command or a feature that the randomized test neither covers nor excludes with a reason. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as levels from '../../src/cluster/features.js';
import { commandTable, isLocal } from '../../src/commands/core/command-table.js';
import { adminService } from '../../src/rpc/admin/admin-wire.js';
import { simulateEverything } from '../sim/everything-scenario.js';
import { playOnModel } from './model-only.js';
import { commandsOf, encode, specOf } from './operations.js';
import { type DataType, type EventKind, type Feature, fullPlan } from './plan.js';

const EXCLUDED_COMMANDS = {
  'describe or configure one node or connection':
    'bgsave client cluster command config debug discard echo ft.config hello hotkeys info lastsave latency module monitor ' +
    'pfselftest ping quit reset role save sentinel slowlog time unwatch waitaof',
  'use no keys, and are tested under faults in test/sim/pubsub.test.ts':
    'psubscribe publish pubsub punsubscribe spublish ssubscribe subscribe sunsubscribe unsubscribe',
  'belong to the replication protocol of Redis': 'psync replconf sync',
  'are built on the queries and catalog changes that are covered, and are tested in test/search/query-tools.test.ts':
    'ft.del ft.dictadd ft.dictdel ft.dictdump ft.explain ft.explaincli ft.get ft.mget ft.profile ft.spellcheck ft.syndump ft.synupdate',
  'store their rows as streams do, and are tested in test/cluster/module-values.long.ts':
    'ft.sugadd ft.sugdel ft.sugget ft.suglen',
  'always return the same reply': 'swapdb',
  'depend on the access history, which is not replicated': 'object|freq object|idletime',
};

/** The feature levels (without `_LEVEL`) and the admin calls that each part of the test exercises. */
const COVERED: Partial<Record<Feature | EventKind | DataType | 'every seed', string>> = {
  'every seed': 'FEATURE CLUSTER_CLOCK GetCluster ListNodes ListSlots ListOperations Verify FAST_DIGEST',
  stream: 'STREAMS_8 XDELEX_PENDING',
  bloom: 'PROBABILISTIC_TYPES',
  transactions: 'PATTERN_CLAIMS PARTS',
  indexes: 'SEGMENTS',
  hash: 'UNCHANGED_HASH_WRITES HGETEX_DELETION',
  'size limits': 'TABLE_LIMITS SetTableLimit',
  split: 'RANGE_CHECK SplitSlot',
  merge: 'MergeSlot',
  move: 'MoveSlot',
  transfer: 'TransferLeader',
  compaction: 'Compact',
  'create table': 'CreateTable',
  'drop table': 'DropTable',
};

const EXCLUDED_FEATURES = {
  'matter only between versions': 'FIRST SCRIPT_LEVEL_CHECK NEW_DUMP_FORMATS',
  'consist of the splits, merges and moves above':
    'SetTableSlots UpdateTable DrainNode DrainMachine ActivateNode Rebalance ReplaceNode RemoveNode CancelOperation',
  'need large collections, and are tested in test/slot/collection-size.test.ts':
    'MEASURED_TRIMS MEMBER_REBUILD',
  'need extreme values, and are tested in test/commands/tdigest-means.test.ts': 'FINITE_MEANS',
  'compare slot counts, and are tested in test/search/slot-count.test.ts': 'TABLE_STATISTICS',
  'need large elements, and are tested in test/commands/collection-scan.test.ts': 'SIZED_SCANS',
  'need a scan of a range-partitioned table in a script, and are tested in test/sim/range-scan-cursors.test.ts':
    'LOCAL_CURSORS',
  'need hundreds of megabytes, and are tested in test/scripting/sandbox.test.ts': 'SCRIPT_COPY_LIMIT',
  'may lose data by design': 'RecoverSlot',
  'manage credentials': 'SHARED_PASSWORD ShareDefaultPassword SetTablePassword DropUser',
  'affect neither keys nor replies': 'ListTables MeasureTable GetActivity GetBoard GetBoardView',
};

const namesIn = (...lists: Record<string, string>[]) =>
  lists.flatMap((list) => Object.values(list).flatMap((names) => names.split(' ')));

test('the workload sends every command that is not excluded', async () => {
  const missing = new Set(
    commandTable.flatMap(({ name, subcommands = [] }) => [
      name,
      ...subcommands.filter((spec) => !isLocal(spec)).map((spec) => spec.name),
    ]),
  );
  for (const name of namesIn(EXCLUDED_COMMANDS)) assert.ok(missing.delete(name), `${name} does not exist`);
  const cover = (name = '') => [name, name.split('|')[0]!].map((one) => missing.delete(one));
  // A real run adds the commands of the setup and the audits to those of the generator.
  const { counters } = await simulateEverything({ ...fullPlan(1), events: ['kill', 'split', 'transfer'] });
  for (const what of counters.keys()) cover(/^command (.*)/.exec(what)?.[1]);
  for (let seed = 1; seed <= 60 && missing.size > 0; seed++)
    for (const operation of playOnModel({ ...fullPlan(seed), rounds: 200 }).operations)
      for (const line of [...encode(operation), ...commandsOf(operation).map((one) => one.line)])
        cover(specOf(line)?.name);
  assert.deepEqual([...missing], [], `add ${[...missing]} to test/everything/commands.ts`);
});

test('every feature level and admin call is covered or excluded', () => {
  const existing = [
    ...Object.keys(levels).map((name) => name.replace(/_LEVEL$/, '')),
    ...Object.keys(adminService()),
  ];
  const listed = namesIn(COVERED, EXCLUDED_FEATURES);
  const unlisted = existing.filter((name) => !listed.includes(name));
  assert.deepEqual(unlisted, [], `add ${unlisted} to test/everything/plan.ts, and list it here`);
  assert.deepEqual(
    listed.filter((name) => !existing.includes(name)),
    [],
  );
});
