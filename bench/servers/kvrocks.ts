/**
 * Kvrocks with two replicas, syncing its write-ahead log before it answers. Without WAIT: with it a load of 50 connections on Kvrocks 2.14 never ended.
 */
import { join } from 'node:path';
import { REPLICAS, ReplicatedPrimary } from './replicated-primary.js';
import type { Servers, System } from './system.js';

export class KvrocksServers implements Servers {
  private readonly primary: ReplicatedPrimary;

  constructor(directory: string) {
    this.primary = new ReplicatedPrimary(join(directory, 'kvrocks'), {
      name: 'kvrocks',
      args: (primaryPort) => [
        ...['--log-dir', 'stdout', '--rocksdb.write_options.sync', 'yes'],
        ...(primaryPort === undefined ? [] : ['--slaveof', `127.0.0.1 ${primaryPort}`]),
      ],
      ready: /ready to accept/i,
      linked: new RegExp(`^connected_slaves:${REPLICAS}`, 'm'),
    });
  }

  async system(name: string): Promise<System | undefined> {
    return name === 'kvrocks'
      ? this.primary.system(name, 'on the disk of one; lost when it is', false)
      : undefined;
  }

  stop(): Promise<void> {
    return this.primary.stop();
  }
}
