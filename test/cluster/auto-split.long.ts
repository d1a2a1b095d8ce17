/**
 * End-to-end test of load-based splitting and merging. PM splits a single-slot table under load until every
 * node leads a part of it, and merges it again when the load stops. Clients see no errors, each SCAN returns
 * all keys, and transactions stay atomic and ordered. A BullMQ queue keeps another slot busy, but that slot
 * is not split because its keys are used together.
 *
 * PM splits for load only while the machine has half a core idle. So the load is light, the threshold is 2%
 * event-loop utilization, and the first minutes need a mostly idle machine. Merging takes half an hour,
 * because PM waits ten minutes after each change.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Queue, Worker } from 'bullmq';
import { Redis } from 'ioredis';
import { connectAdmin } from '../../src/index.js';
import type { AdminSlot } from '../../src/rpc/admin/admin-wire.js';
import { clusterForFile } from '../../testkit/fixtures.js';
import { waitUntil } from '../../testkit/processes.js';
import { Load } from './load.js';
import { ScannedKeys } from './scanned-keys.js';

const BUSY_PERCENT = 2;
const GROWS_MS_MAX = 400_000;
const SHRINKS_MS_MAX = 3_600_000;
const ACCOUNTS = Array.from({ length: 8 }, (_, at) => `account:${at}`);
const SCANNED_KEYS = 3000;
const JOB_PAUSE_MS = 200;
/** Pause between transfers and between polls of the slots, with and without load. */
const BUSY_PAUSE_MS = 2000;
const QUIET_PAUSE_MS = 15_000;

const balances = ACCOUNTS.map(() => 0);
let load: Load;

const cluster = await clusterForFile({ environment: { TALUS_SPLIT_BUSY: `${BUSY_PERCENT}` } });

async function slotsOf(name: string): Promise<readonly AdminSlot[]> {
  const admin = connectAdmin({ pm: [cluster.pmAddress] });
  try {
    return (await admin.getCluster()).tables.find((table) => table.name === name)?.slotList ?? [];
  } finally {
    admin.close();
  }
}

/**
 * Transfers money through one node and reads all accounts through another. Each read must reflect exactly the
 * transfers acknowledged before it.
 */
async function runTransfers(pauseMs: number, isDone: () => boolean): Promise<number> {
  const [writer, reader] = [2, 3].map((node) => new Redis({ port: cluster.respPort(node) })) as [
    Redis,
    Redis,
  ];
  let transfers = 0;
  try {
    for (; !isDone(); transfers++) {
      const from = transfers % ACCOUNTS.length;
      const to = (from + 1 + (transfers % (ACCOUNTS.length - 1))) % ACCOUNTS.length;
      await writer.multi().decrby(ACCOUNTS[from]!, 7).incrby(ACCOUNTS[to]!, 7).exec();
      balances[from]! -= 7;
      balances[to]! += 7;
      const [[, found]] = (await reader.multi().mget(ACCOUNTS).exec()) as [[null, (string | null)[]]];
      assert.deepEqual(found.map(Number), balances);
      await sleep(pauseMs);
    }
  } finally {
    writer.disconnect();
    reader.disconnect();
  }
  return transfers;
}

/** Adds and processes BullMQ jobs in a separate database. */
async function runJobs(port: number, isDone: () => boolean): Promise<number> {
  const connection = { port, db: 1, maxRetriesPerRequest: null };
  const queue = new Queue('letters', { connection });
  let done = 0;
  const worker = new Worker('letters', async () => void done++, { connection });
  try {
    while (!isDone()) {
      await queue.addBulk(Array.from({ length: 5 }, () => ({ name: 'send', data: {} })));
      await sleep(JOB_PAUSE_MS);
    }
  } finally {
    await worker.close();
    await queue.close();
  }
  return done;
}

test('a table is split under load, but a queue whose keys are used together is not', async (t) => {
  let hasEnded = false;
  const isDone = (): boolean => hasEnded;
  const scanned = await ScannedKeys.write(cluster.addresses[0]!, SCANNED_KEYS, BUSY_PAUSE_MS);
  load = new Load(cluster.respPort(1), 'grown', { clients: 2, commands: 20, pauseMs: 150 });
  const isSpread = async (): Promise<boolean> => {
    const leaders = (await slotsOf('default')).map(({ leaderNodeId }) => leaderNodeId);
    return isDone() || new Set(leaders.filter((nodeId) => nodeId !== 0)).size === cluster.nodes;
  };
  const waitForSplits = async (): Promise<readonly AdminSlot[]> => {
    const isGrown = await waitUntil(isSpread, GROWS_MS_MAX, BUSY_PAUSE_MS);
    const [table, queue] = [await slotsOf('default'), await slotsOf('1')];
    hasEnded = true;
    assert.ok(isGrown, `still led by one node or two: ${JSON.stringify(table)}`);
    t.diagnostic(`${table.length} slots`);
    return queue;
  };
  try {
    const others = [runTransfers(BUSY_PAUSE_MS, isDone), runJobs(cluster.respPort(1), isDone)];
    const [queue, ...counts] = await Promise.all([waitForSplits(), ...others]);
    assert.ok(
      scanned.completedScans > 5 && counts.every((count) => count > 20),
      `${scanned.completedScans}, ${counts}`,
    );
    assert.equal(queue.length, 1);
    assert.match(queue[0]!.full ?? '', /would then span both halves/);
  } finally {
    hasEnded = true;
    await load.stop();
    await scanned.stop();
  }
  assert.deepEqual(load.errors, []);
  assert.deepEqual(scanned.missed, []);
});

test('the table is merged back into one slot when the load stops, and keeps all writes', async () => {
  assert.ok((await slotsOf('default')).length > 1, 'the table was not split');
  let hasEnded = false;
  const isDone = (): boolean => hasEnded;
  const scanned = await ScannedKeys.write(cluster.addresses[0]!, SCANNED_KEYS, 8 * QUIET_PAUSE_MS);
  const hasOneSlot = async (): Promise<boolean> => isDone() || (await slotsOf('default')).length === 1;
  const waitForMerges = async (): Promise<void> => {
    const isShrunk = await waitUntil(hasOneSlot, SHRINKS_MS_MAX, QUIET_PAUSE_MS);
    hasEnded = true;
    assert.ok(isShrunk, JSON.stringify(await slotsOf('default')));
  };
  try {
    await Promise.all([waitForMerges(), runTransfers(QUIET_PAUSE_MS, isDone)]);
  } finally {
    hasEnded = true;
    await scanned.stop();
  }
  assert.deepEqual(scanned.missed, []);
  await load.assertAllThere();
});
