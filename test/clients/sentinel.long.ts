/** Runs Sentinel clients against real processes while their own node is killed, and during a rolling restart. */
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { Redis } from 'ioredis';
import { runSync } from '../../testkit/child.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { clusterForTest } from '../../testkit/fixtures.js';
import { settledLeaders } from '../../testkit/leaders.js';
import type { TalusCluster } from '../../testkit/talus-cluster.js';
import { eventually, retry, within } from '../../testkit/wait.js';
import {
  SECURE_LIBRARIES,
  SENTINEL_LIBRARIES,
  type SentinelLibrary,
  type SentinelSettings,
  type SentinelWorker,
} from './sentinel-clients.js';
import { STOP_KEY } from './worker.js';

/** The clients of one test. */
class Clients {
  private readonly workers = new Map<SentinelLibrary, SentinelWorker>();

  constructor(
    private readonly context: TestContext,
    private readonly libraries: readonly SentinelLibrary[],
    settings: SentinelSettings,
  ) {
    const installed = libraries.filter((library) => library.missing() === undefined);
    for (const library of installed) this.workers.set(library, library.start(settings));
  }

  dismiss(): void {
    for (const worker of this.workers.values()) worker.dismiss();
  }

  /** Excludes the time that the libraries took to start from the reported pauses. */
  resetPauses(): void {
    for (const worker of this.workers.values()) worker.longestGapMs = 0;
  }

  async waitForWrites(): Promise<void> {
    const before = new Map([...this.workers.values()].map((worker) => [worker, worker.acked.length]));
    await this.waitForAll('writes', (worker) => worker.acked.length > before.get(worker)! + 20);
  }

  /** Stops the clients, and checks that each acknowledged write is stored. `direct` has their table selected. */
  async check(direct: Redis, mayRepeatWrites: (name: string) => boolean): Promise<void> {
    await direct.set(STOP_KEY, '1');
    await this.waitForAll('stops', ({ isDone }) => isDone);
    for (const library of this.libraries) {
      await this.context.test(library.name, async (subtest) => {
        const worker = this.workers.get(library);
        if (worker === undefined) return subtest.skip(library.missing());
        const { name, acked, errors, longestGapMs } = worker;
        assert.ok(worker.isDone, worker.problem);
        const stored = (await direct.lrange(name, 0, -1)).map(Number);
        const distinct = new Set(stored);
        const repeated = stored.length - distinct.size;
        const pause = `longest pause ${Math.round(longestGapMs)} ms`;
        subtest.diagnostic(
          `${name}: ${acked.length} writes, ${repeated} repeated, ${errors.length} errors, ${pause}`,
        );
        for (const error of new Set(errors)) subtest.diagnostic(`  ${error}`);
        assert.deepEqual(
          acked.filter((number) => !distinct.has(number)),
          [],
          'acknowledged writes are lost',
        );
        if (mayRepeatWrites(name)) return;
        assert.deepEqual(stored, acked, 'a write was repeated, or was executed without being acknowledged');
      });
    }
  }

  /** Workers that have crashed are skipped here, and reported by `check`. */
  private waitForAll(action: string, holds: (worker: SentinelWorker) => boolean): Promise<void> {
    return within(`every client ${action}`, () => {
      const behind = [...this.workers.values()].filter((worker) => worker.problem === '' && !holds(worker));
      if (behind.length === 0) return true;
      throw new Error(behind.map(({ name, errors }) => `${name} ${errors.slice(-2).join(', ')}`).join('; '));
    });
  }
}

/** Runs `use` with a connection to one node. */
async function withNode<T>(port: number, use: (client: Redis) => Promise<T>, options = {}): Promise<T> {
  const client = new Redis({ host: '127.0.0.1', port, ...options });
  // A failed connection also fails the commands.
  client.on('error', () => {});
  return use(client).finally(() => client.disconnect());
}

/** Returns the number of the master's node, and the ports of all nodes, starting with the master's. */
async function findMaster(
  cluster: TalusCluster,
  table: string,
  options = {},
): Promise<{ master: number; survivorPort: number; ports: number[] }> {
  const ask = (client: Redis) => client.call('SENTINEL', 'GET-MASTER-ADDR-BY-NAME', table);
  const port = Number(((await withNode(cluster.port, ask, options)) as string[])[1]);
  const others = cluster.addresses.map((address) => address.port).filter((other) => other !== port);
  return { master: port - cluster.port + 1, survivorPort: others[0]!, ports: [port, ...others] };
}

async function startCluster(context: TestContext, slots: number): Promise<TalusCluster> {
  const cluster = await clusterForTest(context, { args: ['--slots', `${slots}`] });
  await settledLeaders(cluster.addresses[0]!, slots);
  return cluster;
}

