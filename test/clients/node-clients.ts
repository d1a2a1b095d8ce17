/**
 * Runs the common versions of the Node.js client libraries in this process, with default options, in
 * standalone and cluster mode.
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

/** A common interface over the client libraries. */
interface Client {
  runBasicCommands(tag: string): Promise<void>;
  set(key: string, value: string): Promise<unknown>;
  get(key: string): Promise<string | null>;
  close(): void;
}

type Connect = (mode: Mode, port: number, onError: (error: Error) => void) => Promise<Client>;

export const NODE_CLIENTS: Readonly<Record<string, Connect>> = {
  'ioredis-5': (mode, port, onError) => ioredis(ioredis5 as unknown as typeof ioredis6, mode, port, onError),
  'ioredis-6': (mode, port, onError) => ioredis(ioredis6, mode, port, onError),
  'node-redis-4': (mode, port, onError) => nodeRedis(redis4 as unknown as typeof redis6, mode, port, onError),
  'node-redis-5': (mode, port, onError) => nodeRedis(redis5 as unknown as typeof redis6, mode, port, onError),
  'node-redis-6': (mode, port, onError) => nodeRedis(redis6, mode, port, onError),
};

async function ioredis(
  { Redis, Cluster }: typeof ioredis6,
  mode: Mode,
  port: number,
  onError: (error: Error) => void,
): Promise<Client> {
  const client =
    mode === 'single' ? new Redis(port, '127.0.0.1') : new Cluster([{ host: '127.0.0.1', port }]);
  client.on('error', onError);
  return {
    async runBasicCommands(tag) {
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
  onError: (error: Error) => void,
): Promise<Client> {
  const url = `redis://127.0.0.1:${port}`;
  // A cluster client has the same commands as a standalone client.
  const created = mode === 'single' ? createClient({ url }) : createCluster({ rootNodes: [{ url }] });
  const client = created as ReturnType<typeof createClient>;
  client.on('error', onError);
  await client.connect();
  return {
    async runBasicCommands(tag) {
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
      await checkJsonCommands(client, `${tag}order`);
    },
    set: (key, value) => client.set(key, value),
    get: (key) => client.get(key),
    // Version 4 has no `destroy`.
    close: () => void (client.destroy?.() ?? client.disconnect()),
  };
}

/** Creates, updates and reads a JSON document. */
async function checkJsonCommands(client: ReturnType<typeof redis6.createClient>, key: string): Promise<void> {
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
  const onError = (error: Error): void => void worker.errors.push(`${error.name} ${error.message}`);
  const connect = (): Promise<Client> => NODE_CLIENTS[name]!(mode, port, onError);
  void work(worker, connect, onError).catch((reason: Error) => {
    worker.problem = reason.stack ?? String(reason);
  });
  return worker;
}

async function work(
  worker: Worker,
  connect: () => Promise<Client>,
  onError: (error: Error) => void,
): Promise<void> {
  // Twenty clients start at once on a possibly busy machine, so the first connection may exceed the library's
  // timeout.
  const client = await connect().catch(connect).catch(connect);
  await client.runBasicCommands(`{${worker.name}}`);
  worker.handleLine('flow');
  for (let number = 1, stop: string | null = null; stop === null && !worker.isDismissed; number++) {
    try {
      await client.set(`${worker.name}:${number}`, String(number));
      worker.handleLine(`acked ${number}`);
      stop = await client.get(STOP_KEY);
    } catch (error) {
      onError(error as Error);
    }
    await sleep(10);
  }
  worker.handleLine('done');
  client.close();
}
