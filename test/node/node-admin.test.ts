/** Tests the administrative commands of a running node: CLIENT, SLOWLOG, LATENCY, MONITOR and CONFIG. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { hashPassword } from '../../src/util/password.js';
import { SessionHarness, table } from './session-harness.js';

const parseFields = (line: string) => Object.fromEntries(line.split(' ').map((field) => field.split('=')));
/** Returns the lines of a verbatim reply. */
const linesOf = (reply: string) => reply.split('|').slice(1).join('|').trimEnd().split('\n');

test('CLIENT LIST shows the clients that match all filters, and CLIENT KILL closes them', async () => {
  const harness = new SessionHarness(table(0, 'default', 4));
  const [one, two, three] = [harness.connect(), harness.connect(), harness.connect()];
  await one.send('CLIENT SETNAME boss');
  await two.send('MULTI', 'SET {t}a 1', 'SET {t}b 2');
  const lines = linesOf(await one.send('CLIENT LIST')).map(parseFields);
  assert.deepEqual(
    lines.map(({ id, name, cmd, flags, multi }) => [id, name, cmd, flags, multi]),
    [
      ['1', 'boss', 'client|list', 'N', '-1'],
      ['2', '', 'set', 'x', '2'],
      ['3', '', 'NULL', 'N', '-1'],
    ],
  );
  const ids = async (options: string) =>
    [...(await one.send(`CLIENT LIST ${options}`)).matchAll(/(?:^|\n|\|)id=(\d+)/g)].map(([, id]) =>
      Number(id),
    );
  assert.deepEqual(await ids('ID 3 1 77'), [1, 3]);
  assert.deepEqual(await ids('ADDR 127.0.0.1:50002'), [2]);
  assert.deepEqual(await ids('TYPE normal USER default SKIPME yes'), [2, 3]);
  assert.deepEqual(await ids('TYPE pubsub'), []);
  assert.equal(await one.send('CLIENT KILL 127.0.0.1:50002'), '+OK');
  assert.ok(two.stream.destroyed);
  assert.equal(await one.send('CLIENT KILL 127.0.0.1:50002'), '-ERR No such client');
  assert.equal(
    await one.send('CLIENT KILL TYPE normal SKIPME no'),
    ':2',
    'a client that kills itself gets the reply first',
  );
  assert.ok(three.stream.destroyed && one.stream.ended);
});

test('a client of one table can list and kill only connections of that table, and cannot run node-wide commands', async () => {
  const [defaultHash, orders] = [await hashPassword('home'), await hashPassword('orders')];
  const harness = new SessionHarness(table(0, 'default', 1, defaultHash), table(16, 'orders', 1, orders));
  const [operator, owner, other] = [harness.connect(), harness.connect(), harness.connect()];
  await operator.send('AUTH home');
  for (const client of [owner, other]) await client.send('AUTH orders orders');
  assert.deepEqual(
    linesOf(await owner.send('CLIENT LIST')).map((line) => parseFields(line).id),
    ['2', '3'],
  );
  assert.equal(await owner.send('CLIENT KILL SKIPME yes'), ':1');
  assert.ok(other.stream.destroyed && !operator.stream.destroyed);
  for (const line of ['SLOWLOG GET', 'CLIENT PAUSE 100', 'CONFIG SET slowlog-max-len 1', 'LATENCY LATEST'])
    assert.match(await owner.send(line), /^-NOPERM/, line);
  assert.equal(linesOf(await operator.send('CLIENT LIST')).length, 2);
});

test('CLIENT PAUSE delays requests in order until it ends, and WRITE mode still allows reads', async () => {
  const harness = new SessionHarness(table(0, 'default', 1));
  const [admin, writer, reader] = [harness.connect(), harness.connect(), harness.connect()];
  await admin.send('CLIENT PAUSE 1000 WRITE');
  await writer.send('MULTI', 'PING');
  writer.connection.received(Buffer.from('EXEC\r\nSET a 1\r\nGET a\r\n'));
  assert.equal(await reader.send('GET a', 'SET'), "$-1|-ERR wrong number of arguments for 'set' command");
  assert.ok(!writer.stream.text.endsWith('$1\r\n1\r\n'));
  assert.match(await reader.send('INFO clients'), /blocked_clients:1/);
  await admin.send('CLIENT PAUSE 10 WRITE');
  await harness.routing.clock.pass(500);
  assert.equal(harness.view.clients.pause.pausedCount, 1, 'the longer pause applies');
  await harness.routing.clock.pass(600);
  assert.match(await writer.send('GET a'), /\$1\|1$/);
  assert.match(writer.stream.text, /\*1\r\n\+PONG\r\n\+OK\r\n\$1\r\n1\r\n/);
  await admin.send('CLIENT PAUSE 1000 ALL');
  reader.connection.received(Buffer.from('INCR gone\r\n'));
  reader.connection.kill();
  harness.view.clients.unpause();
  assert.equal(
    await admin.send('GET gone'),
    '$-1',
    'the paused requests of a disconnected client are dropped',
  );
});

