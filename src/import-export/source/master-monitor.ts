/**
 * Polls a master's replication offset with INFO, to measure the lag of a live import. If INFO is not
 * permitted, the import works without this information.
 */

import { ReconnectingClient } from '../client/reconnecting-client.js';
import { replyText } from '../client/reply-accessors.js';
import type { Master } from './cluster-masters.js';
import { ReplicationLag } from './replication-lag.js';

export class MasterMonitor {
  readonly lag = new ReplicationLag();
  private client: ReconnectingClient | undefined;

  constructor(private readonly address: Master['address']) {}

  async sampleOffset(nowMs: number): Promise<void> {
    const offset = await this.readOffset();
    if (offset !== undefined) this.lag.addSample(offset, nowMs);
  }

  async readOffset(): Promise<number | undefined> {
    const offset = /^master_repl_offset:(\d+)/m.exec(await this.info('replication'))?.[1];
    return offset === undefined ? undefined : Number(offset);
  }

  /** Returns the numbers of the databases that contain keys. Pika puts no colon after the number. */
  async databases(): Promise<readonly number[]> {
    const keyspace = await this.info('keyspace');
    return [...keyspace.matchAll(/^db(\d+)[: _]/gm)].map(([, number]) => Number(number));
  }

  private async info(section: string): Promise<string> {
    try {
      this.client ??= await ReconnectingClient.open({ ...this.address, database: undefined });
      const [info] = await this.client.sendAll([['INFO', section]]);
      return replyText(info) ?? '';
    } catch {
      return '';
    }
  }

  close(): void {
    this.client?.close();
  }
}
