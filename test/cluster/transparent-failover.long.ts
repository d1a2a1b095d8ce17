/**
 * Kills, freezes and partitions the leader in turn, while clients of the other two nodes write to its slots.
 * The clients must see no error and no closed connection, and every command must run exactly once, in order.
 *
 * `FAILOVERS` sets the number of failovers for each of the two tables. The default is 50.
 */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { Cluster, nodeName } from '../../jepsen-style/cluster.js';
import { Pacer } from '../../jepsen-style/pacer.js';
import { hash14, slotOfHash } from '../../src/slot/model/hash-slot.js';
import { removeDirectory, temporaryDirectory } from '../../testkit/directories.js';
import { busiestOf, leadersBySlot, slotsLedBy } from '../../testkit/leaders.js';
import { type Address, RespClient } from '../../testkit/resp-client.js';
import { PORT_OFFSETS } from '../../testkit/talus-cluster.js';
import { eventually } from '../../testkit/wait.js';
import {
  BLMOVE,
  blockAndPush,
  type Exchange,
  exchange,
  INCR,
  type Keys,
  type Pattern,
  type Session,
  TWO_KEY_PATTERNS,
} from './exact-clients.js';

const FAILOVERS = Number(process.env.FAILOVERS ?? 50);
const FAULTS = ['kill', 'freeze', 'partition'] as const;
type Fault = (typeof FAULTS)[number];

/** Steps per second of all clients together. The limit is lifted around the start of each fault. */
const RATE = 50;
const REPLY_MS_MAX = 30_000;
/** The run ends early after this many failures. */
const FAILURES_MAX = 10;

/** Repeats a pattern through one node. It stops at the first unexpected reply. */
class Client {
  steps = 0;
  isWaitingForReply = false;
  failure: string | undefined;

  static async connect(address: Address, pattern: Pattern, keys: Keys): Promise<Client> {
    const connection = await RespClient.connect(address, REPLY_MS_MAX);
    const blocking = await RespClient.connect(address, REPLY_MS_MAX);
    return new Client(pattern, { ...keys, connection, blocking });
  }

  private constructor(
    private readonly pattern: Pattern,
    private readonly session: Session,
  ) {}

  get verification(): readonly Exchange[] {
    return this.failure === undefined ? this.pattern.verification(this.session, this.steps) : [];
  }

  async run(pacer: Pacer, isOver: () => boolean): Promise<void> {
    while (this.failure === undefined && !isOver()) {
      this.isWaitingForReply = true;
      await this.record(this.pattern.step(this.session, this.steps + 1));
      this.isWaitingForReply = false;
      await pacer.waitForTurn();
    }
  }

  /** Performs a single step, which stays blocked until `canPush` resolves. */
  blockUntil(canPush: Promise<void>): Promise<void> {
    return this.record(blockAndPush(this.session, 1, canPush));
  }

  close(): void {
    this.session.connection.close();
    this.session.blocking.close();
  }

  private async record(step: Promise<unknown>): Promise<void> {
    try {
      await step;
      this.steps++;
    } catch (error) {
      const { a, b } = this.session;
      this.failure = `${this.pattern.name} on ${a} and ${b}: ${(error as Error).message.split('\n')[0]}`;
    }
  }
}

/** Waits until every client has performed a step that started after this call, or has failed. */
async function progressOf(clients: readonly Client[]): Promise<void> {
  const goals = clients.map(({ steps, isWaitingForReply }) => steps + (isWaitingForReply ? 2 : 1));
  await eventually('the clients make progress', () =>
    clients.every(({ steps, failure }, at) => steps >= goals[at]! || failure !== undefined),
  );
}

class FailoverRun {
  readonly failures: string[] = [];
  readonly verifications: (readonly Exchange[])[] = [];
  steps = 0;
  /** Number of steps that were in flight at the start of a fault. */
  interrupted = 0;
  private keyCount = 0;

  constructor(
    private readonly cluster: Cluster,
    private readonly slots: number,
  ) {}

  async failOver(round: number): Promise<void> {
    const fault = FAULTS[round % FAULTS.length]!;
    const { victim, ledSlots } = await this.findLeader();
    const { clients, blocked } = await this.connectClients(victim, ledSlots, round);
    const all = [...clients, ...blocked];
    const pacer = new Pacer(RATE);
    let isOver = false;
    let injectedAt = '';
    let unblock = (): void => {};
    const hasFailedOver = new Promise<void>((resolve) => {
      unblock = resolve;
    });
    const running = [
      ...blocked.map((client) => client.blockUntil(hasFailedOver)),
      ...clients.map((client) => client.run(pacer, () => isOver)),
    ];
    try {
      await progressOf(clients);
      await pacer.startBurst();
      const inFlight = (): number => clients.filter(({ isWaitingForReply }) => isWaitingForReply).length;
      this.interrupted += await eventually('writes are in flight', inFlight);
      injectedAt = new Date().toISOString();
      await this.inject(fault, victim);
      await progressOf(clients);
      unblock();
      this.heal(fault, victim, round);
      assert.deepEqual(await this.cluster.unresponsiveNodes(), []);
      await progressOf(clients);
    } finally {
      isOver = true;
      unblock();
      await Promise.all(running);
      for (const client of all) client.close();
    }
    for (const { failure, steps, verification } of all) {
      if (failure)
        this.failures.push(`failover ${round + 1} (${fault} of node ${victim} at ${injectedAt}): ${failure}`);
      this.steps += steps;
      this.verifications.push(verification);
    }
  }