test('CLIENT REPLY suppresses all replies, or only the next one', async () => {
  const client = new SessionHarness(table(0, 'default', 1)).connect();
  const lines = ['client reply off', 'ping a', 'get', 'client reply skip', 'client reply on', 'ping b'];
  assert.equal(await client.send(...lines), '+OK|$1|b');
  assert.equal(await client.send('client reply skip', 'ping c', 'ping d'), '$1|d');
  assert.equal(
    await client.send('client reply maybe', 'client reply skip', 'client reply on'),
    '-ERR syntax error|+OK',
  );
});

test('the slow log keeps the newest calls, truncated and without passwords, with one entry per transaction', async () => {
  const harness = new SessionHarness(table(0, 'default', 1));
  const client = harness.connect();
  const slowCommands = () => harness.view.slowCalls.newest(9).map(({ args }) => args.join(' '));
  await client.send('CONFIG SET slowlog-log-slower-than 0 slowlog-max-len 5');
  await client.send(
    `SADD s ${Array.from({ length: 40 }, (_, at) => at).join(' ')}`,
    `SET a ${'x'.repeat(130)}`,
  );
  await client.send(
    'AUTH alice secret',
    'HELLO 2 AUTH alice secret SETNAME x',
    'CONFIG SET requirepass secret',
  );
  assert.deepEqual(slowCommands(), [
    'CONFIG SET requirepass (redacted)',
    'HELLO 2 AUTH (redacted) (redacted) SETNAME x',
    'AUTH (redacted) (redacted)',
    `SET a ${'x'.repeat(128)}... (2 more bytes)`,
    `SADD s ${Array.from({ length: 29 }, (_, at) => at).join(' ')} ... (11 more arguments)`,
  ]);
  await client.send('SLOWLOG RESET', 'MULTI', 'SET a 1', 'AUTH alice secret', 'EXEC');
  await client.send('MULTI', 'GET a', 'EXEC');
  assert.deepEqual(slowCommands(), [
    'GET a',
    'MULTI',
    'EXEC SET a 1 AUTH (redacted) (redacted)',
    'MULTI',
    'SLOWLOG RESET',
  ]);
  assert.match(
    await client.send('SLOWLOG GET 1'),
    /^\*1\|\*6\|:\d+\|:\d+\|:\d+\|\*2\|\$3\|GET\|\$1\|a\|\$15\|127.0.0.1:50001\|\$0/,
  );
  await client.send('CONFIG SET slowlog-log-slower-than -1', 'SLOWLOG RESET', 'GET a');
  assert.equal(await client.send('SLOWLOG LEN'), ':0');
});

test('LATENCY reports the worst spike of each second above the threshold, and a histogram of all calls', async () => {
  const harness = new SessionHarness(table(0, 'default', 1));
  const client = harness.connect();
  assert.match(await client.send('LATENCY DOCTOR'), /Latency monitoring is disabled/);
  await client.send('CONFIG SET latency-monitor-threshold 20');
  for (const [event, ms] of [
    ['command', 19],
    ['command', 30],
    ['command', 50],
    ['fast-command', 20],
  ] as const)
    harness.view.spikes.record(event, ms);
  await harness.routing.clock.pass(5000);
  harness.view.spikes.record('command', 40);
  assert.match(await client.send('LATENCY HISTORY command'), /^\*2\|\*2\|:\d+\|:50\|\*2\|:\d+\|:40$/);
  assert.match(await client.send('LATENCY LATEST'), /\$7\|command\|:\d+\|:40\|:50\|/);
  assert.match(
    await client.send('LATENCY GRAPH command'),
    /command - high 50 ms, low 40 ms \(all time high 50 ms\)/,
  );
  assert.match(await client.send('LATENCY GRAPH x'), /^-ERR No samples available for event 'x'/);
  assert.match(
    await client.send('LATENCY DOCTOR'),
    /command: 2 spikes, average 45 ms, maximum 50 ms, .*every 5 s/,
  );
  assert.equal(await client.send('LATENCY RESET x command', 'LATENCY RESET', 'LATENCY LATEST'), ':1|:1|*0');
  await client.send('CONFIG RESETSTAT', 'CLIENT ID', 'CLIENT ID', 'GET a');
  assert.equal(
    await client.send('LATENCY HISTOGRAM client nonsense'),
    '*2|$9|client|id|*4|$5|calls|:2|$14|histogram_usec|*2|:1|:2',
  );
});

