/**
 * Node's client libraries in the versions that are in use, each with its defaults, single and cluster, in this process.
 */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import * as ioredis6 from 'ioredis';
import * as ioredis5 from 'ioredis-5';
import * as redis4 from 'redis-4';
import * as redis5 from 'redis-5';
import * as redis6 from 'redis-6';
import type { Mode } from './programs.js';
import { STOP_KEY, Worker } from './worker.js';

/** One library's way to the everyday flow, and to what comes after it. */
interface Client {
  flow(tag: string): Promise<void>;
  set(key: string, value: string): Promise<unknown>;
  get(key: string): Promise<string | null>;
  close(): void;
}

type Connect = (mode: Mode, port: number, told: (error: Error) => void) => Promise<Client>;

export const NODE_CLIENTS: Readonly<Record<string, Connect>> = {
  'ioredis-5': (mode, port, told) => ioredis(ioredis5 as unknown as typeof ioredis6, mode, port, told),
  'ioredis-6': (mode, port, told) => ioredis(ioredis6, mode, port, told),
  'node-redis-4': (mode, port, told) => nodeRedis(redis4 as unknown as typeof redis6, mode, port, told),
  'node-redis-5': (mode, port, told) => nodeRedis(redis5 as unknown as typeof redis6, mode, port, told),
  'node-redis-6': (mode, port, told) => nodeRedis(redis6, mode, port, told),
};

async function ioredis(
  { Redis, Cluster }: typeof ioredis6,
  mode: Mode,
  port: number,
  told: (error: Error) => void,
): Promise<Client> {
  const client =
    mode === 'single' ? new Redis(port, '127.0.0.1') : new Cluster([{ host: '127.0.0.1', port }]);
  client.on('error', told);
  return {
    async flow(tag) {
      assert.equal(await client.set(`${tag}text`, 'hello', 'EX', 100), 'OK');
      assert.equal(await client.incrby(`${tag}count`, 5), 5);
      await client.hset(`${tag}hash`, { a: 1, b: 2 });
      assert.deepEqual({ ...(await client.hgetall(`${tag}hash`)) }, { a: '1', b: '2' });
      await client.rpush(`${tag}list`, 'x', 'y');
      assert.deepEqual(await client.lrange(`${tag}list`, 0, -1), ['x', 'y']);
      await client.zadd(`${tag}scores`, 1, 'one', 0.5, 'half');
      const scored = await client.zrange(`${tag}scores`, '0', '-1', 'WITHSCORES');
      assert.deepEqual(scored.flat().map(String), ['half', '0.5', 'one', '1']);
      assert.deepEqual(await client.mget(`${tag}text`, `${tag}none`), ['hello', null]);
      const piped = await client.pipeline().set(`${tag}p`, 1).get(`${tag}p`).exec();
      assert.deepEqual(piped, [
        [null, 'OK'],
        [null, '1'],
      ]);
    },
    set: (key, value) => client.set(key, value),
    get: (key) => client.get(key),
    close: () => client.disconnect(),
  };
}

async function nodeRedis(
  { createClient, createCluster }: typeof redis6,
  mode: Mode,
  port: number,
  told: (error: Error) => void,
): Promise<Client> {
  const url = `redis://127.0.0.1:${port}`;
  // A cluster has the commands of a client.
  const made = mode === 'single' ? createClient({ url }) : createCluster({ rootNodes: [{ url }] });
  const client = made as ReturnType<typeof createClient>;
  client.on('error', told);
  await client.connect();
  return {
    async flow(tag) {
      assert.equal(await client.set(`${tag}text`, 'hello', { EX: 100 }), 'OK');
      assert.equal(await client.incrBy(`${tag}count`, 5), 5);
      await client.hSet(`${tag}hash`, { a: 1, b: 2 });
      assert.deepEqual({ ...(await client.hGetAll(`${tag}hash`)) }, { a: '1', b: '2' });
      await client.rPush(`${tag}list`, ['x', 'y']);
      assert.deepEqual(await client.lRange(`${tag}list`, 0, -1), ['x', 'y']);
      await client.sAdd(`${tag}set`, 'm');
      assert.deepEqual([...(await client.sMembers(`${tag}set`))], ['m']);
      const half = { value: 'half', score: 0.5 };
      await client.zAdd(`${tag}scores`, half);
      assert.deepEqual({ ...(await client.zRangeWithScores(`${tag}scores`, 0, -1))[0] }, half);
      assert.deepEqual(await client.mGet([`${tag}text`, `${tag}none`]), ['hello', null]);
      await documents(client, `${tag}order`);
    },
    set: (key, value) => client.set(key, value),
    get: (key) => client.get(key),
    // Version 4 has no destroy.
    close: () => void (client.destroy?.() ?? client.disconnect()),
  };
}

/** An order that is filled, priced and read by its parts. */
async function documents(client: ReturnType<typeof redis6.createClient>, key: string): Promise<void> {
  const { json } = client;
  const lamp = { item: 'lamp', price: 20, tags: ['brass'] };
  assert.equal(await json.set(key, '$', { customer: 'Vera', lines: [lamp] }), 'OK');
  assert.deepEqual(await json.arrAppend(key, '$.lines', { item: 'wick', price: 1.5, tags: [] }), [2]);
  assert.deepEqual(await json.numIncrBy(key, '$.lines[0].price', 2), [22]);
  assert.equal(await json.merge(key, '$', { customer: null, paid: false }), 'OK');
  assert.deepEqual(await json.get(key, { path: '$.lines[?(@.price<10)].item' }), ['wick']);
  assert.deepEqual(await json.arrTrim(key, '$.lines', 0, 0), [1]);
  assert.deepEqual(await json.get(key), { lines: [{ ...lamp, price: 22 }], paid: false });
}

export function startNodeClient(name: string, mode: Mode, port: number): Worker {
  const worker = new Worker(`${name}-${mode}`);
  const told = (error: Error): void => void worker.errors.push(`${error.name} ${error.message}`);
  const connect = (): Promise<Client> => NODE_CLIENTS[name]!(mode, port, told);
  void work(worker, connect, told).catch((reason: Error) => {
    worker.problem = reason.stack ?? String(reason);
  });
  return worker;
}

async function work(
  worker: Worker,
  connect: () => Promise<Client>,
  told: (error: Error) => void,
): Promise<void> {
  // Twenty clients start at once, on a machine that may be busy: a first connection may take longer than the library waits.
  const client = await connect().catch(connect).catch(connect);
  await client.flow(`{${worker.name}}`);
  worker.said('flow');
  for (let number = 1, stop: string | null = null; stop === null && !worker.isDismissed; number++) {
    try {
      await client.set(`${worker.name}:${number}`, String(number));
      worker.said(`acked ${number}`);
      stop = await client.get(STOP_KEY);
    } catch (error) {
      told(error as Error);
    }
    await sleep(10);
  }
  worker.said('done');
  client.close();
}
