/**
 * Redis with two replicas, all three with their append-only file on: `always` (a sync before each answer) or `everysec`.
 *
 * `WAIT 1` is what Redis has nearest to a quorum, and it is less: it says that one replica has received the write, not that it has
 * it on disk; a fail-over may still choose the other replica; and others have seen the write before WAIT is answered.
 */
import { join } from 'node:path';
import { REPLICAS, ReplicatedPrimary } from './replicated-primary.js';
import type { Servers, System } from './system.js';

const PEERS = {
  always: {
    'redis-wait': 'on the disk of one, received by a second (WAIT 1); may be lost at a fail-over',
    'redis-async': 'on the disk of one; lost when it is',
  },
  everysec: { 'redis-everysec': 'in the memory of one; on its disk within a second' },
} as const satisfies Readonly<Record<string, Readonly<Record<string, string>>>>;

type Sync = keyof typeof PEERS;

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
    const guarantee = (PEERS[this.sync] as Readonly<Record<string, string>>)[name];
    return guarantee === undefined ? undefined : this.primary.system(name, guarantee, name === 'redis-wait');
  }

  stop(): Promise<void> {
    return this.primary.stop();
  }
}
