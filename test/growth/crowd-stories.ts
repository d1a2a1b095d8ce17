/** Many clients, or one that does much with channels: what no single call shows. */
import type { Scenario } from './growth.js';
import type { QuietClient, QuietCluster } from './quiet-cluster.js';

const numbers = (n: number): readonly number[] => Array.from({ length: n }, (_, i) => i);

/** Clients and subscriptions come in waves of this size, because the simulator takes a process for sick when thousands of events wait for it. */
const WAVE = 1000;

/** Each has asked its command, which needn't be answered. */
async function crowd(
  cluster: QuietCluster,
  n: number,
  commandOf: (i: number) => readonly string[],
): Promise<QuietClient[]> {
  const clients: QuietClient[] = [];
  for (const i of numbers(n)) {
    if (i > 0 && i % WAVE === 0) await cluster.client(0).ask([['ping']]);
    const client = cluster.connect(1 + (i % 2));
    client.send([commandOf(i)]);
    clients.push(client);
  }
  return clients;
}

async function replied(clients: readonly QuietClient[]): Promise<void> {
  for (const client of clients) await client.hear(1);
}

function leave(clients: readonly QuietClient[]): void {
  for (const client of clients) client.close();
}

export const CROWD_SCENARIOS: readonly Scenario[] = [
  {
    name: 'clients come, are listed, and leave',
    async tell(cluster, n) {
      const clients = await crowd(cluster, n, (i) => ['client', 'setname', `c${i}`]);
      await replied(clients);
      await cluster.client(0).ask([
        ['client', 'list'],
        ['info', 'clients'],
      ]);
      leave(clients);
      await cluster.client(0).ask([['ping']]);
    },
  },
  {
    name: 'one client listens to many channels, and hears of each',
    async tell(cluster, n) {
      const listener = cluster.connect(2);
      const channels = numbers(n).map((i) => `channel${i}`);
      listener.send([['subscribe', ...channels]]);
      await listener.hear(n);
      await cluster.client(0).ask(channels.map((channel) => ['publish', channel, 'x']));
      await listener.hear(n);
      await cluster.client(0).ask([
        ['pubsub', 'channels'],
        ['pubsub', 'numsub', ...channels],
      ]);
      listener.send([['unsubscribe', ...channels]]);
      await listener.hear(n);
      listener.close();
    },
  },
  {
    name: 'one client joins and leaves many channels, one at a time',
    async tell(cluster, n) {
      const listener = cluster.connect(2);
      for (const command of ['subscribe', 'unsubscribe']) {
        const commands = numbers(n).map((i) => [command, `room${i}`]);
        for (let at = 0; at < n; at += WAVE) await listener.ask(commands.slice(at, at + WAVE));
      }
      listener.close();
    },
  },
  {
    name: 'one client listens to many patterns',
    async tell(cluster, n) {
      const listener = cluster.connect(2);
      listener.send([['psubscribe', ...numbers(n).map((i) => `p${i}*`)]]);
      await listener.hear(n);
      await cluster.client(0).ask([['publish', 'p1', 'x']]);
      listener.close();
    },
  },
  {
    name: 'many clients listen to one channel',
    async tell(cluster, n) {
      const clients = await crowd(cluster, n, () => ['subscribe', 'news']);
      await replied(clients);
      await cluster.client(0).ask([['publish', 'news', 'x']]);
      await replied(clients);
      leave(clients);
    },
  },
  {
    name: 'many clients wait for one list',
    async tell(cluster, n) {
      const clients = await crowd(cluster, n, () => ['blpop', 'jobs', '0']);
      await cluster.client(0).ask([['rpush', 'jobs', ...numbers(n).map(String)]]);
      await replied(clients);
      leave(clients);
    },
  },
  {
    name: 'many clients wait for one list, which is filled one by one',
    async tell(cluster, n) {
      const clients = await crowd(cluster, n, () => ['blpop', 'jobs', '0']);
      await cluster.client(0).ask(numbers(n).map((i) => ['rpush', 'jobs', String(i)]));
      await replied(clients);
      leave(clients);
    },
  },
  {
    name: 'many clients wait for lists of their own, and give up',
    async tell(cluster, n) {
      const clients = await crowd(cluster, n, (i) => ['blpop', `jobs${i}`, '1']);
      await replied(clients);
      leave(clients);
    },
  },
  {
    name: 'many clients watch one key, which changes',
    async tell(cluster, n) {
      const clients = await crowd(cluster, n, () => ['watch', 'seen']);
      await replied(clients);
      await cluster.client(0).ask([['set', 'seen', 'x']]);
      for (const client of clients) await client.ask([['multi'], ['get', 'seen'], ['exec']]);
      leave(clients);
    },
  },
  {
    name: 'many clients keep copies of one key, which changes',
    async tell(cluster, n) {
      const clients = await crowd(cluster, n, () => ['hello', '3']);
      await replied(clients);
      for (const client of clients)
        await client.ask([
          ['client', 'tracking', 'on'],
          ['get', 'seen'],
        ]);
      for (const client of clients) client.replies.length = 0;
      await cluster.client(0).ask([['set', 'seen', 'y']]);
      await replied(clients);
      leave(clients);
    },
  },
  {
    name: 'many keys expire',
    async tell(cluster, n) {
      const client = cluster.client(0);
      await client.ask(numbers(n).map((i) => ['set', `dying${i}`, 'x', 'px', String(1000 + i)]));
      await client.ask([['blpop', 'none', '5']]);
      await client.ask([['dbsize']]);
    },
  },
];
