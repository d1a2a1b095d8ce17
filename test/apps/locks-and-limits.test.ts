/**
 * Tests two script-based libraries through all nodes: redlock for locks and rate-limiter-flexible for rate
 * limits.
 */
import assert from 'node:assert/strict';
import { createRequire } from 'node:module';
import { after, before, test } from 'node:test';
import { Redis } from 'ioredis-5';
import { SEVERAL_SLOTS, TalusCluster } from '../../testkit/talus-cluster.js';

interface Lock {
  extend(ms: number): Promise<Lock>;
  release(): Promise<unknown>;
}

/** The parts of both libraries that the tests use. Their own type declarations do not resolve here. */
interface Libraries {
  readonly Redlock: new (
    clients: readonly Redis[],
    settings: { readonly retryCount: number; readonly retryDelay?: number },
  ) => { acquire(resources: readonly string[], ms: number): Promise<Lock> };
  readonly RateLimiterRedis: new (options: {
    readonly storeClient: Redis;
    readonly points: number;
    readonly duration: number;
  }) => { consume(key: string, points?: number): Promise<{ readonly remainingPoints: number }> };
}

const require = createRequire(import.meta.url);
const { default: Redlock } = require('redlock') as { readonly default: Libraries['Redlock'] };
const { RateLimiterRedis } = require('rate-limiter-flexible') as Libraries;

let cluster: TalusCluster;
let clients: readonly Redis[] = [];

before(async () => {
  cluster = await TalusCluster.start({ args: SEVERAL_SLOTS });
  clients = cluster.addresses.map(({ host, port }) => new Redis(port, host));
});

after(async () => {
  for (const client of clients) client.disconnect();
  await cluster?.stop();
});

test('a lock has one owner, regardless of the node through which it is requested', async () => {
  const locks = clients.map((client) => new Redlock([client], { retryCount: 0 }));
  const held = await locks[0]!.acquire(['{order}:1', '{order}:2'], 30_000);
  for (const other of locks) await assert.rejects(other.acquire(['{order}:2'], 1_000));
  await (await held.extend(30_000)).release();
  await (await locks[1]!.acquire(['{order}:2'], 1_000)).release();
});

test('a lock serializes the work that it guards', async () => {
  const retryOptions = { retryCount: 1_000, retryDelay: 5 };
  const incrementUnderLock = async (client: Redis): Promise<void> => {
    const locks = new Redlock([client], retryOptions);
    for (let round = 0; round < 5; round++) {
      const lock = await locks.acquire(['lock'], 30_000);
      const before = Number(await client.get('count'));
      await client.set('count', before + 1);
      await lock.release();
    }
  };
  await Promise.all(clients.map(incrementUnderLock));
  assert.equal(await clients[0]!.get('count'), '15');
});

test('a rate limit counts the calls through all nodes, separately for each key', async () => {
  const limits = clients.map(
    (storeClient) => new RateLimiterRedis({ storeClient, points: 5, duration: 600 }),
  );
  const call = async (user: string, at: number): Promise<string> =>
    limits[at % limits.length]!.consume(user).then(
      ({ remainingPoints }) => `${remainingPoints} left`,
      () => 'refused',
    );
  for (const user of ['ann', 'bob', 'cleo', 'dan']) {
    const replies: string[] = [];
    for (let at = 0; at < 7; at++) replies.push(await call(user, at));
    assert.deepEqual(replies, ['4 left', '3 left', '2 left', '1 left', '0 left', 'refused', 'refused']);
  }
});
