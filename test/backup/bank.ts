/**
 * Clients who move money between accounts in different slots, and count what else they write, while a backup is made; and what must hold of
 * every cluster that is restored from it.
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
import { clientOf } from '../transfer/servers.js';

const ACCOUNTS = 12;
const WRITERS = 8;
const COUNTS_TOGETHER = 80;
const ROUND_WRITES = COUNTS_TOGETHER + 2;

const accountOf = (number: number): string => `account:${number}`;
const accounts: Argv = Array.from({ length: ACCOUNTS }, (_, number) => accountOf(number));
const numberIn = (reply: Reply | undefined): number => (reply?.kind === 'bulk' ? Number(reply.bytes) : 0);

export class Bank {
  /** What each writer has heard of its own count. */
  private readonly counted = new Array<number>(WRITERS).fill(0);
  private isOver = false;
  private writing: Promise<unknown> = Promise.resolve();
  writes = 0;

  private constructor(private readonly clients: readonly ReconnectingClient[]) {}

  /** `writesPerSecond`: of all writers together. */
  static async open(ports: readonly number[], writesPerSecond: number): Promise<Bank> {
    const clients = await Promise.all(
      Array.from({ length: WRITERS }, (_, at) => clientOf(ports[at % ports.length]!)),
    );
    const bank = new Bank(clients);
    const everyMs = (1000 * WRITERS * ROUND_WRITES) / writesPerSecond;
    bank.writing = Promise.all(clients.map((client, writer) => bank.write(client, writer, everyMs)));
    return bank;
  }

  /** What was answered until now, and so is in every backup that begins later. */
  get acknowledged(): readonly number[] {
    return [...this.counted];
  }

  async close(): Promise<void> {
    this.isOver = true;
    await this.writing;
    for (const client of this.clients) client.close();
  }

  private async write(client: ReconnectingClient, writer: number, everyMs: number): Promise<void> {
    for (let round = writer; !this.isOver; round += 5) {
      const dueMs = performance.now() + everyMs;
      const amount = 1 + (round % 9);
      const replies = await sendWithRetries(client, realEnv, [
        ...Array.from({ length: COUNTS_TOGETHER }, (): Argv => ['INCR', `count:${writer}`]),
        ['MULTI'],
        ['DECRBY', accountOf(round % ACCOUNTS), amount],
        ['INCRBY', accountOf((round * 7 + 1) % ACCOUNTS), amount],
        ['EXEC'],
      ]);
      const last = replies[COUNTS_TOGETHER - 1];
      if (last?.kind === 'integer') this.counted[writer] = Number(last.value);
      this.writes += ROUND_WRITES;
      await sleep(Math.max(0, dueMs - performance.now()));
    }
  }
}

/** As operators do it: a new folder, `talus restore`, `talus start`. Answers what `look` does with a client. */
export async function restored<Result>(
  where: string,
  directory: string,
  words: readonly string[],
  look: (client: ReconnectingClient) => Promise<Result>,
): Promise<Result> {
  const { code, stderr } = await runTalus('restore', where, '--data-dir', join(directory, 'data'), ...words);
  assert.equal(code, 0, stderr);
  const cluster = await TalusCluster.start({ args: SEVERAL_SLOTS, nodes: 1, directory });
  const client = await clientOf(cluster.port);
  try {
    return await look(client);
  } finally {
    client.close();
    await cluster.stop();
  }
}

/** All money is there, and everything that was acknowledged before the backup began. */
export async function checkBank(client: ReconnectingClient, acknowledged: readonly number[]): Promise<void> {
  const [held, counts] = await sendWithRetries(client, realEnv, [
    ['MGET', ...accounts],
    ['MGET', ...acknowledged.map((_, writer) => `count:${writer}`)],
  ]);
  const items = (reply: Reply | undefined): readonly Reply[] => (reply?.kind === 'array' ? reply.items : []);
  const sum = items(held).reduce((total, one) => total + numberIn(one), 0);
  assert.equal(items(held).length, ACCOUNTS);
  assert.equal(sum, 0, `of all accounts together: ${items(held).map(numberIn).join()}`);
  for (const [writer, least] of acknowledged.entries()) {
    const there = numberIn(items(counts)[writer]);
    assert.ok(there >= least, `writer ${writer}: ${there} of ${least} writes that were acknowledged`);
  }
}
