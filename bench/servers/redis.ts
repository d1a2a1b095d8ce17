/**
 * Redis with two replicas. All three use an append-only file, with `appendfsync` set to `always` or
 * `everysec`.
 *
 * `WAIT 1` is Redis' closest equivalent to a quorum write, but it is weaker. The replica has received the
 * write but may not have synced it, a failover may promote the other replica, and other clients can see the
 * write before WAIT returns.
 */
import { join } from 'node:path';
import { REPLICAS, ReplicatedPrimary } from './replicated-primary.js';
import type { Servers, System } from './system.js';

const GUARANTEES = {
  always: {
    'redis-wait': "on the primary's disk and received by one replica (WAIT 1); a failover can lose it",
    'redis-async': "on the primary's disk only",
  },
  everysec: { 'redis-everysec': "in the primary's memory; on its disk within a second" },
} as const satisfies Readonly<Record<string, Readonly<Record<string, string>>>>;

type Sync = keyof typeof GUARANTEES;

export class RedisServers implements Servers {
  private readonly primary: ReplicatedPrimary;

  constructor(
    directory: string,
    private readonly sync: Sync,
  ) {
    this.primary = new ReplicatedPrimary(join(directory, `redis-${sync}`), {
      name: 'redis-server',
      args: (primaryPort) => [
        ...['--save', '', '--appendonly', 'yes', '--appendfsync', sync],
        ...(primaryPort === undefined ? [] : ['--replicaof', '127.0.0.1', `${primaryPort}`]),
      ],
      ready: /Ready to accept connections/,
      linked: new RegExp(`(state=online[^]*){${REPLICAS}}`),
    });
  }

  async system(name: string): Promise<System | undefined> {
    const guarantee = (GUARANTEES[this.sync] as Readonly<Record<string, string>>)[name];
    return guarantee === undefined ? undefined : this.primary.system(name, guarantee, name === 'redis-wait');
  }

  stop(): Promise<void> {
    return this.primary.stop();
  }
}
