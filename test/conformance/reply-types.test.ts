/**
 * Compares reply types with Redis, in both protocols, for commands whose content must differ, such as node
 * identity, statistics and help. RESP3 clients rely on those types. Together with the corpus, these commands
 * cover the entire command table.
 */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { commandTable, lookupCommand } from '../../src/commands/core/command-table.js';
import type { Reply } from '../../src/resp/reply.js';
import { reasonMissing } from '../../testkit/debian.js';
import { freePort } from '../../testkit/ports.js';
import { RealRedis } from '../../testkit/redis-server.js';
import { FakeSession, fakeTable } from '../commands/fake-node.js';
import { splitArgs } from '../commands/harness.js';
import { corpus } from './corpus.js';
import { commandExceptions } from './exceptions.js';
import { Pair } from './pair.js';

const skip = reasonMissing('redis-server');

/** Sent in this order to a single-node Redis Cluster. */
const LINES = [
  'acl cat',
  'acl cat geo',
  'acl deluser none',
  'acl dryrun default get a',
  'acl genpass',
  'acl getuser default',
  'acl getuser none',
  'acl help',
  'acl list',
  'acl log',
  'acl setuser bob',
  'acl users',
  'acl whoami',
  'hello',
  'hello 3 setname bob',
  'hello 2',
  'hello 3',
  'client help',
  'client kill id 999999',
  'client pause 0',
  'client reply on',
  'client unblock 999999',
  'client unpause',
  'client id',
  'client info',
  'client list',
  'cluster countkeysinslot 0',
  'cluster getkeysinslot 0 0',
  'cluster help',
  'cluster info',
  'cluster keyslot a',
  'cluster myid',
  'cluster nodes',
  'cluster shards',
  'cluster slots',
  'command count',
  'command docs dbsize',
  'command help',
  'command info get',
  'config help',
  'config resetstat',
  'debug help',
  'module help',
  'eval return(1) 0',
  'eval_ro return{1,"a"} 0',
  'evalsha e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0',
  'evalsha_ro none 0',
  'fcall none 0',
  'fcall_ro none 0',
  'function delete none',
  'function dump',
  'function flush',
  'function help',
  'function kill',
  'function list',
  'function load x',
  'function restore x',
  'function stats',
  'info',
  'info nothing',
  'latency doctor',
  'latency graph none',
  'latency help',
  'latency histogram none',
  'latency history none',
  'latency latest',
  'latency reset',
  'memory doctor',
  'memory help',
  'memory purge',
  'object help',
  'randomkey',
  'readonly',
  'readwrite',
  'script exists none',
  'script flush',
  'script help',
  'script kill',
  'script load return(1)',
  'slowlog get',
  'slowlog help',
  'slowlog len',
  'slowlog reset',
  'time',
  'exec',
  'discard',
  'multi',
  'multi',
  'exec',
  'multi',
  'discard',
  'unwatch',
  'xgroup help',
  'xinfo help',
  'reset',
  'client info',
  'quit',
];

let redis: RealRedis;

before(async () => {
  if (skip) return;
  const cluster = ['--cluster-enabled', 'yes', '--cluster-port', `${await freePort()}`];
  redis = await RealRedis.start([...cluster, '--enable-debug-command', 'yes']);
  await redis.send(splitArgs('cluster addslotsrange 0 16383'));
});

after(() => redis?.stop());

test('replies have the same types as in Redis, also after switching protocols on one connection', {
  skip,
}, async () => {
  // Limit the fake table's nodes so that its leaders match the single master of the Redis Cluster.
  const table = { ...fakeTable, nodes: () => fakeTable.nodes().slice(0, 2) };
  const session = Object.assign(new FakeSession(), { port: 'cluster' as const, table });
  const pair = await Pair.with(redis, session, 2);
  const differing: string[] = [];
  for (const line of LINES) {
    const { theirs, ours: fullReply } = await pair.both(splitArgs(line));
    const ours = line.startsWith('hello') ? withoutModules(fullReply) : fullReply;
    if (kindsOf(ours) !== kindsOf(theirs))
      differing.push(`${line}: ${kindsOf(ours)}; Redis: ${kindsOf(theirs)}`);
  }
  assert.deepEqual(differing, []);
});

test('every command is compared with Redis', () => {
  const lines = [...LINES, ...corpus.flatMap((sequence) => sequence.lines)];
  const compared = new Set(lines.map((line) => lookupCommand(splitArgs(line))?.name));
  const specs = commandTable.flatMap((spec) => spec.subcommands ?? [spec]);
  assert.deepEqual(
    specs.map(({ name }) => name).filter((name) => !compared.has(name) && !commandExceptions.has(name)),
    [],
  );
});

/**
 * Empties the list of modules in a reply of HELLO, because Debian's Redis has none (see
 * test/node/info.test.ts).
 */
function withoutModules(reply: Reply): Reply {
  const emptied = (item: Reply): Reply => (item.kind === 'array' ? { ...item, items: [] } : item);
  if (reply.kind === 'map')
    return { ...reply, entries: reply.entries.map(([name, value]) => [name, emptied(value)]) };
  return reply.kind === 'array' ? { ...reply, items: reply.items.map(emptied) } : reply;
}

/** Describes the types in a reply. Elements of the same type are listed once, regardless of their number. */
function kindsOf(reply: Reply): string {
  const distinct = (items: readonly string[]): string => [...new Set(items)].sort().join(' | ');
  switch (reply.kind) {
    case 'map':
      return `map<${distinct(reply.entries.map((entry) => entry.map(kindsOf).join(': ')))}>`;
    case 'array':
    case 'set':
      return `${reply.kind}<${distinct(reply.items.map(kindsOf))}>`;
    case 'verbatim':
      return `verbatim ${reply.format}`;
    case 'error':
      return `error ${reply.text}`;
    default:
      return reply.kind;
  }
}