  /** Returns the node that leads the most slots, once all nodes agree on the leaders. */
  private async findLeader(): Promise<{ victim: number; ledSlots: number[] }> {
    const { nodes } = this.cluster;
    const leaders = await eventually('all nodes agree on the leaders', async () => {
      const [first, ...others] = await Promise.all(nodes.map((node) => leadersBySlot(node, this.slots)));
      return !first!.includes(undefined) && others.every((view) => `${view}` === `${first}`) && first;
    });
    const addresses = nodes.map(({ host, port }) => `${host}:${port + PORT_OFFSETS.cluster}`);
    const victim = busiestOf(leaders, addresses);
    return { victim, ledSlots: slotsLedBy(addresses[victim - 1]!, leaders) };
  }

  /**
   * Connects clients to the surviving nodes. Each has at least one key in a slot that the victim leads. The
   * `blocked` clients wait in BLMOVE for the whole failover.
   */
  private async connectClients(
    victim: number,
    ledSlots: readonly number[],
    round: number,
  ): Promise<{ clients: Client[]; blocked: Client[] }> {
    const clients: Client[] = [];
    const blocked: Client[] = [];
    for (const address of this.cluster.nodes.filter((_, at) => at + 1 !== victim)) {
      const connect = (pattern: Pattern, isCrossSlot: boolean): Promise<Client> => {
        const turn = round + clients.length;
        const led = ledSlots[turn % ledSlots.length]!;
        const other = isCrossSlot ? (led + 1 + (turn % (this.slots - 1))) % this.slots : led;
        const [a, b] = turn % 2 === 0 ? [led, other] : [other, led];
        return Client.connect(address, pattern, { a: this.newKey(a), b: this.newKey(b) });
      };
      clients.push(await connect(INCR, false));
      for (const isCrossSlot of this.slots > 1 ? [false, true] : [false]) {
        for (const pattern of TWO_KEY_PATTERNS) clients.push(await connect(pattern, isCrossSlot));
        blocked.push(await connect(BLMOVE, isCrossSlot));
      }
    }
    return { clients, blocked };
  }

  private newKey(slot: number): string {
    for (;;) {
      const key = `slot-${slot}:${this.keyCount++}`;
      if (slotOfHash(hash14(Buffer.from(key)), this.slots) === slot) return key;
    }
  }

  private async inject(fault: Fault, victim: number): Promise<void> {
    if (fault === 'kill') await this.cluster.kill(nodeName(victim));
    else if (fault === 'freeze') this.cluster.pause(nodeName(victim));
    else this.cluster.isolate(victim);
  }

  /** After every second partition, the old leader receives the requests that were held back. */
  private heal(fault: Fault, victim: number, round: number): void {
    if (fault === 'kill') this.cluster.restart(nodeName(victim));
    else if (fault === 'freeze') this.cluster.resume(nodeName(victim));
    else this.cluster.rejoin(round % 2 === 0);
  }
}

async function startCluster(context: TestContext, directory: string, slots: number): Promise<Cluster> {
  const cluster = await Cluster.prepare({
    ...{ directory, nodes: 3, slots, metadata: undefined, program: undefined },
    ...{ withPeerProxies: true, nodeSettings: ['split-busy: 0', 'drain-notice-ms: 0'] },
  });
  context.after(() => cluster.stop());
  await cluster.start();
  return cluster;
}

for (const slots of [1, 8]) {
  test(`clients do not notice ${FAILOVERS} failovers of a table with ${slots === 1 ? 'one slot' : `${slots} slots`}`, {
    timeout: 300_000 + FAILOVERS * 60_000,
  }, async (context) => {
    const directory = temporaryDirectory();
    context.diagnostic(`after a failure, the logs remain in ${directory}`);
    const cluster = await startCluster(context, directory, slots);
    const run = new FailoverRun(cluster, slots);
    for (let round = 0; round < FAILOVERS && run.failures.length < FAILURES_MAX; round++)
      await run.failOver(round).catch((error: Error) => {
        assert.fail(
          [`failover ${round + 1}: ${error.message}`, ...run.failures, ...cluster.crashes].join('\n'),
        );
      });
    context.diagnostic(`${run.steps} steps, ${run.interrupted} of them in flight at the start of a fault`);
    assert.deepEqual(cluster.crashes, []);
    assert.deepEqual(run.failures, []);
    for (const address of cluster.nodes) {
      const connection = await RespClient.connect(address, REPLY_MS_MAX);
      context.after(() => connection.close());
      await Promise.all(run.verifications.map((reads) => exchange(connection, reads)));
    }
    await cluster.stop();
    removeDirectory(directory);
  });
}
