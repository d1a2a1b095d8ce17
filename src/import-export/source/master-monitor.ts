/** Reads a master's offset by INFO. Where that isn't allowed, the copy works without it. */

import { SteadyClient } from '../client/reconnecting-client.js';
import { textOf } from '../client/reply-accessors.js';
import type { Master } from './cluster-masters.js';
import { Lag } from './replication-lag.js';

export class MasterClock {
  readonly lag = new Lag();
  private client: SteadyClient | undefined;

  constructor(private readonly address: Master['address']) {}

  async look(nowMs: number): Promise<void> {
    const offset = await this.ask();
    if (offset !== undefined) this.lag.look(offset, nowMs);
  }

  async ask(): Promise<number | undefined> {
    const offset = /^master_repl_offset:(\d+)/m.exec(await this.info('replication'))?.[1];
    return offset === undefined ? undefined : Number(offset);
  }

  /** The databases that have keys. */
  async databases(): Promise<readonly number[]> {
    const keyspace = await this.info('keyspace');
    return [...keyspace.matchAll(/^db(\d+):/gm)].map(([, number]) => Number(number));
  }

  private async info(section: string): Promise<string> {
    try {
      this.client ??= await SteadyClient.open({ ...this.address, database: undefined });
      const [info] = await this.client.askAll([['INFO', section]]);
      return textOf(info) ?? '';
    } catch {
      return '';
    }
  }

  close(): void {
    this.client?.close();
  }
}
