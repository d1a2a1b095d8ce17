/** Tests the diagnostics for hash slots and keys: CLUSTER SLOT-STATS, HOTKEYS and DEBUG. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HeavyHitters } from '../../src/node/stats/hot-keys.js';
import { SessionHarness, table } from './session-harness.js';

const SLOT_OF_KEY = 12_539;

test('SLOT-STATS always counts keys, and counts network bytes when enabled', async () => {
  const harness = new SessionHarness(table(0, 'default', 4));
  const client = harness.connect('cluster');
  const stats = async (): Promise<string> =>
    (await client.send(`CLUSTER SLOT-STATS SLOTSRANGE ${SLOT_OF_KEY} ${SLOT_OF_KEY}`)).replace(
      /cpu-usec\|:\d+/,
      'cpu-usec|:?',
    );
  await client.send('SET key value');
  assert.equal(await stats(), `*1|*2|:${SLOT_OF_KEY}|*2|$9|key-count|:1`);
  await client.send('CONFIG SET cluster-slot-stats-enabled yes', 'SET key value', 'INFO', 'GET key');
  const head = `*1|*2|:${SLOT_OF_KEY}|*8|$9|key-count|:1|$8|cpu-usec|:?`;
  assert.equal(await stats(), `${head}|$16|network-bytes-in|:${33 + 22}|$17|network-bytes-out|:${5 + 11}`);
  await client.send('CONFIG RESETSTAT');
  assert.equal(await stats(), `${head}|$16|network-bytes-in|:0|$17|network-bytes-out|:0`);
});

test('SLOT-STATS sorts hash slots by a metric, and rejects invalid arguments', async () => {
  const client = new SessionHarness(table(0, 'default', 4)).connect('cluster');
  await client.send('SET {a}1 x', 'SET {a}2 x', 'SET {b}1 x');
  const slotsIn = async (order: string): Promise<readonly number[]> =>
    [...(await client.send(`CLUSTER SLOT-STATS ORDERBY ${order}`)).matchAll(/\*2\|:(\d+)\|/g)].map(
      ([, slot]) => Number(slot),
    );
  assert.deepEqual(await slotsIn('key-count LIMIT 3'), [15_495, 3_300, 0]);
  assert.deepEqual(await slotsIn('KEY-COUNT ASC LIMIT 2'), [0, 1]);
  assert.equal(await client.send('CLUSTER GETKEYSINSLOT 15495 9'), '*2|$4|{a}1|$4|{a}2');
  assert.equal(
    await client.send('CLUSTER GETKEYSINSLOT 3300 9', 'CLUSTER GETKEYSINSLOT 15495 0'),
    '*1|$4|{b}1|*0',
  );
  for (const [args, reason] of [
    ['SLOTSRANGE 5 4', /^-ERR Start slot number 5 is greater than end slot number 4/],
    ['SLOTSRANGE 0 16384', /^-ERR Invalid or out of range slot/],
    ['ORDERBY constructor', /^-ERR Unrecognized sort metric for ORDERBY/],
    ['ORDERBY cpu-usec', /^-ERR Unrecognized sort metric for ORDERBY/],
    ['ORDERBY key-count LIMIT 0', /^-ERR Limit has to lie in between 1 and 16384/],
    ['ORDERBY key-count ASC DESC', /^-ERR Multiple filters of the same type are disallowed/],
    ['SLOTS 5', /^-ERR unknown subcommand or wrong number of arguments/],
  ] as const)
    assert.match(await client.send(`CLUSTER SLOT-STATS ${args}`), reason);
});

test('HOTKEYS reports the hottest keys between START and STOP, including those of scripts and transactions', async () => {
  const client = new SessionHarness(table(0, 'default', 4)).connect();
  assert.equal(await client.send('HOTKEYS GET', 'HOTKEYS STOP', 'HOTKEYS RESET'), '$-1|$-1|+OK');
  await client.send('SET before 1');
  assert.equal(await client.send('HOTKEYS START METRICS 2 NET GPU COUNT 2'), '+OK');
  await client.send('SET warm 12345', 'MULTI', 'SET hot 1234567890', 'GET hot', 'EXEC', 'DBSIZE', 'GET cold');
  await client.send(`EVAL "return redis.call('get',KEYS[1])" 1 hot`);
  assert.match(await client.send('HOTKEYS RESET'), /^-ERR hotkey tracking session in progress/);
  assert.match(await client.send('HOTKEYS START METRICS 1 CPU'), /^-ERR hotkey tracking session already/);
  await client.send('HOTKEYS STOP', 'SET late 12345678901234567890');
  const reply = await client.send('HOTKEYS GET');
  assert.match(reply, /\$12\|by-net-bytes\|\*4\|\$3\|hot\|:\d+\|\$4\|warm\|:39$/);
  assert.doesNotMatch(reply, /by-cpu-time-us|all-commands-selected-slots/);
  assert.match(reply, /^\*1\|\*18\|\$15\|tracking-active\|:0\|.*selected-slots\|\*1\|\*2\|:0\|:16383\|/);
});

test('HOTKEYS supports SLOTS, SAMPLE and DURATION', async () => {
  const harness = new SessionHarness(table(0, 'default', 4));
  const client = harness.connect('cluster');
  const start = `HOTKEYS START METRICS 2 CPU NET DURATION 5 SAMPLE 2 SLOTS 2 ${SLOT_OF_KEY} 7`;
  assert.equal(await client.send(start), '+OK');
  for (let count = 0; count < 50; count++) await client.send('GET key', 'GET other');
  await harness.routing.clock.pass(6000);
  const reply = await client.send('HOTKEYS GET');
  assert.match(reply, /tracking-active\|:0\|/);
  assert.match(reply, /selected-slots\|\*2\|\*1\|:7\|\*1\|:12539\|/);
  assert.match(reply, /collection-duration-ms\|:5000\|/);
  const bytes = Number(/by-net-bytes\|\*2\|\$3\|key\|:(\d+)$/.exec(reply)?.[1]);
  const all = Number(/net-bytes-all-commands-selected-slots\|:(\d+)/.exec(reply)?.[1]);
  assert.equal(all, 50 * (22 + 5));
  assert.ok(bytes > all / 2 && bytes < all * 1.5, `${bytes} of ${all}`);
  for (const [args, reason] of [
    ['', /^-ERR METRICS parameter is required/],
    ['METRICS 3 CPU', /^-ERR METRICS count must be > 0 and <= 2/],
    ['METRICS 2 CPU CPU', /^-ERR METRICS CPU defined more than once!/],
    ['METRICS 1 GPU', /^-ERR METRICS no valid metrics passed/],
    ['METRICS 1 CPU COUNT 65', /^-ERR COUNT must be between 1 and 64/],
    ['METRICS 1 CPU SLOTS 2 1', /^-ERR not enough slot numbers provided/],
    ['METRICS 1 CPU SLOTS 2 1 1', /^-ERR duplicate slot number/],
    ['METRICS 1 CPU NET', /^-ERR syntax error/],
  ] as const)
    assert.match(await client.send(`HOTKEYS START ${args}`.trim()), reason);
  assert.match(
    await harness.connect().send('HOTKEYS START METRICS 1 CPU SLOTS 1 1'),
    /^-ERR SLOTS parameter cannot be used in non-cluster mode/,
  );
});

test('a hot key is found among many more keys than are tracked, and its weight is not underestimated', () => {
  const hitters = new HeavyHitters();
  for (let count = 0; count < 60_000; count++) {
    hitters.add(`cold ${count}`, 1);
    if (count > 30_000 && count % 10 === 0) hitters.add('hot', 5);
  }
  const [[name, weight] = assert.fail()] = hitters.top(1);
  assert.equal(name, 'hot');
  assert.ok(weight >= 14_995 && weight < 14_995 + 75_000 / 8192, String(weight));
});

test('DEBUG returns the same digests as Redis, and supports OBJECT and POPULATE', async () => {
  const client = new SessionHarness(table(0, 'default', 1)).connect();
  await client.send('RPUSH l a b c 1', 'SADD s a b c 1', 'HSET h a b c 1', 'ZADD z 1.5 b 2 c -inf 1');
  await client.send('SET str 12345', 'SETEX e 100 12345', 'XADD x 1-1 a b');
  // These are the digests that Redis 7.0 returns after the same commands.
  const values = [
    'e093abdde6c4844ba87b7ed2172d25e2334a432b',
    '6c563d3f017ec5083ac0b9f29fc635f90a47f2d9',
    '45081799ca3a050dbce0a56013d89c18b72658e0',
    'e08623d9d2799677f5120123a2e6026b43c968bf',
    'e1cf90774e995ae03de66e8109dc5cb9d9c2dc83',
    '074a6e8892a0b0b4fcf085794cb69322c36c9d00',
    'db20534e81d36b705394fcfc8a61996efb6e5a7c',
    '0000000000000000000000000000000000000000',
  ];
  assert.deepEqual(
    (await client.send('DEBUG DIGEST-VALUE l s h z str e x nothing'))
      .split('|')
      .filter((_, at) => at % 2 === 0),
    ['*8', ...values],
  );
  assert.equal(await client.send('DEBUG DIGEST'), '+cb94d018b4ed58f34ea2386433f7eb0cf83e4c59');
  // Redis 8.8 returns this digest for a hash with an expiring field.
  await client.send('HEXPIRE h 100 FIELDS 1 a');
  assert.match(await client.send('DEBUG DIGEST-VALUE h'), /e08869f2e75cd2ed743ad17583d40f6892b07a2b$/);
  assert.match(
    await client.send('DEBUG OBJECT str'),
    /^\+Value at:0x0 refcount:1 encoding:int serializedlength:/,
  );
  assert.equal(await client.send('DEBUG OBJECT nothing'), '-ERR no such key');
  assert.equal(await client.send('DEBUG POPULATE 250 k 9', 'DBSIZE', 'GET k:249'), '+OK|:257|$9|value:249');
  assert.equal(
    await client.send('DEBUG ERROR "LOADING soon"', 'DEBUG STRINGMATCH-LEN h*o hello', 'DEBUG PROTOCOL map'),
    '-LOADING soon|:1|*6|:0|:0|:1|:1|:2|:0',
  );
  assert.match(
    await client.send('DEBUG JMAP'),
    /^-ERR unknown subcommand or wrong number of arguments for 'JMAP'/,
  );
});
