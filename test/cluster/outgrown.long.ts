/**
 * A new table outgrows its one slot: PM splits it under load until all nodes lead a part of it, and merges it when the load is gone. Clients see no
 * error, each SCAN meets all keys, and transactions stay whole and in order. Beside it a queue of BullMQ keeps its slot busy, and isn't cut: its
 * keys are used together.
 *
 * PM splits for load only while the machine has half a core idle. So the load is light, two percent of an event loop count as busy, and the first
 * minutes need a machine that does little else. Merging takes half an hour: PM waits ten minutes after each change.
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
/** Between two transfers, and between two looks at the slots: under load, and when it is gone. */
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

/** Moves money through one node and reads all accounts through another: each read must show exactly the transfers that were answered before. */
async function bank(pauseMs: number, isOver: () => boolean): Promise<number> {
  const [writer, reader] = [2, 3].map((node) => new Redis({ port: cluster.respPort(node) })) as [
    Redis,
    Redis,
  ];
  let transfers = 0;
  try {
    for (; !isOver(); transfers++) {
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

/** Jobs that are added and done one after the other, in a database of their own. */
async function jobs(port: number, isOver: () => boolean): Promise<number> {
  const connection = { port, db: 1, maxRetriesPerRequest: null };
  const queue = new Queue('letters', { connection });
  let done = 0;
  const worker = new Worker('letters', async () => void done++, { connection });
  try {
    while (!isOver()) {
      await queue.addBulk(Array.from({ length: 5 }, () => ({ name: 'send', data: {} })));
      await sleep(JOB_PAUSE_MS);
    }
  } finally {
    await worker.close();
    await queue.close();
  }
  return done;
}

test('a table grows under load, and a queue beside it stays whole', async (t) => {
  let hasEnded = false;
  const isOver = (): boolean => hasEnded;
  const scanned = await ScannedKeys.write(cluster.addresses[0]!, SCANNED_KEYS, BUSY_PAUSE_MS);
  load = new Load(cluster.respPort(1), 'grown', { clients: 2, commands: 20, pauseMs: 150 });
  const isSpread = async (): Promise<boolean> => {
    const leaders = (await slotsOf('default')).map(({ leaderNodeId }) => leaderNodeId);
    return isOver() || new Set(leaders.filter((nodeId) => nodeId !== 0)).size === cluster.nodes;
  };
  const grown = async (): Promise<readonly AdminSlot[]> => {
    const isGrown = await waitUntil(isSpread, GROWS_MS_MAX, BUSY_PAUSE_MS);
    const [table, queue] = [await slotsOf('default'), await slotsOf('1')];
    hasEnded = true;
    assert.ok(isGrown, `still led by one node or two: ${JSON.stringify(table)}`);
    t.diagnostic(`${table.length} slots`);
    return queue;
  };
  try {
    const others = [bank(BUSY_PAUSE_MS, isOver), jobs(cluster.respPort(1), isOver)];
    const [queue, ...counts] = await Promise.all([grown(), ...others]);
    assert.ok(scanned.walks > 5 && counts.every((count) => count > 20), `${scanned.walks}, ${counts}`);
    assert.equal(queue.length, 1);
    assert.match(queue[0]!.full ?? '', /use keys from both halves/);
  } finally {
    hasEnded = true;
    await load.stop();
    await scanned.stop();
  }
  assert.deepEqual(load.errors, []);
  assert.deepEqual(scanned.missed, []);
});

test('when the load is gone it becomes one slot again, with all that was written', async () => {
  assert.ok((await slotsOf('default')).length > 1, 'the table has not grown');
  let hasEnded = false;
  const isOver = (): boolean => hasEnded;
  const scanned = await ScannedKeys.write(cluster.addresses[0]!, SCANNED_KEYS, 8 * QUIET_PAUSE_MS);
  const isOne = async (): Promise<boolean> => isOver() || (await slotsOf('default')).length === 1;
  const shrunk = async (): Promise<void> => {
    const isShrunk = await waitUntil(isOne, SHRINKS_MS_MAX, QUIET_PAUSE_MS);
    hasEnded = true;
    assert.ok(isShrunk, JSON.stringify(await slotsOf('default')));
  };
  try {
    await Promise.all([shrunk(), bank(QUIET_PAUSE_MS, isOver)]);
  } finally {
    hasEnded = true;
    await scanned.stop();
  }
  assert.deepEqual(scanned.missed, []);
  await load.assertAllThere();
});
