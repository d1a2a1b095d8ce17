/** Complexity scenarios with many clients or many subscriptions, whose cost no single command reveals. */
import type { Scenario } from './complexity.js';
import type { QuietClient, QuietCluster } from './quiet-cluster.js';

const numbers = (n: number): readonly number[] => Array.from({ length: n }, (_, i) => i);

/**
 * Clients and subscriptions are added in batches, because the simulator fails a process that has thousands of
 * pending events.
 */
const BATCH_SIZE = 1000;

/** Connects n clients that each send one command. Does not wait for the replies. */
async function connectClients(
  cluster: QuietCluster,
  n: number,
  commandOf: (i: number) => readonly string[],
): Promise<QuietClient[]> {
  const clients: QuietClient[] = [];
  for (const i of numbers(n)) {
    if (i > 0 && i % BATCH_SIZE === 0) await cluster.client(0).execute([['ping']]);
    const client = cluster.connect(1 + (i % 2));
    client.send([commandOf(i)]);
    clients.push(client);
  }
  return clients;
}

async function awaitReplies(clients: readonly QuietClient[]): Promise<void> {
  for (const client of clients) await client.receive(1);
}

function closeAll(clients: readonly QuietClient[]): void {
  for (const client of clients) client.close();
}

export const MANY_CLIENTS_SCENARIOS: readonly Scenario[] = [
  {
    name: 'clients connect, are listed, and disconnect',
    async run(cluster, n) {
      const clients = await connectClients(cluster, n, (i) => ['client', 'setname', `c${i}`]);
      await awaitReplies(clients);
      await cluster.client(0).execute([
        ['client', 'list'],
        ['info', 'clients'],
      ]);
      closeAll(clients);
      await cluster.client(0).execute([['ping']]);
    },
  },
  {
    name: 'one client subscribes to many channels, and gets a message on each',
    async run(cluster, n) {
      const subscriber = cluster.connect(2);
      const channels = numbers(n).map((i) => `channel${i}`);
      subscriber.send([['subscribe', ...channels]]);
      await subscriber.receive(n);
      await cluster.client(0).execute(channels.map((channel) => ['publish', channel, 'x']));
      await subscriber.receive(n);
      await cluster.client(0).execute([
        ['pubsub', 'channels'],
        ['pubsub', 'numsub', ...channels],
      ]);
      subscriber.send([['unsubscribe', ...channels]]);
      await subscriber.receive(n);
      subscriber.close();
    },
  },
  {
    name: 'one client subscribes to and unsubscribes from many channels, one at a time',
    async run(cluster, n) {
      const subscriber = cluster.connect(2);
      for (const command of ['subscribe', 'unsubscribe']) {
        const commands = numbers(n).map((i) => [command, `room${i}`]);
        for (let at = 0; at < n; at += BATCH_SIZE)
          await subscriber.execute(commands.slice(at, at + BATCH_SIZE));
      }
      subscriber.close();
    },
  },
  {
    name: 'one client subscribes to many patterns',
    async run(cluster, n) {
      const subscriber = cluster.connect(2);
      subscriber.send([['psubscribe', ...numbers(n).map((i) => `p${i}*`)]]);
      await subscriber.receive(n);
      await cluster.client(0).execute([['publish', 'p1', 'x']]);
      subscriber.close();
    },
  },
  {
    name: 'many clients subscribe to one channel',
    async run(cluster, n) {
      const clients = await connectClients(cluster, n, () => ['subscribe', 'news']);
      await awaitReplies(clients);
      await cluster.client(0).execute([['publish', 'news', 'x']]);
      await awaitReplies(clients);
      closeAll(clients);
    },
  },
  {
    name: 'many clients block on one list',
    async run(cluster, n) {
      const clients = await connectClients(cluster, n, () => ['blpop', 'jobs', '0']);
      await cluster.client(0).execute([['rpush', 'jobs', ...numbers(n).map(String)]]);
      await awaitReplies(clients);
      closeAll(clients);
    },
  },
  {
    name: 'many clients block on one list, which is filled one element at a time',
    async run(cluster, n) {
      const clients = await connectClients(cluster, n, () => ['blpop', 'jobs', '0']);
      await cluster.client(0).execute(numbers(n).map((i) => ['rpush', 'jobs', String(i)]));
      await awaitReplies(clients);
      closeAll(clients);
    },
  },
  {
    name: 'many clients block on separate lists and time out',
    async run(cluster, n) {
      const clients = await connectClients(cluster, n, (i) => ['blpop', `jobs${i}`, '1']);
      await awaitReplies(clients);
      closeAll(clients);
    },
  },
  {
    name: 'many clients watch one key, which changes',
    async run(cluster, n) {
      const clients = await connectClients(cluster, n, () => ['watch', 'seen']);
      await awaitReplies(clients);
      await cluster.client(0).execute([['set', 'seen', 'x']]);
      for (const client of clients) await client.execute([['multi'], ['get', 'seen'], ['exec']]);
      closeAll(clients);
    },
  },
  {
    name: 'many clients track one key, which changes',
    async run(cluster, n) {
      const clients = await connectClients(cluster, n, () => ['hello', '3']);
      await awaitReplies(clients);
      for (const client of clients)
        await client.execute([
          ['client', 'tracking', 'on'],
          ['get', 'seen'],
        ]);
      for (const client of clients) client.replies.length = 0;
      await cluster.client(0).execute([['set', 'seen', 'y']]);
      await awaitReplies(clients);
      closeAll(clients);
    },
  },
  {
    name: 'many keys expire',
    async run(cluster, n) {
      const client = cluster.client(0);
      await client.execute(numbers(n).map((i) => ['set', `dying${i}`, 'x', 'px', String(1000 + i)]));
      await client.execute([['blpop', 'none', '5']]);
      await client.execute([['dbsize']]);
    },
  },
];