test('CONFIG RESETSTAT resets the INFO counters, and queued commands are counted at EXEC', async () => {
  const harness = new SessionHarness(table(0, 'default', 1));
  const client = harness.connect();
  await client.send('GET', 'GET a', 'CONFIG RESETSTAT');
  assert.equal(harness.commandStats.errorCount, 0);
  await client.send('MULTI', 'SET a x', 'INCR a', 'AUTH a');
  const calls = () =>
    Object.fromEntries(
      harness.commandStats
        .commandSection()
        .map(([name, line]) => [name, line.replace(/usec.*call=[^,]*,/, '')]),
    );
  assert.equal(calls().cmdstat_set, undefined);
  await client.send('EXEC');
  const { cmdstat_set, cmdstat_incr, cmdstat_auth, cmdstat_exec } = calls();
  assert.deepEqual(
    [cmdstat_set, cmdstat_incr, cmdstat_auth, cmdstat_exec],
    [0, 1, 1, 0].map((failed) => `calls=1,rejected_calls=0,failed_calls=${failed}`),
  );
  assert.deepEqual(harness.commandStats.errorSection(), [['errorstat_ERR', 'count=2']]);
});

test('MONITOR shows commands as they run, without passwords or administrative commands', async () => {
  const harness = new SessionHarness(table(0, 'default', 1));
  const [monitor, client] = [harness.connect(), harness.connect()];
  assert.equal(await monitor.send('MONITOR'), '+OK');
  const from = monitor.stream.text.length;
  await client.send(
    'SET a "b\\x00\\n\\"c"',
    'MULTI',
    'GET a',
    'EXEC',
    'AUTH al secret',
    'CONFIG GET x',
    'NONSENSE',
  );
  await monitor.send();
  const lines = monitor.stream.text.slice(from).trimEnd().split('\r\n');
  assert.deepEqual(
    lines.map((line) => line.replace(/^\+\d+\.\d{6} \[0 127\.0\.0\.1:50002\] /, '')),
    ['"SET" "a" "b\\x00\\n\\"c"', '"MULTI"', '"GET" "a"', '"exec"', '"AUTH" "(redacted)" "(redacted)"'],
  );
  const called = monitor.stream.text.length;
  await client.send(`EVAL "redis.call('set', KEYS[1], 'x')" 1 a`);
  await monitor.send();
  assert.match(monitor.stream.text.slice(called), /"EVAL" .*\r\n\+\d+\.\d{6} \[0 lua\] "set" "a" "x"\r\n$/);
  await monitor.send('RESET');
  await client.send('GET a');
  assert.ok(monitor.stream.text.endsWith('+RESET\r\n'));
  const [owner] = [harness.connect()];
  await owner.send('MONITOR');
  owner.connection.kill();
  assert.equal(harness.view.clients.monitors.isOn, false);
});

test('CONFIG SET timeout disconnects idle clients, except for subscribers and monitors', async () => {
  const harness = new SessionHarness(table(0, 'default', 1));
  const [admin, idle, subscriber, monitor] = [
    harness.connect(),
    harness.connect(),
    harness.connect(),
    harness.connect(),
  ];
  await idle.send('PING');
  await subscriber.send('SUBSCRIBE news');
  await monitor.send('MONITOR');
  assert.equal(await admin.send('CONFIG SET timeout 10'), '+OK');
  await harness.routing.clock.pass(8000);
  await admin.send('PING');
  await harness.routing.clock.pass(4000);
  assert.deepEqual(
    [admin, idle, subscriber, monitor].map(({ stream }) => stream.destroyed),
    [false, true, false, false],
  );
  await admin.send('CONFIG SET timeout 0');
  await harness.routing.clock.pass(60_000);
  assert.equal(await admin.send('PING'), '+PONG');
});

test('CONFIG SET accepts sizes with units, and limits pool-bytes to its value at startup', async () => {
  const client = new SessionHarness(table(0, 'default', 1)).connect();
  assert.equal(await client.send('CONFIG SET pool-bytes 64mb snapshot-bytes-per-second 2M'), '+OK');
  assert.equal(await client.send('CONFIG GET pool-bytes'), '*2|$10|pool-bytes|$8|67108864');
  assert.match(await client.send('CONFIG SET pool-bytes 2gb'), /must be between 1048576 and 1073741824/);
  assert.match(await client.send('CONFIG SET pool-bytes 5 apples'), /^-ERR syntax error/);
  assert.match(await client.send('CONFIG SET pool-bytes lots'), /argument must be a memory value/);
  assert.match(
    await client.send('CONFIG SET log-level loud'),
    /one of the following: debug, info, warn, error/,
  );
});
