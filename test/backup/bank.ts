/**
 * A bank workload for backup tests. Clients transfer money between accounts in different slots and increment
 * counters. Also checks the invariants of a restored cluster.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Argv } from '../../src/import-export/client/command-encoding.js';
import { sendWithRetries } from '../../src/import-export/client/command-runner.js';
import type { ReconnectingClient } from '../../src/import-export/client/reconnecting-client.js';
import type { Reply } from '../../src/resp/reply.js';
import { runTalus } from '../../testkit/admin.js';
import { realEnv } from '../../testkit/real-env.js';
import { SEVERAL_SLOTS, TalusCluster } from '../../testkit/talus-cluster.js';
import { clientOf } from '../import-export/servers.js';

const ACCOUNTS = 12;
const WRITERS = 8;
const INCREMENTS_PER_ROUND = 80;
const ROUND_WRITES = INCREMENTS_PER_ROUND + 2;

const accountOf = (number: number): string => `account:${number}`;
const accounts: Argv = Array.from({ length: ACCOUNTS }, (_, number) => accountOf(number));
const numberIn = (reply: Reply | undefined): number => (reply?.kind === 'bulk' ? Number(reply.bytes) : 0);

export class Bank {
  /** The last acknowledged value of each writer's counter. */
  private readonly counted = new Array<number>(WRITERS).fill(0);
  private isStopped = false;
  private writing: Promise<unknown> = Promise.resolve();
  writes = 0;

  private constructor(private readonly clients: readonly ReconnectingClient[]) {}

  /** Starts the writers. `writesPerSecond` is their combined rate. */
  static async open(ports: readonly number[], writesPerSecond: number): Promise<Bank> {
    const clients = await Promise.all(
      Array.from({ length: WRITERS }, (_, at) => clientOf(ports[at % ports.length]!)),
    );
    const bank = new Bank(clients);
    const everyMs = (1000 * WRITERS * ROUND_WRITES) / writesPerSecond;
    bank.writing = Promise.all(clients.map((client, writer) => bank.write(client, writer, everyMs)));
    return bank;
  }

  /** The counter values acknowledged so far. Every backup that starts later must contain them. */
  get acknowledged(): readonly number[] {
    return [...this.counted];
  }

  async close(): Promise<void> {
    this.isStopped = true;
    await this.writing;
    for (const client of this.clients) client.close();
  }

  private async write(client: ReconnectingClient, writer: number, everyMs: number): Promise<void> {
    for (let round = writer; !this.isStopped; round += 5) {
      const dueMs = performance.now() + everyMs;
      const amount = 1 + (round % 9);
      const replies = await sendWithRetries(client, realEnv, [
        ...Array.from({ length: INCREMENTS_PER_ROUND }, (): Argv => ['INCR', `count:${writer}`]),
        ['MULTI'],
        ['DECRBY', accountOf(round % ACCOUNTS), amount],
        ['INCRBY', accountOf((round * 7 + 1) % ACCOUNTS), amount],
        ['EXEC'],
      ]);
      const last = replies[INCREMENTS_PER_ROUND - 1];
      if (last?.kind === 'integer') this.counted[writer] = Number(last.value);
      this.writes += ROUND_WRITES;
      await sleep(Math.max(0, dueMs - performance.now()));
    }
  }
}

/**
 * Restores a backup as an operator would, with `talus restore` and `talus start` in a new directory. Returns
 * the result of calling `inspect` with a client.
 */
export async function withRestoredCluster<Result>(
  backupLocation: string,
  directory: string,
  args: readonly string[],
  inspect: (client: ReconnectingClient) => Promise<Result>,
): Promise<Result> {
  const { code, stderr } = await runTalus(
    'restore',
    backupLocation,
    '--data-dir',
    join(directory, 'data'),
    ...args,
  );
  assert.equal(code, 0, stderr);
  const cluster = await TalusCluster.start({ args: SEVERAL_SLOTS, nodes: 1, directory });
  const client = await clientOf(cluster.port);
  try {
    return await inspect(client);
  } finally {
    client.close();
    await cluster.stop();
  }
}

/** Checks that the balances sum to zero and that every write acknowledged before the backup is present. */
export async function checkBank(client: ReconnectingClient, acknowledged: readonly number[]): Promise<void> {
  const [balances, counts] = await sendWithRetries(client, realEnv, [
    ['MGET', ...accounts],
    ['MGET', ...acknowledged.map((_, writer) => `count:${writer}`)],
  ]);
  const items = (reply: Reply | undefined): readonly Reply[] => (reply?.kind === 'array' ? reply.items : []);
  const sum = items(balances).reduce((total, balance) => total + numberIn(balance), 0);
  assert.equal(items(balances).length, ACCOUNTS);
  assert.equal(sum, 0, `the balances do not sum to zero: ${items(balances).map(numberIn).join()}`);
  for (const [writer, minimum] of acknowledged.entries()) {
    const actual = numberIn(items(counts)[writer]);
    assert.ok(actual >= minimum, `writer ${writer}: ${actual} of ${minimum} writes that were acknowledged`);
  }
}
