/**
 * Reads a master's replication offset and key counts with INFO. If INFO is not permitted, the import works without
 * this information. Also detects a stalled master, whose replication stream is as silent as that of an idle one.
 */

import type { Reply } from '../../resp/reply.js';
import type { Env } from '../../runtime/env.js';
import type { Argv } from '../client/command-encoding.js';
import { ReconnectingClient } from '../client/reconnecting-client.js';
import { replyText } from '../client/reply-accessors.js';
import type { Master } from './cluster-masters.js';
import { ReplicationLag } from './replication-lag.js';

/** The number of numbered databases in a Talus cluster. */
const TALUS_DATABASES = 16;
/** A sample is slow if it takes this much longer than the fastest one, which approximates the network latency. */
const SLOW_SAMPLE_MS = 1000;
const STALLED_ERROR = /^(?:BUSY|LOADING) /;

export class MasterMonitor {
  readonly lag = new ReplicationLag();
  /** False if the last sample failed, so that `lag` may be outdated. */
  isLagKnown = true;
  /** The period of consecutive samples that the master answered promptly. Undefined if the last one failed or was slow. */
  responsive: { readonly fromMs: number; readonly untilMs: number } | undefined;
  private fastestSampleMs = Number.POSITIVE_INFINITY;
  private client: ReconnectingClient | undefined;

  constructor(private readonly address: Master['address']) {}

  async sample(env: Pick<Env, 'monotonicMs'>): Promise<void> {
    const startMs = env.monotonicMs();
    // INFO alone can hide a stall: it succeeds during loading, and NOPERM takes precedence over BUSY.
    const replies = await this.trySend([['INFO', 'replication'], ['PING']]);
    const elapsedMs = env.monotonicMs() - startMs;
    const offset = parseOffset(replyText(replies?.[0]) ?? '');
    this.isLagKnown = offset !== undefined;
    if (offset !== undefined) this.lag.addSample(offset, startMs);

    const isServing = replies?.every((reply) => reply.kind !== 'error' || !STALLED_ERROR.test(reply.text));
    if (isServing) this.fastestSampleMs = Math.min(this.fastestSampleMs, elapsedMs);
    const isPrompt = isServing && elapsedMs < this.fastestSampleMs + SLOW_SAMPLE_MS;
    this.responsive = isPrompt ? { fromMs: this.responsive?.fromMs ?? startMs, untilMs: startMs } : undefined;
  }

  async readOffset(): Promise<number | undefined> {
    return parseOffset(await this.info('replication'));
  }

  /** Returns the numbers of the databases that the master lists. */
  async databases(): Promise<readonly number[]> {
    return [...((await this.keyCounts())?.keys() ?? [])];
  }

  /** Returns the number of keys in each database. Pika has a line per type, and puts no colon after the number. */
  async keyCounts(): Promise<ReadonlyMap<number, number> | undefined> {
    const keyspace = await this.info('keyspace');
    if (keyspace === '') return undefined;
    const counts = new Map<number, number>();
    for (const [, database, keys = 0] of keyspace.matchAll(/^db(\d+)[: _](?:.*?keys=(\d+))?/gm))
      counts.set(Number(database), (counts.get(Number(database)) ?? 0) + Number(keys));
    // A Talus source also lists its named tables, under ids that are not database numbers in the target.
    for (const [, id] of (await this.info('tables')).matchAll(/^table_[\w-]+:id=(\d+)/gm))
      if (Number(id) >= TALUS_DATABASES) counts.delete(Number(id));
    return counts;
  }

  /** Returns the non-empty tables of a Talus source that are not numbered databases. */
  async namedTables(): Promise<readonly string[]> {
    const tables = await this.info('tables');
    return [...tables.matchAll(/^table_([\w-]+):/gm)]
      .map(([, name]) => name!)
      .filter((name) => name !== 'default');
  }

  /** Returns the database, or the id of the named table, in which connections start. Assumes 0 if that is unknown. */
  async initialDatabase(): Promise<number> {
    return Number(/ db=(\d+)/.exec(await this.query('CLIENT', 'INFO'))?.[1] ?? 0);
  }

  async isClusterNode(): Promise<boolean> {
    return /^(?:redis|server)_mode:cluster/m.test(await this.info('server'));
  }

  private info(section: string): Promise<string> {
    return this.query('INFO', section);
  }

  private async query(...argv: readonly string[]): Promise<string> {
    return replyText((await this.trySend([argv]))?.[0]) ?? '';
  }

  private async trySend(commands: readonly Argv[]): Promise<readonly Reply[] | undefined> {
    try {
      this.client ??= await ReconnectingClient.open({ ...this.address, database: undefined });
      return await this.client.sendAll(commands);
    } catch {
      return undefined;
    }
  }

  close(): void {
    this.client?.close();
  }
}

function parseOffset(info: string): number | undefined {
  const offset = /^master_repl_offset:(\d+)/m.exec(info)?.[1];
  return offset === undefined ? undefined : Number(offset);
}
