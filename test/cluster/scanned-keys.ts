/**
 * Writes a fixed set of keys and then scans the table repeatedly. Every scan must return all of those keys.
 */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Address, RespClient } from '../../testkit/resp-client.js';
import type { RespReply } from '../../testkit/resp-parser.js';

const TIMEOUT_MS = 15_000;
const WRITE_BATCH_SIZE = 500;
const COUNT = '300';

export class ScannedKeys {
  /** Number of completed scans. */
  completedScans = 0;
  readonly missed: string[] = [];
  private stopped = false;
  private running: Promise<void> = Promise.resolve();

  /** Writes the keys and starts scanning. `pauseMs` is the pause between scans. */
  static async write(address: Address, count: number, pauseMs = 0): Promise<ScannedKeys> {
    const client = await RespClient.connect(address, TIMEOUT_MS);
    const keys = Array.from({ length: count }, (_, at) => `there:${at}`);
    for (let at = 0; at < count; at += WRITE_BATCH_SIZE) {
      const pairs = keys.slice(at, at + WRITE_BATCH_SIZE).flatMap((key) => [key, 'v']);
      assert.equal((await client.call('MSET', ...pairs)).kind, 'ok');
    }
    const scanned = new ScannedKeys(client, keys);
    scanned.running = scanned.scanRepeatedly(pauseMs);
    return scanned;
  }

  private constructor(
    private readonly client: RespClient,
    private readonly keys: readonly string[],
  ) {}

  async stop(): Promise<void> {
    this.stopped = true;
    await this.running;
    this.client.close();
  }

  private async scanRepeatedly(pauseMs: number): Promise<void> {
    while (!this.stopped) {
      const seen = new Set<string>();
      let cursor = '0';
      do {
        const page = await this.client.call('SCAN', cursor, 'COUNT', COUNT);
        if (page.kind !== 'ok') {
          this.missed.push(`SCAN: ${page.error}`);
          return;
        }
        const [next, found] = itemsOf(page.reply);
        for (const key of itemsOf(found!)) seen.add(textOf(key));
        cursor = textOf(next!);
      } while (cursor !== '0');
      for (const key of this.keys) if (!seen.has(key)) this.missed.push(key);
      this.completedScans++;
      if (pauseMs > 0) await sleep(pauseMs);
    }
  }
}

function itemsOf(reply: RespReply): readonly RespReply[] {
  assert.equal(reply.kind, 'array');
  return (reply as Extract<RespReply, { kind: 'array' }>).items;
}

function textOf(reply: RespReply): string {
  assert.equal(reply.kind, 'bulk');
  return (reply as Extract<RespReply, { kind: 'bulk' }>).text;
}
