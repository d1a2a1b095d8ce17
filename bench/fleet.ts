/**
 * The servers of a run: started when their first peer is asked for, stopped together, their data removed.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { SECOND_RELEASE } from '../testkit/released-build.js';
import { CeilingServer } from './peers/ceiling.js';
import { EtcdServers } from './peers/etcd.js';
import { KvrocksServers } from './peers/kvrocks.js';
import { NotHere, type Peer, type Servers } from './peers/peer.js';
import { RedisServers } from './peers/redis.js';
import { ReleasedServers } from './peers/released.js';
import { type TalusOptions, TalusServers } from './peers/talus.js';

const SECOND_RELEASE_DEFAULTS: TalusOptions = { slots: 16, nodes: 3, leaders: 'spread' };

export class Fleet {
  readonly talus: TalusServers;
  readonly skipped: string[] = [];
  private readonly directory = mkdtempSync(join(tmpdir(), 'talus-bench-'));
  private readonly servers: readonly Servers[];
  /** Servers in process groups of their own outlive a killed bench; Ctrl-C must not leave them. */
  private readonly interrupted = (): void => void this.stop().finally(() => process.exit(1));

  constructor(options: TalusOptions) {
    this.talus = new TalusServers(options);
    this.servers = [
      this.talus,
      new ReleasedServers('released', undefined, options),
      new ReleasedServers(SECOND_RELEASE, SECOND_RELEASE, SECOND_RELEASE_DEFAULTS),
      new KvrocksServers(this.directory),
      new RedisServers(this.directory, 'always'),
      new RedisServers(this.directory, 'everysec'),
      new EtcdServers(this.directory),
      new CeilingServer(),
    ];
    process.once('SIGINT', this.interrupted).once('SIGTERM', this.interrupted);
  }

  /** Those that can be had, in order; the others are noted as skipped. */
  async peers(names: readonly string[]): Promise<readonly Peer[]> {
    const peers: Peer[] = [];
    for (const name of names) {
      try {
        peers.push(await this.peer(name));
      } catch (error) {
        if (!(error instanceof NotHere)) throw error;
        this.skipped.push(`${name}: ${error.message}`);
      }
    }
    return peers;
  }

  async stop(): Promise<void> {
    try {
      for (const server of this.servers) await server.stop();
    } finally {
      process.off('SIGINT', this.interrupted).off('SIGTERM', this.interrupted);
      rmSync(this.directory, { recursive: true, force: true });
    }
  }

  private async peer(name: string): Promise<Peer> {
    for (const server of this.servers) {
      const peer = await server.peer(name);
      if (peer !== undefined) return peer;
    }
    throw new Error(`no servers know the peer ${name}`);
  }
}
