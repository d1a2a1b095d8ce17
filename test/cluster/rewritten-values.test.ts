/** A transaction or script that overwrites a value many times must not keep the earlier versions in memory. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { Redis } from 'ioredis';
import { clusterForTest } from '../../testkit/fixtures.js';

const MIB = 1 << 20;
/** Each case writes about 1 GiB. */
const GROWTH_BYTES_MAX = 400 * MIB;
const BITS = 16_000;
const COPIES = 1000;

const setBits = Array.from({ length: BITS }, (_, bit) => ['setbit', 'bits', bit, 1]);
const loop = (count: number, body: string) => ['eval', `for i = 0, ${count - 1} do ${body} end`, 0];
const bitScript = loop(BITS, "redis.call('setbit', 'bits', i, 1)");
const otherDatabase = [
  ['select', 1],
  ['set', 'other', 1],
  ['select', 0],
];

const CASES: Record<string, (string | number)[][]> = {
  'a short value': setBits,
  'a short value between reads': setBits.flatMap((command) => [command, ['getrange', 'bits', 0, 0]]),
  'a short value in a script': [bitScript],
  'a short value in a cross-slot transaction': [...setBits, ...otherDatabase],
  'the pages of a value': [
    loop(COPIES, `redis.call('setrange', 'long', 0, ARGV[1])`).concat('x'.repeat(MIB)),
  ],
  'a paged value': [loop(COPIES, "redis.call('bitop', 'not', 'copy', 'long')")],
  'flushed values': [
    loop(BITS, "redis.call('flushdb') redis.call('set', 'k', ARGV[1])").concat('x'.repeat(60_000)),
  ],
};

test('memory does not grow with the number of overwrites', async (context) => {
  const cluster = await clusterForTest(context, {
    nodes: 1,
    environment: { TALUS_REQUEST_TIMEOUT_MS: '120000' },
  });
  const client = new Redis(cluster.port);
  context.after(() => client.disconnect());
  const peakBytes = () =>
    1024 * Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${cluster.pidOf('node-1')}/status`, 'utf8'))![1]);
  await client.multi().setbit('bits', 480_000, 1).set('long', Buffer.alloc(MIB, 1)).exec();
  const before = peakBytes();
  for (const [name, commands] of Object.entries(CASES)) {
    for (const [error] of (await client.multi(commands).exec())!) assert.ifError(error);
    const growth = peakBytes() - before;
    context.diagnostic(`${name}: ${Math.round(growth / MIB)} MiB`);
    assert.ok(growth < GROWTH_BYTES_MAX, `${name}: the node grew by ${growth} bytes`);
    await client.set('bits', Buffer.alloc(60_000));
  }
});
