/**
 * A three-node cluster for corruption tests, with its data in many small files. A test stops one node,
 * corrupts a file and restarts the node. The node must report the corruption, have its replicas rebuilt under
 * new identities, and end up with every acknowledged write.
 */
import assert from 'node:assert/strict';
import { existsSync, readFileSync, statSync } from 'node:fs';
import { readdir, readFile, truncate, unlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { waitUntil } from '../../testkit/processes.js';
import type { RespClient } from '../../testkit/resp-client.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';

const SLOTS = 4;
const KEYS_A_ROUND = 150;
const WAIT_MS_MAX = 120_000;
const CHECKPOINT_MS = 200;
const POLL_MS = 300;
const BATCHES_MIN = 8;

interface StatusSlot {
  readonly asWished: boolean;
  readonly leaderNodeId: number;
  readonly replicas: readonly { readonly damaged: string }[];
}

/** One corruption test case. */
export interface Harm {
  readonly what: string;
  /** Selects the files in the node's directory. The last match is used by default. */
  readonly file: RegExp;
  readonly directory: 'binlog' | 'engine' | 'engine/values';
  readonly which?: 'first' | 'middle' | 'last';
  readonly how: (file: string) => Promise<void>;
  /** The message that must appear in the node's log. */
  readonly said: RegExp;
}

export const flipAt = (share: number) => (file: string) =>
  edit(file, (bytes) => {
    bytes[Math.floor(usedOf(bytes) * share)]! ^= 0x20;
  });

export const zeroPageAt = (share: number) => (file: string) =>
  edit(file, (bytes) => {
    const at = Math.floor((usedOf(bytes) * share) / 4096) * 4096;
    bytes.fill(0, at, Math.min(at + 4096, bytes.length));
  });

export const cutAt = (share: number) => async (file: string) =>
  truncate(file, Math.floor(usedOf(await readFile(file)) * share));

export const remove = (file: string): Promise<void> => unlink(file);

/** Returns the length without the trailing zeros, because files are preallocated. */
function usedOf(bytes: Buffer): number {
  let end = bytes.length;
  while (end > 0 && bytes[end - 1] === 0) end--;
  return end;
}

async function edit(file: string, change: (bytes: Buffer) => void): Promise<void> {
  const bytes = await readFile(file);
  change(bytes);
  await writeFile(file, bytes);
}

export class CorruptCluster {
  /** Values are padded to at least `valueBytesMin`. */
  static async start(valueBytesMin = 0): Promise<CorruptCluster> {
    const cluster = await TalusCluster.start({
      args: ['--slots', `${SLOTS}`],
      environment: {
        TALUS_SEGMENT_BYTES: '65536',
        TALUS_LOG_TAIL_BYTES: '1024',
        TALUS_CHECKPOINT_INTERVAL_MS: `${CHECKPOINT_MS}`,
        // Forces log compaction, so that a lost engine cannot be rebuilt by replaying the log.
        TALUS_BINLOG_BYTES_MAX: `${1 << 20}`,
        TALUS_LOG_MEMORY_BYTES_MAX: '1024',
      },
    });
    // After a backup, nodes retain the binlog up to its size limit, so there are old segments to corrupt.
    const token = ['--cluster-token-file', join(cluster.dataDir, 'cluster-token')];
    const backup = await cluster.talus('backup', join(cluster.directory, 'backup'), ...token);
    assert.equal(backup.code, 0, backup.stderr);
    const corrupt = new CorruptCluster(cluster, valueBytesMin);
    for (let round = 0; round < 12; round++) await corrupt.write();
    return corrupt;
  }

  private readonly acknowledged = new Map<string, string>();
  private rounds = 0;

  constructor(
    readonly cluster: TalusCluster,
    private readonly valueBytesMin: number,
  ) {}

  /** Stops the node, corrupts a file, restarts the node and waits until it is rebuilt. */
  async assertRebuilt(node: number, harm: Harm): Promise<void> {
    if (harm.directory === 'engine') await this.makeTables(node);
    // Each round of writes gets its own checkpoint.
    for (let round = 0; round < 4; round++) {
      await this.write();
      await sleep(CHECKPOINT_MS * 2);
    }
    if (harm.directory === 'binlog' && harm.which === 'last') await this.lengthenNewest(node);
    await this.cluster.kill(`node-${node}`);
    await harm.how(await this.fileOf(node, harm));
    await this.write(node);
    const from = this.logSize(node);
    this.cluster.startAgain(`node-${node}`);
    const log = (): string => readFileSync(this.logFile(node)).subarray(from).toString();
    assert.ok(
      await waitUntil(() => harm.said.test(log()), WAIT_MS_MAX),
      `the expected message was not logged: ${log().slice(0, 4000)}`,
    );
    await this.untilHealed(node);
    await this.write();
    for (const each of [1, 2, 3]) await this.assertHolds(each);
  }

  /** Restarts the node, because LevelDB converts its log to tables when it opens. */
  private async makeTables(node: number): Promise<void> {
    await this.cluster.kill(`node-${node}`);
    this.cluster.startAgain(`node-${node}`);
    await this.untilHealed(node);
  }

  /**
   * Appends several batches to the newest segment. Corruption in the last batch would be indistinguishable
   * from a torn write.
   */
  private async lengthenNewest(node: number): Promise<void> {
    const client = await this.cluster.connect(1, WAIT_MS_MAX);
    let before = '';
    for (let name = await this.newestSegment(node); name !== before; name = await this.newestSegment(node)) {
      before = name;
      for (let batch = 0; batch < BATCHES_MIN; batch++) await this.set(client, `batch ${batch}`, name);
      await sleep(CHECKPOINT_MS * 2);
    }
    client.close();
  }

  private async newestSegment(node: number): Promise<string> {
    const names = await readdir(join(this.cluster.nodeDirectory(node), 'binlog'));
    return names.sort().at(-1)!;
  }

  /** Waits until every slot has its desired members, no replica is corrupt, and every node has all keys. */
  async untilHealed(node: number): Promise<void> {
    let last = '';
    const isHealed = async (): Promise<boolean> => {
      const slots = await this.slots();
      const keys = await this.cluster.metrics('talus_keys');
      last = JSON.stringify({ slots, keys, acknowledged: this.acknowledged.size });
      return (
        slots.every(
          ({ asWished: asDesired, replicas }) =>
            asDesired && replicas.every(({ damaged: corrupt }) => corrupt === ''),
        ) && keys.every((count) => count === this.acknowledged.size)
      );
    };
    const healed = await waitUntil(() => isHealed().catch(() => false), WAIT_MS_MAX, POLL_MS);
    assert.ok(healed, `node ${node} is not rebuilt: ${last}`);
    assert.equal(await this.cluster.metric(node, 'talus_replicas_damaged'), 0);
  }

  /**
   * Writes a round of keys through the first node other than `but`, retrying until each write is
   * acknowledged.
   */
  async write(but = 0): Promise<void> {
    const client = await this.cluster.connect(but === 1 ? 2 : 1, 30_000);
    const round = ++this.rounds;
    const value = `${round} `.repeat(120).padEnd(this.valueBytesMin, '.');
    const keys = Array.from({ length: KEYS_A_ROUND }, (_, i) =>
      i % 3 === 0 ? `shared ${i}` : `${round}/${i}`,
    );
    await Promise.all(keys.map((key) => this.set(client, key, value)));
    client.close();
  }

  private async set(client: RespClient, key: string, value: string): Promise<void> {
    for (;;) {
      const outcome = await client.call('SET', key, value);
      if (outcome.kind === 'ok') break;
      // These errors are expected during a leader election.
      assert.match(outcome.error, /CLUSTERDOWN|TRYAGAIN|UNCERTAIN/);
    }
    this.acknowledged.set(key, value);
  }

  /** Checks that the node's own replicas have every acknowledged write, whether or not they are leaders. */
  async assertHolds(node: number): Promise<void> {
    const client: RespClient = await this.cluster.connect(node, 30_000);
    await client.call('READONLY');
    const wrong: string[] = [];
    const look = async ([key, value]: readonly [string, string]): Promise<void> => {
      const outcome = await client.call('GET', key);
      const found = outcome.kind === 'ok' && outcome.reply.kind === 'bulk' && outcome.reply.text === value;
      if (!found) wrong.push(`${key}: ${JSON.stringify(outcome).slice(0, 100)}`);
    };
    await Promise.all([...this.acknowledged].map(look));
    client.close();
    assert.deepEqual(wrong, [], `of node ${node}`);
  }

  async slots(): Promise<readonly StatusSlot[]> {
    const outcome = await this.cluster.talusOutput('status', '--json');
    return JSON.parse(outcome).tables[0].slots as readonly StatusSlot[];
  }

  private async fileOf(node: number, { directory, file, which = 'last' }: Harm): Promise<string> {
    const path = join(this.cluster.nodeDirectory(node), directory);
    const names = (await readdir(path)).filter((name) => file.test(name)).sort();
    assert.ok(names.length > (which === 'middle' ? 2 : 0), `${file} in ${path}: ${names}`);
    const at = which === 'first' ? 0 : which === 'last' ? names.length - 1 : Math.floor(names.length / 2);
    return join(path, names[at]!);
  }

  private logFile(node: number): string {
    return join(this.cluster.nodeDirectory(node), 'log');
  }

  private logSize(node: number): number {
    return existsSync(this.logFile(node)) ? statSync(this.logFile(node)).size : 0;
  }
}
