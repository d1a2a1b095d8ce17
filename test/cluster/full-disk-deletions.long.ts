/**
 * Fills a small ext4 file system with a node's own data, and tests that deleting any tenth of the keys lets writes
 * resume, also if the node is killed right after the deletion. The tests are skipped without root.
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type { RespClient } from '../../testkit/resp-client.js';
import { within } from '../../testkit/wait.js';
import { DiskedCluster, disksUnavailableReason } from './disked-cluster.js';

const skip = disksUnavailableReason() ?? false;
const MIB = 1 << 20;
const WAIT_MS_MAX = 90_000;
/** The disk counts as full once its free space has not changed for this long while writes were rejected. */
const SETTLE_MS = 2500;
const KEYS_PER_BATCH = 200;

const noise = (bytes: number): string => randomBytes(0.75 * bytes).toString('base64');

const WRITES: Readonly<Record<string, (key: string) => string[]>> = {
  'small values': (key) => ['SET', key, noise(400)],
  'values in the value log': (key) => ['SET', key, noise(2000)],
  'paged hashes': (key) => [
    'HSET',
    key,
    ...Array.from({ length: 10 }, (_, at) => [`${at}`, noise(500)]).flat(),
  ],
};

const TENTHS: Readonly<Record<string, (at: number, count: number) => boolean>> = {
  'every tenth key': (at) => at % 10 === 0,
  'the oldest tenth': (at, count) => at < count / 10,
  'the newest tenth': (at, count) => at >= 0.9 * count,
};

class Filler {
  /** The existing keys, oldest first. */
  keys: string[] = [];
  private nextKey = 0;

  constructor(
    private readonly disked: DiskedCluster,
    private readonly write: (key: string) => string[],
    public client: RespClient,
  ) {}

  /** Returns false if the disk was too full for any of the writes. */
  async writeBatch(): Promise<boolean> {
    const { length } = this.keys;
    const writeKey = async (): Promise<void> => {
      const key = `key:${this.nextKey++}`;
      const outcome = await this.client.call(...this.write(key));
      if (outcome.kind === 'ok') this.keys.push(key);
      else assert.match(outcome.error, /^MISCONF/);
    };
    await Promise.all(Array.from({ length: KEYS_PER_BATCH }, writeKey));
    return this.keys.length === length + KEYS_PER_BATCH;
  }

  async fill(): Promise<void> {
    for (let [freeBytes, stableMs] = [0, 0]; stableMs < SETTLE_MS; stableMs += 100) {
      while (await this.writeBatch()) stableMs = 0;
      if (Math.abs(freeBytes - this.disked.freeBytes(1)) > MIB / 4)
        [freeBytes, stableMs] = [this.disked.freeBytes(1), 0];
      await sleep(100);
    }
  }

  /** Returns the number of deleted keys. */
  async delete(isChosen: (at: number, count: number) => boolean): Promise<number> {
    const { keys } = this;
    const chosen = keys.filter((_, at) => isChosen(at, keys.length));
    this.keys = keys.filter((_, at) => !isChosen(at, keys.length));
    for (let at = 0; at < chosen.length; at += KEYS_PER_BATCH) {
      // Even deletions are rejected while a compaction occupies the reserved space.
      const isDeleted = async (): Promise<boolean> =>
        (await this.client.call('DEL', ...chosen.slice(at, at + KEYS_PER_BATCH))).kind === 'ok';
      await within('a deletion to be accepted', isDeleted, WAIT_MS_MAX, 200);
    }
    return chosen.length;
  }

  async restart(): Promise<void> {
    const { cluster } = this.disked;
    this.client.close();
    await cluster.kill('node-1');
    cluster.startAgain('node-1');
    await within('the node to be ready', () => cluster.isReady(1), WAIT_MS_MAX, 200);
    this.client = await cluster.connect(1, WAIT_MS_MAX);
  }
}

for (const [kind, write] of Object.entries(WRITES)) {
  test(`on a disk that is full of ${kind}, deleting any tenth lets writes resume`, { skip }, async (t) => {
    const environment = { TALUS_FREE_BYTES_MIN: `${64 * MIB}` };
    const disked = await DiskedCluster.start({ mib: 192, nodes: 1, args: ['--slots', '4'], environment });
    t.after(() => disked.stop());
    const filler = new Filler(disked, write, await disked.cluster.connect(1, WAIT_MS_MAX));
    t.after(() => filler.client.close());
    await filler.fill();
    for (const isKilled of [false, true]) {
      for (const [tenth, isChosen] of Object.entries(TENTHS)) {
        const what = `deleting ${tenth}${isKilled ? ' and a kill' : ''}`;
        const deleted = await filler.delete(isChosen);
        const [kept, startMs] = [filler.keys.length, performance.now()];
        if (isKilled) await filler.restart();
        await within(`writes to resume after ${what}`, () => filler.writeBatch(), WAIT_MS_MAX, 200);
        const seconds = ((performance.now() - startMs) / 1000).toFixed(1);
        await filler.fill();
        const added = filler.keys.length - kept;
        t.diagnostic(`${what}: writes resumed after ${seconds} s; ${deleted} keys deleted, ${added} added`);
        assert.ok(added > deleted / 2, `after ${what}, only ${added} keys replaced ${deleted}`);
        assert.equal(await filler.client.query('DBSIZE'), filler.keys.length);
      }
    }
  });
}
