/**
 * Kvrocks with two replicas, syncing its write-ahead log before it answers. Without WAIT: with it a load of 50 connections on Kvrocks 2.14 never ended.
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
    if (name !== 'kvrocks') return undefined;
    if (this.children.length === 0) await this.start();
    return {
      name,
      promise: 'on the disk of one; lost when it is',
      protocol: 'resp',
      wait: false,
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
