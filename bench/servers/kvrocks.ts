/**
 * Kvrocks with two replicas. It syncs its write-ahead log before it replies. WAIT is not used, because on
 * Kvrocks 2.14 a load of 50 connections with WAIT never finished.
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
    return name === 'kvrocks' ? this.primary.system(name, "on the primary's disk only", false) : undefined;
  }

  stop(): Promise<void> {
    return this.primary.stop();
  }
}
