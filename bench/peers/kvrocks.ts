/**
 * Kvrocks with two replicas, each syncing its write-ahead log before it answers, and `WAIT 1` behind each write: as redis.ts does it for Redis.
 */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { freePorts } from '../../jepsen-style/ports.js';
import { Child } from './child.js';
import type { Peer, Servers } from './peer.js';
import { untilReplicated } from './redis.js';

const REPLICAS = 2;

export class KvrocksServers implements Servers {
  private readonly children: Child[] = [];
  private port = 0;

  constructor(private readonly folder: string) {}

  async peer(name: string): Promise<Peer | undefined> {
    if (name !== 'kvrocks-wait') return undefined;
    if (this.children.length === 0) await this.start();
    return {
      name,
      promise: 'on the disk of one, acknowledged by a second (WAIT 1); may be lost at a fail-over',
      protocol: 'resp',
      wait: true,
      targets: async () => [{ host: '127.0.0.1', port: this.port }],
      pids: () => this.children.map(({ pid }) => pid),
    };
  }

  async stop(): Promise<void> {
    await Promise.all(this.children.map((child) => child.stop()));
  }

  private async start(): Promise<void> {
    const offsets = Array.from({ length: 1 + REPLICAS }, (_, i) => i);
    this.port = await freePorts(offsets);
    for (const offset of offsets) {
      const folder = join(this.folder, `kvrocks-${offset}`);
      mkdirSync(folder);
      const args = ['--port', `${this.port + offset}`, '--bind', '127.0.0.1', '--dir', folder];
      args.push('--log-dir', 'stdout', '--rocksdb.write_options.sync', 'yes');
      if (offset > 0) args.push('--slaveof', `127.0.0.1 ${this.port}`);
      this.children.push(await Child.start('kvrocks', args, (said) => /ready to accept/i.test(said)));
    }
    await untilReplicated(this.port, new RegExp(`^connected_slaves:${REPLICAS}`, 'm'));
  }
}
