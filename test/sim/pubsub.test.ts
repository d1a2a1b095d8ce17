/**
 * Pub/Sub in simulated clusters. A connected subscriber receives every message in order, despite broken
 * connections and crashes of other nodes.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Reply } from '../../src/resp/reply.js';
import type { ClientConnection } from './client-connection.js';
import { generateScenario } from './scenario.js';
import type { SimCluster } from './sim-cluster.js';
import { runSimulation } from './simulate.js';
import { encodeCommand } from './workload.js';

const SEEDS = 10;
const WAIT_MS = 20_000;

class Client {
  readonly replies: Reply[] = [];
  /** Payloads of messages. */
  readonly received: number[] = [];
  onMessage = (): void => {};
  private readonly connection: ClientConnection;

  constructor(sim: SimCluster, machine: number) {
    const connection = sim.connect(machine, { reply: (reply) => this.take(reply), closed: () => {} });
    assert.ok(connection !== undefined, `machine ${machine} does not accept connections`);
    this.connection = connection;
  }

  send(...argv: readonly string[]): void {
    this.connection.send(encodeCommand(argv));
  }

  private take(reply: Reply): void {
    const [kindName, , payload] = reply.kind === 'array' ? reply.items.map(textOf) : [];
    if (kindName !== 'message') this.replies.push(reply);
    else if (payload !== 'ready?') {
      this.received.push(Number(payload));
      this.onMessage();
    }
  }
}

function textOf(reply: Reply): string {
  return reply.kind === 'bulk' ? reply.bytes.toString() : '';
}

async function subscribeOn(sim: SimCluster, machine: number): Promise<Client> {
  const client = new Client(sim, machine);
  client.send('SUBSCRIBE', 'c');
  await sim.wait('a subscription', WAIT_MS, () => client.replies.length === 1);
  return client;
}

/** Returns the number of receivers of each message. */
async function publish(
  sim: SimCluster,
  publisher: Client,
  from: number,
  count: number,
): Promise<readonly number[]> {
  const before = publisher.replies.length;
  for (let number = from; number < from + count; number++) publisher.send('PUBLISH', 'c', `${number}`);
  await sim.wait('replies to PUBLISH', WAIT_MS, () => publisher.replies.length === before + count);
  return publisher.replies
    .slice(before)
    .map((reply) => (reply.kind === 'integer' ? Number(reply.value) : Number.NaN));
}

const isRising = (numbers: readonly number[]): boolean =>
  numbers.every((number, at) => at === 0 || number > numbers[at - 1]!);

test('messages are delivered in order across nodes, before and after faults', async () => {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const settings = generateScenario(seed, 'short');
    if (settings.machines > 1) await runSimulation({ seed, scenario: settings }, scenario);
  }
});

async function scenario(sim: SimCluster): Promise<number> {
  await sim.start();
  const all = sim.machines.map(({ number }) => number);
  const subscribers = await Promise.all(all.map((machine) => subscribeOn(sim, machine)));
  const publisher = new Client(sim, 1);
  // Nodes that are not connected yet do not know each other's subscribers.
  await sim.wait('all subscribers to be known', WAIT_MS, () => {
    publisher.send('PUBLISH', 'c', 'ready?');
    return publisher.replies.some((reply) => reply.kind === 'integer' && Number(reply.value) === all.length);
  });
  const replyCount = publisher.replies.length;
  publisher.send('PING');
  await sim.wait('the reply to PING', WAIT_MS, () =>
    publisher.replies.slice(replyCount).some(({ kind }) => kind === 'simple'),
  );
  const receiverCounts = await publish(sim, publisher, 0, 50);
  assert.deepEqual(new Set(receiverCounts), new Set([all.length]));
  const numbers = Array.from({ length: 50 }, (_, at) => at);
  const isComplete = (): boolean => subscribers.every(({ received }) => received.length === numbers.length);
  await sim.wait('every message', WAIT_MS, isComplete);
  for (const { received } of subscribers) assert.deepEqual(received, numbers);
  // Break the connections to the publisher's node in the middle of the traffic.
  subscribers[0]!.onMessage = () => {
    for (const { nodeId } of sim.machines.slice(1)) sim.network.reset(nodeId, sim.machines[0]!.nodeId);
  };
  for (let number = 100; number < 120; number++) await publish(sim, publisher, number, 1);
  subscribers[0]!.onMessage = () => {};
  const last = sim.machines.at(-1)!;
  sim.stopMachine(last, 'kill');
  await publish(sim, publisher, 200, 20);
  last.boot();
  await sim.wait('the node to be back', WAIT_MS, () => last.isUp);
  const again = await subscribeOn(sim, last.number);
  let number = 1000;
  await sim.wait('all subscribers to receive messages again', WAIT_MS, () => {
    publisher.send('PUBLISH', 'c', `${++number}`);
    return (
      again.received.length > 3 && subscribers.slice(0, -1).every(({ received }) => received.at(-1)! > 1000)
    );
  });
  for (const { received } of subscribers) assert.ok(isRising(received), received.join());
  const duringFaults = [100, 200].flatMap((from) => numbers.slice(0, 20).map((at) => from + at));
  for (const { received } of subscribers.slice(0, -1))
    assert.deepEqual(
      received.filter((one) => one < 1000),
      [...numbers, ...duringFaults],
    );
  return 0;
}
