/**
 * Simulates power failures while a node garbage collects its value log. The node has no peers that could repair
 * a loss, and half of its keys are written only once, so the binlog soon has no copy of them. Requires root.
 */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Cluster } from '../../jepsen-style/cluster.js';
import { disksUnavailableReason } from '../../jepsen-style/disks.js';
import { seededRandom } from '../../src/runtime/random.js';
import { withDirectory } from '../../testkit/directories.js';
import { waitUntil } from '../../testkit/processes.js';
import { RespClient } from '../../testkit/resp-client.js';

const POWER_FAILURES = 12;
/** The keys hold 16 MB, so the log has only one file unless garbage collection is rewriting it. */
const KEYS = 4000;
const VALUE_BYTES = 4000;
const PIPELINED_KEYS = 50;
const WAIT_MS_MAX = 120_000;
const CUT_DELAY_MS_MAX = 150;

const random = seededRandom(1);

function expectedValue(key: number, version: number): string {
  const hash = createHash('shake256', { outputLength: VALUE_BYTES / 2 });
  return hash.update(`${key} ${version}`).digest('hex');
}

class Keys {
  /** The latest acknowledged version of each key. The next version may have been written as well. */
  private readonly versions = new Array<number>(KEYS).fill(0);

  async write(client: RespClient, keys: readonly number[]): Promise<void> {
    const writeKey = async (key: number): Promise<void> => {
      const outcome = await client.call('SET', `key:${key}`, expectedValue(key, this.versions[key]! + 1));
      if (outcome.kind === 'ok') this.versions[key]!++;
    };
    await Promise.all([...new Set(keys)].map(writeKey));
  }

  /** Overwrites the even keys until the connection ends. */
  async overwrite(client: RespClient): Promise<void> {
    while (client.isOpen) {
      const keys = Array.from({ length: PIPELINED_KEYS }, () => 2 * random.below(KEYS / 2));
      await this.write(client, keys);
      await sleep(10);
    }
  }

  async verify(client: RespClient): Promise<void> {
    for (const [key, version] of this.versions.entries()) {
      const found = await client.query('GET', `key:${key}`);
      if (found === expectedValue(key, version + 1)) this.versions[key]!++;
      else assert.ok(found === expectedValue(key, version), `key:${key} has lost version ${version}`);
    }
  }
}

/** Returns the number of power failures that interrupted the collection of a file. */
async function runPowerFailures(cluster: Cluster): Promise<number> {
  const keys = new Keys();
  const connect = (): Promise<RespClient> => RespClient.connect(cluster.nodes[0]!, WAIT_MS_MAX);
  const listFiles = (): string[] => readdirSync(join(cluster.engineDirectories[0]!, 'values')).sort();
  let client = await connect();
  let interrupted = 0;
  for (let first = 0; first < KEYS; first += PIPELINED_KEYS)
    await keys.write(
      client,
      Array.from({ length: PIPELINED_KEYS }, (_, at) => first + at),
    );
  assert.ok(
    await waitUntil(() => readdirSync(cluster.engineDirectories[0]!).includes('values'), WAIT_MS_MAX),
  );
  for (let failure = 0; failure < POWER_FAILURES; failure++) {
    const load = keys.overwrite(client);
    const newest = listFiles().at(-1);
    const isCollecting = (): boolean => listFiles().at(-1) !== newest;
    assert.ok(await waitUntil(isCollecting, WAIT_MS_MAX, 5), 'garbage collection did not start');
    await sleep(random.below(CUT_DELAY_MS_MAX));
    if (listFiles().length > 1) interrupted++;
    await cluster.cutPower([1]);
    client.close();
    await load;
    await cluster.powerUp([1]);
    assert.deepEqual(await cluster.unresponsiveNodes(), []);
    client = await connect();
    await keys.verify(client);
  }
  client.close();
  return interrupted;
}

test(
  'power failures during garbage collection lose no acknowledged write',
  {
    skip: disksUnavailableReason() ?? false,
    timeout: 1_200_000,
  },
  (context) =>
    withDirectory(async (directory) => {
      const cluster = await Cluster.prepare({
        ...{ directory, nodes: 1, slots: 2, withDisks: true, metadata: undefined, program: undefined },
        nodeSettings: ['checkpoint-interval-ms: 100'],
      });
      try {
        await cluster.start();
        const interrupted = await runPowerFailures(cluster);
        context.diagnostic(
          `${interrupted} of ${POWER_FAILURES} power failures interrupted garbage collection`,
        );
        assert.ok(interrupted >= POWER_FAILURES / 3);
        assert.deepEqual([cluster.crashes, cluster.quarantinedEngines], [[], []]);
      } finally {
        await cluster.stop();
      }
    }),
);