/** Kills a node, and waits until the clients write again, both before and after `+switch-master`. */
async function killAndWait(
  cluster: TalusCluster,
  node: number,
  survivorPort: number,
  clients: Clients,
): Promise<void> {
  await withNode(survivorPort, async (subscriber) => {
    const messages: string[] = [];
    subscriber.on('message', (_channel, message) => messages.push(message));
    await subscriber.subscribe('+switch-master');
    await cluster.kill(`node-${node}`);
    await clients.waitForWrites();
    const prefix = `default 127.0.0.1 ${cluster.respPort(node)} `;
    await eventually('+switch-master', () => messages.some((message) => message.startsWith(prefix)));
    await clients.waitForWrites();
  });
}

for (const slots of [1, 8]) {
  test(`clients continue after their node is killed while PM is down (slots: ${slots})`, async (context) => {
    const cluster = await startCluster(context, slots);
    await cluster.kill('pm-1');
    const { master, survivorPort, ports } = await findMaster(cluster, 'default');
    const clients = new Clients(context, SENTINEL_LIBRARIES, { ports, table: 'default' });
    try {
      await clients.waitForWrites();
      clients.resetPauses();
      const onSurvivor = await withNode(survivorPort, (client) => client.info('commandstats'));
      assert.doesNotMatch(onSurvivor, /cmdstat_rpush/, 'the clients write through the master');
      await killAndWait(cluster, master, survivorPort, clients);
      // A library may resend a write whose reply was lost with the node.
      await withNode(survivorPort, (client) => clients.check(client, () => true));
    } finally {
      clients.dismiss();
    }
  });

  test(`a rolling restart loses no write (slots: ${slots})`, async (context) => {
    const cluster = await startCluster(context, slots);
    const { ports } = await findMaster(cluster, 'default');
    const clients = new Clients(context, SENTINEL_LIBRARIES, { ports, table: 'default' });
    try {
      await clients.waitForWrites();
      clients.resetPauses();
      for (const node of ports.map((port) => port - cluster.port + 1)) {
        await cluster.kill(`node-${node}`, 'SIGTERM');
        cluster.startAgain(`node-${node}`);
        await eventually(`node-${node} is ready`, () => cluster.isReady(node));
        await clients.waitForWrites();
      }
      // node-redis resends its commands in flight if it finds that balancing has changed the master.
      const mayRepeatWrites = (name: string): boolean => slots > 1 && name.startsWith('node-redis');
      await withNode(cluster.port, (client) => clients.check(client, mayRepeatWrites));
    } finally {
      clients.dismiss();
    }
  });
}

test('clients fail over with TLS, a Sentinel user and a named table that has a password', async (context) => {
  const directory = temporaryDirectory(context);
  const [keyFile, caFile, passwordFile] = ['key.pem', 'cert.pem', 'password'].map((name) =>
    join(directory, name),
  ) as [string, string, string];
  const request = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 -subj /CN=talus';
  const names = ['-addext', 'subjectAltName=IP:127.0.0.1'];
  runSync('openssl', [...request.split(' '), ...names, '-keyout', keyFile, '-out', caFile]);
  writeFileSync(passwordFile, 'table-secret');
  const environment = { TALUS_RESP_TLS_CERT_FILE: caFile, TALUS_RESP_TLS_KEY_FILE: keyFile };
  const cluster = await clusterForTest(context, { environment });
  await cluster.talusOutput('table', 'create', 'orders', '--password-file', passwordFile);
  const tls = { ca: readFileSync(caFile) };
  const rules = 'on >sentinel-secret +sentinel +subscribe +psubscribe +ping +client|setinfo allchannels';
  await withNode(cluster.port, (client) => client.call('ACL', 'SETUSER', 'sentinel', ...rules.split(' ')), {
    tls,
  });
  writeFileSync(passwordFile, 'default-secret');
  await cluster.talusOutput('table', 'password', 'default', '--password-file', passwordFile);
  const login = { username: 'orders', password: 'table-secret' };
  const sentinelLogin = { username: 'sentinel', password: 'sentinel-secret' };
  const direct = { tls, ...login };
  const { ports } = await retry(() => findMaster(cluster, 'orders', direct));
  const clients = new Clients(context, SECURE_LIBRARIES, {
    ports,
    table: 'orders',
    login,
    sentinelLogin,
    caFile,
  });
  try {
    await clients.waitForWrites();
    clients.resetPauses();
    const { master, survivorPort } = await findMaster(cluster, 'orders', direct);
    await cluster.kill(`node-${master}`);
    await clients.waitForWrites();
    await withNode(survivorPort, (client) => clients.check(client, () => true), direct);
    const inDefault = await withNode(survivorPort, (client) => client.dbsize(), {
      tls,
      password: 'default-secret',
    });
    assert.equal(inDefault, 0);
  } finally {
    clients.dismiss();
  }
});
