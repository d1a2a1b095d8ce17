/**
 * Tests the commands that a node handles locally: connection commands, settings, and the Redis Cluster view
 * of a table.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ClusterRangeView } from '../../src/commands/server/session.js';
import { FakeSession, fakeNode, fakeTable, settings } from './fake-node.js';
import { runOnNode } from './harness.js';

const reply = (line: string, session = new FakeSession()) => runOnNode(session, line);
const NAME_1 = '1'.repeat(40);
const NAME_2 = '2'.repeat(40);
const NAME_3 = '3'.repeat(40);

test('HELLO sets the protocol, authentication and name together, or changes nothing', async () => {
  const session = new FakeSession();
  session.authenticated = false;
  assert.match(await reply('hello 2', session), /^-NOAUTH HELLO must be called/);
  assert.equal(await reply('hello 4', session), '-NOPROTO unsupported protocol version');
  assert.match(await reply('hello 3 auth default wrong setname bob', session), /^-WRONGPASS/);
  assert.deepEqual([session.name, session.protocol], ['', 2]);
  assert.match(await reply('hello 3 auth default secret setname bob', session), /"proto": :3, "id": :5/);
  assert.deepEqual([session.name, session.protocol], ['bob', 3]);
  assert.match(await reply('hello', session), /"proto": :3.*"mode": "standalone"/);
  session.port = 'cluster';
  assert.match(await reply('hello 2', session), /"proto": :2.*"mode": "cluster"/);
  assert.deepEqual(session.calls, ['authenticate default wrong', 'authenticate default secret']);
});

test('AUTH passes the table and password to the session', async () => {
  const session = new FakeSession();
  assert.equal(await reply('auth secret', session), '+OK');
  assert.match(await reply('auth orders wrong', session), /^-WRONGPASS/);
  assert.deepEqual(session.calls, ['authenticate undefined secret', 'authenticate orders wrong']);
});

test('QUIT, RESET and SELECT reach the session', async () => {
  const session = new FakeSession();
  assert.equal(await reply('quit', session), '+OK');
  assert.equal(await reply('reset', session), '+RESET');
  assert.equal(await reply('select 0', session), '+OK');
  assert.equal(await reply('select 9', session), '-ERR DB index is out of range');
  assert.deepEqual(session.calls, ['quit', 'reset', 'select 0', 'select 9']);
});

test('CLIENT validates and stores the name and library info, and CLIENT LIST shows them', async () => {
  const session = new FakeSession();
  assert.equal(await reply('client setinfo LIB-NAME node-client', session), '+OK');
  assert.equal(await reply('client setinfo lib-ver 1.2', session), '+OK');
  assert.equal(await reply('client setinfo foo 1', session), "-ERR Unrecognized option 'foo'");
  assert.equal(
    await reply('client setinfo lib-name a\nb', session),
    '-ERR lib-name cannot contain spaces, newlines or special characters.',
  );
  assert.equal(await reply('client setname bob', session), '+OK');
  const line = '"id=5 name=bob lib-name=node-client lib-ver=1.2\\n"';
  assert.equal(await reply('client info', session), line);
  assert.equal(await reply('client list', session), line);
  assert.equal(await reply('client list id 1 5', session), line);
  assert.equal(await reply('client list id 1', session), '""');
  assert.equal(await reply('client list type pubsub', session), '""');
  assert.equal(await reply('client no-touch maybe', session), '-ERR syntax error');
});

test('DEBUG SLEEP blocks the node for the given time, if DEBUG is enabled for the client', async () => {
  const blocked: number[] = [];
  const node = { ...fakeNode, block: (ms: number) => void blocked.push(ms) };
  const session = Object.assign(new FakeSession(), { node });
  assert.equal(await reply('debug SLEEP 0.25', session), '+OK');
  assert.equal(await reply('debug sleep 5', session), '+OK');
  assert.deepEqual(blocked, [250, 5000]);
  assert.equal(await reply('debug sleep soon', session), '-ERR value is not a valid float');
  const misspelt = "-ERR unknown subcommand or wrong number of arguments for 'jmap'. Try DEBUG HELP.";
  assert.equal(await reply('debug jmap', session), misspelt);
  session.fromLoopback = false;
  assert.match(await reply('debug sleep 1', session), /^-ERR DEBUG command not allowed/);
  node.debugCommand = 'yes';
  assert.equal(await reply('debug sleep 1', session), '+OK');
  session.fromLoopback = true;
  node.debugCommand = 'no';
  assert.match(await reply('debug sleep 1', session), /^-ERR DEBUG command not allowed/);
  assert.deepEqual(blocked, [250, 5000, 1000]);
});

test('CONFIG GET matches patterns, and CONFIG SET applies all changes or none', async () => {
  assert.equal(await reply('config get PORT'), '{"port": "9221"}');
  assert.equal(await reply('config get b* data-*'), '{"data-dir": "./data", "binlog-bytes-max": "1048576"}');
  assert.equal(await reply('config get nothing'), '{}');
  const rejected = async (line: string, reason: string) =>
    assert.equal(
      await reply(`config set ${line}`),
      `-ERR CONFIG SET failed (possibly related to argument ${reason}`,
    );
  await rejected('port 1', "'port') - can't set immutable config");
  assert.equal(await reply('config set port 9221'), '+OK', 'setting the current value is allowed');
  assert.equal(
    await reply('config set slowlog-max-len 5 bogus 1'),
    "-ERR Unknown option or number of arguments for CONFIG SET - 'bogus'",
  );
  await rejected('slowlog-max-len 5 slowlog-max-len 6', "'slowlog-max-len') - duplicate parameter");
  await rejected(
    'slowlog-max-len 5 latency-monitor-threshold x',
    "'latency-monitor-threshold') - argument couldn't be parsed into an integer",
  );
  assert.equal(settings.slowlogMaxLen, 128);
  assert.equal(await reply('config set SLOWLOG-max-len 5 latency-tracking-info-percentiles 99.0'), '+OK');
  assert.deepEqual([settings.slowlogMaxLen, settings.latencyPercentiles], [5, [99]]);
  assert.equal(await reply('config resetstat'), '+OK');
  assert.match(await reply('config rewrite'), /^-ERR CONFIG REWRITE is not supported/);
});

test('INFO formats sections as Redis does', async () => {
  const server = '# Server\\r\\nredis_version:7.4.1\\r\\ntcp_port:9221\\r\\n';
  assert.equal(await reply('info server'), `"${server}"`);
  assert.equal(await reply('info'), `"${server}\\r\\n# Keyspace\\r\\ndb0:keys=1\\r\\n"`);
  assert.equal(await reply('info KEYSPACE nothing'), '"# Keyspace\\r\\ndb0:keys=1\\r\\n"');
  assert.equal(await reply('info nothing'), '""');
});

test('TIME returns the wall clock in seconds and microseconds', async () => {
  assert.equal(await reply('time'), '["1700000000", "123456"]');
});

const onClusterPort = (line: string, ranges?: readonly ClusterRangeView[]) => {
  const table = ranges === undefined ? fakeTable : { ...fakeTable, ranges: async () => ranges };
  return reply(line, Object.assign(new FakeSession(), { port: 'cluster' as const, table }));
};

test('CLUSTER SLOTS lists the leader of each range, or a reachable member if there is no leader', async () => {
  const node = (at: number, name: string) => `["10.0.0.${at}", :${9320 + at}, "${name}", {}]`;
  const [one, two] = [node(1, NAME_1), node(2, NAME_2)];
  const ranges = [`[:0, :5461, ${one}]`, `[:5462, :10922, ${two}]`, `[:10923, :16383, ${one}]`];
  assert.equal(await onClusterPort('cluster slots'), `[${ranges.join(', ')}]`);
});

test('adjacent ranges of one leader are merged, and each node is listed once as a master', async () => {
  const leaders = [1, 1, 2, 1, 1, 1];
  const ranges = leaders.map((leaderNodeId, at) => {
    return { first: at * 10, last: at * 10 + 9, leaderNodeId, followerNodeIds: [3], term: at };
  });
  const slots = await onClusterPort('cluster slots', ranges);
  assert.deepEqual(slots.match(/:\d+, :\d+/g), [':0, :19', ':20, :29', ':30, :59']);
  const nodes = JSON.parse(await onClusterPort('cluster nodes', ranges)) as string;
  const lines = nodes.trimEnd().split('\n');
  assert.deepEqual(
    lines.map((line) => line.split(' ').slice(6)),
    [
      ['5', 'connected', '0-19', '30-59'],
      ['2', 'connected', '20-29'],
      ['0', 'disconnected'],
    ],
  );
});

test('if one node leads all slots, nodes with a replica of every slot are listed as its replicas', async () => {
  const ranges = [0, 1].map((at) => {
    return { first: at * 10, last: at * 10 + 9, leaderNodeId: 2, followerNodeIds: [1, 3], term: 4 + at };
  });
  const address = (at: number, name: string) => `["10.0.0.${at}", :${9320 + at}, "${name}", {}]`;
  const served = `[[:0, :19, ${address(2, NAME_2)}, ${address(1, NAME_1)}]]`;
  assert.equal(await onClusterPort('cluster slots', ranges), served, 'node 3 is down');
  const lines = [
    `${NAME_2} 10.0.0.2:9322@0 master - 0 0 5 connected 0-19`,
    `${NAME_1} 10.0.0.1:9321@0 myself,slave ${NAME_2} 0 0 5 connected`,
    `${NAME_3} 10.0.0.3:9323@0 slave,fail? ${NAME_2} 0 0 5 disconnected`,
  ];
  assert.equal(await onClusterPort('cluster nodes', ranges), JSON.stringify(`${lines.join('\n')}\n`));
  const shards = await onClusterPort('cluster shards', ranges);
  assert.deepEqual(
    shards.match(/"role": "\w+"/g),
    ['master', 'replica', 'replica'].map((role) => `"role": "${role}"`),
  );
  assert.equal(shards.match(/"slots"/g)!.length, 1);
  const partiallyReplicated = [ranges[0]!, { ...ranges[1]!, followerNodeIds: [1] }];
  assert.match(
    await onClusterPort('cluster nodes', partiallyReplicated),
    new RegExp(`${NAME_3} 10.0.0.3:9323@0 master`),
  );
});

test('on the standalone port, CLUSTER SLOTS works and other CLUSTER subcommands are disabled', async () => {
  for (const line of ['nodes', 'info', 'shards', 'myid', 'keyslot a', 'countkeysinslot 1', 'help']) {
    assert.equal(await reply(`cluster ${line}`), '-ERR This instance has cluster support disabled');
  }
  assert.equal(await reply('cluster slots'), await onClusterPort('cluster slots'));
});

test('CLUSTER SHARDS lists one shard per node', async () => {
  const reply = await onClusterPort('cluster shards');
  assert.ok(
    reply.startsWith(
      `[{"slots": [:0, :5461, :10923, :16383], "nodes": [{"id": "${NAME_1}", "port": :9321, "ip": "10.0.0.1", `,
    ),
  );
  assert.equal(reply.split('"role": "master"').length - 1, 3);
  assert.equal(reply.split('"health": "fail"').length - 1, 1);
});

test('CLUSTER NODES lists one line per node, in the format that clients parse', async () => {
  const lines = [
    `${NAME_1} 10.0.0.1:9321@0 myself,master - 0 0 4 connected 0-5461 10923-16383`,
    `${NAME_2} 10.0.0.2:9322@0 master - 0 0 9 connected 5462-10922`,
    `${NAME_3} 10.0.0.3:9323@0 master,fail? - 0 0 0 disconnected`,
  ];
  assert.equal(await onClusterPort('cluster nodes'), JSON.stringify(`${lines.join('\n')}\n`));
});

test('CLUSTER INFO reports the state fail while a range has no leader', async () => {
  const text = JSON.parse(await onClusterPort('cluster info')) as string;
  assert.match(text, /^cluster_state:fail\r\ncluster_slots_assigned:16384\r\ncluster_slots_ok:10923\r\n/);
  assert.match(
    text,
    /cluster_known_nodes:3\r\ncluster_size:2\r\ncluster_current_epoch:9\r\ncluster_my_epoch:4\r\n/,
  );
});

test('CLUSTER KEYSLOT, MYID and COUNTKEYSINSLOT reply as Redis does', async () => {
  assert.equal(await onClusterPort('cluster keyslot foo'), ':12182');
  assert.equal(await onClusterPort('cluster keyslot {foo}.bar'), ':12182');
  assert.equal(await onClusterPort('cluster myid'), `"${NAME_1}"`);
  assert.equal(await onClusterPort('cluster countkeysinslot 12'), ':13');
  assert.equal(await onClusterPort('cluster countkeysinslot 16384'), '-ERR Invalid slot');
  assert.equal(
    await onClusterPort('cluster countkeysinslot x'),
    '-ERR value is not an integer or out of range',
  );
});

test('HELP of each container command has the same first and last lines as in Redis', async () => {
  for (const container of ['client', 'cluster', 'command', 'config']) {
    const reply = await onClusterPort(`${container} help`);
    assert.ok(
      reply.startsWith(
        `[+${container.toUpperCase()} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:`,
      ),
    );
    assert.ok(reply.endsWith('+HELP, +    Prints this help.]'));
  }
});

test('COMMAND describes all commands, and COMMAND DOCS skips unknown ones', async () => {
  const count = Number((await reply('command count')).slice(1));
  assert.ok(count > 50);
  assert.match(
    await reply('command docs get bogus'),
    /^\{"get": \{"summary": "Returns the string value of a key\."/,
  );
  assert.match(
    await reply('command list filterby aclcat dangerous'),
    /"flushall", "flushdb", "ft.config", "ft.drop", "ft.dropindex", "hotkeys\|get", .*"info", "keys"/,
  );
  assert.match(
    await reply('command info mset'),
    /"request_policy:multi_shard", "response_policy:all_succeeded"/,
  );
});

test('READONLY and READWRITE enable and disable follower reads', async () => {
  const session = new FakeSession();
  assert.equal(await reply('readonly', session), '+OK');
  assert.equal(session.allowFollowerRead, true);
  assert.equal(await reply('readwrite', session), '+OK');
  assert.equal(session.allowFollowerRead, false);
});

test('MEMORY STATS and MEMORY DOCTOR use the values from INFO', async () => {
  const pool = [
    ['used_memory', '900'],
    ['pool_bytes', '199'],
    ['pool_bytes_max', '200'],
    ['pool_faults', '7'],
  ] as const;
  const node = { ...fakeNode, info: async () => [['Memory', pool]] as const };
  const session = Object.assign(new FakeSession(), { node });
  assert.match(
    await reply('memory stats', session),
    /"total.allocated": :900, "overhead.total": :701, "dataset.bytes": :199/,
  );
  assert.match(
    await reply('memory doctor', session),
    /some data is read from disk. Page faults since startup: 7/,
  );
  assert.match(await reply('memory doctor'), /fits in memory/);
});

test('WAITAOF counts the local disk and replicas, and only replicas for an async table', async () => {
  const session = new FakeSession();
  assert.match(await reply('waitaof 1 2 100', session), /:1.*:2/);
  session.isAsync = true;
  assert.match(await reply('waitaof 0 2 100', session), /:0.*:2/);
  for (const line of ['waitaof 1 0 0', 'waitaof 2 0 0', 'waitaof 0 -1 0', 'waitaof 0 0 -1'])
    assert.match(await reply(line, session), /^-ERR /, line);
});
