/** A small buffer from the pool of Node.js keeps its whole slab alive, so nothing that a node keeps may be one. */
import assert from 'node:assert/strict';
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { temporaryDirectory } from '../../testkit/directories.js';
import { clusterForTest } from '../../testkit/fixtures.js';
import { signal } from '../../testkit/processes.js';
import { eventually } from '../../testkit/wait.js';

const SLAB_BYTES = 500_000;
const ROUNDS = 20;
const WAIT_MS_MAX = 60_000;
const LONG_TEXT = 'v'.repeat(300);

/** Commands that leave something behind. `#` stands for the number of the round. */
const KEPT: Readonly<Record<string, readonly string[]>> = {
  strings: [
    `SET s# ${LONG_TEXT}`,
    'APPEND a# v',
    'INCR n#',
    'SETBIT b# 9 1',
    'PFADD p# x',
    'SETRANGE r# 99999 x',
  ],
  collections: ['HSET h# f v', 'RPUSH l# v', 'ZADD z# 1 m', 'SADD m# m', `HSET large f# ${LONG_TEXT}`],
  'renamed and expiring keys': ['RENAME s# t#', 'EXPIRE l# 1000', 'HEXPIRE h# 1000 FIELDS 1 f'],
  streams: ['XADD x# * f v', 'XGROUP CREATE x# g 0', 'XREADGROUP GROUP g c STREAMS x# >'],
  modules: ['JSON.SET j# $ {"a":1}', 'BF.ADD f# x', 'TDIGEST.CREATE d#', 'TOPK.RESERVE k# 2'],
  indexes: ['FT.CREATE i# PREFIX 1 doc#: SCHEMA t TEXT', 'HSET doc0:# t word#', 'FT.SEARCH i0 word#'],
  scripts: ['SCRIPT LOAD return(#)', 'EVAL return(-#) 0'],
  subscriptions: ['SUBSCRIBE c#', 'PSUBSCRIBE c#*'],
};

test('stored data, scripts and subscriptions pin no slabs of the buffer pool', async (context) => {
  const file = join(temporaryDirectory(context), 'live-slabs');
  const environment = {
    NODE_OPTIONS: `--import=${import.meta.resolve('./pool-probe.js')}`,
    PROBE_FILE: file,
    PROBE_SLAB_BYTES: `${SLAB_BYTES}`,
  };
  const cluster = await clusterForTest(context, { nodes: 1, args: ['--slots', '2'], environment });
  const liveSlabs = async () => {
    rmSync(file, { force: true });
    signal(cluster.pidOf('node-1'), 'SIGUSR2');
    await eventually('the probe has answered', () => existsSync(file), WAIT_MS_MAX);
    const slabs = Number(readFileSync(file, 'utf8'));
    assert.ok(slabs > 0, 'the probe finds the slab that is in use');
    return slabs;
  };
  const [client, filler] = [await cluster.connect(1, WAIT_MS_MAX), await cluster.connect(1, WAIT_MS_MAX)];
  context.after(() => [client, filler].map((one) => one.close()));
  const pinning = [];
  for (const [name, lines] of Object.entries(KEPT)) {
    const before = await liveSlabs();
    for (let round = 0; round < ROUNDS; round++) {
      for (const line of lines) await client.query(...line.replaceAll('#', `${round}`).split(' '));
      // The node reads this into the pool, so the next round gets another slab.
      await filler.query('HEXISTS', 'missing', 'x'.repeat(SLAB_BYTES));
    }
    const slabs = (await liveSlabs()) - before;
    if (slabs > ROUNDS / 2) pinning.push(`${name}: ${slabs} slabs`);
  }
  assert.deepEqual(pinning, []);
});
