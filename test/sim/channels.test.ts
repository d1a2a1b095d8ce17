/**
 * Channels in simulated worlds: complete and in order while nothing breaks; in order, and soon complete again, through broken connections
 * and dead nodes.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Reply } from '../../src/resp/reply.js';
import type { ClientConnection } from './sim-client.js';
import { runWorld } from './simulate.js';
import { scenarioOf } from './swarm.js';
import { encodeCommand } from './workload.js';
import type { World } from './world.js';

const SEEDS = 10;
const WAIT_MS = 20_000;

class Client {
  readonly replies: Reply[] = [];
  /** Payloads of messages. */
  readonly heard: number[] = [];
  private readonly connection: ClientConnection;

  constructor(world: World, machine: number) {
    const connection = world.connect(machine, { reply: (reply) => this.take(reply), closed: () => {} });
    assert.ok(connection !== undefined, `machine ${machine} takes no client`);
    this.connection = connection;
  }

  ask(...argv: readonly string[]): void {
    this.connection.send(encodeCommand(argv));
  }

  private take(reply: Reply): void {
    const [word, , payload] = reply.kind === 'array' ? reply.items.map(textOf) : [];
    if (word !== 'message') this.replies.push(reply);
    else if (payload !== 'ready?') this.heard.push(Number(payload));
  }
}

function textOf(reply: Reply): string {
  return reply.kind === 'bulk' ? reply.bytes.toString() : '';
}

async function listenOn(world: World, machine: number): Promise<Client> {
  const client = new Client(world, machine);
  client.ask('SUBSCRIBE', 'c');
  await world.wait('a subscription', WAIT_MS, () => client.replies.length === 1);
  return client;
}

/** Answers how many heard each. */
async function publish(
  world: World,
  speaker: Client,
  from: number,
  count: number,
): Promise<readonly number[]> {
  const before = speaker.replies.length;
  for (let number = from; number < from + count; number++) speaker.ask('PUBLISH', 'c', `${number}`);
  await world.wait('answers to PUBLISH', WAIT_MS, () => speaker.replies.length === before + count);
  return speaker.replies
    .slice(before)
    .map((reply) => (reply.kind === 'integer' ? Number(reply.value) : Number.NaN));
}

const isRising = (numbers: readonly number[]): boolean =>
  numbers.every((number, at) => at === 0 || number > numbers[at - 1]!);

test('messages in worlds of several machines', async () => {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const scenarioValue = scenarioOf(seed, 'short');
    if (scenarioValue.machines > 1) await runWorld({ seed, scenario: scenarioValue }, scenario);
  }
});

async function scenario(world: World): Promise<number> {
  await world.start();
  const all = world.machines.map(({ number }) => number);
  const listeners = await Promise.all(all.map((machine) => listenOn(world, machine)));
  const speaker = new Client(world, 1);
  // Nodes that are not in touch yet know of no subscribers.
  await world.wait('all to be heard', WAIT_MS, () => {
    speaker.ask('PUBLISH', 'c', 'ready?');
    return speaker.replies.some((reply) => reply.kind === 'integer' && Number(reply.value) === all.length);
  });
  const asked = speaker.replies.length;
  speaker.ask('PING');
  await world.wait('the last question', WAIT_MS, () =>
    speaker.replies.slice(asked).some(({ kind }) => kind === 'simple'),
  );
  const everybody = await publish(world, speaker, 0, 50);
  assert.deepEqual(new Set(everybody), new Set([all.length]));
  const numbers = Array.from({ length: 50 }, (_, at) => at);
  const isComplete = (): boolean => listeners.every(({ heard }) => heard.length === numbers.length);
  await world.wait('every message', WAIT_MS, isComplete);
  for (const { heard } of listeners) assert.deepEqual(heard, numbers);
  for (const machine of all.slice(1)) world.network.reset(world.machines[machine - 1]!.nodeId, 1);
  await publish(world, speaker, 100, 20);
  const last = world.machines.at(-1)!;
  world.endMachine(last, 'kill');
  await publish(world, speaker, 200, 20);
  last.boot();
  await world.wait('the node to be back', WAIT_MS, () => last.isUp && world.allLed());
  const again = await listenOn(world, last.number);
  let number = 1000;
  await world.wait('all to be heard again', WAIT_MS, () => {
    speaker.ask('PUBLISH', 'c', `${++number}`);
    return again.heard.length > 3 && listeners.slice(0, -1).every(({ heard }) => heard.at(-1)! > 1000);
  });
  for (const { heard } of listeners) assert.ok(isRising(heard), heard.join());
  return 0;
}
