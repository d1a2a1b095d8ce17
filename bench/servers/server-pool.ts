/**
 * The servers of a benchmark run. They start on first use and stop together, and their data is then removed.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { FIFTH_RELEASE, FOURTH_RELEASE, SECOND_RELEASE } from '../../testkit/released-build.js';
import { EtcdServers } from './etcd.js';
import { KvrocksServers } from './kvrocks.js';
import { ProtocolOnlyServer } from './protocol-only.js';
import { RedisServers } from './redis.js';
import { ReleasedServers } from './released.js';
import { type Servers, type System, Unavailable } from './system.js';
import { type TalusOptions, TalusServers } from './talus.js';

const SECOND_RELEASE_DEFAULTS: TalusOptions = { slots: 16, nodes: 3, leaders: 'spread' };

export class ServerPool {
  readonly talus: TalusServers;
  readonly skipped: string[] = [];
  private readonly directory = mkdtempSync(join(tmpdir(), 'talus-bench-'));
  private readonly servers: readonly Servers[];
  /** Stops the servers on Ctrl-C. Those in separate process groups would otherwise keep running. */
  private readonly interrupted = (): void => void this.stop().finally(() => process.exit(1));

  constructor(options: TalusOptions) {
    this.talus = new TalusServers(options);
    this.servers = [
      this.talus,
      new ReleasedServers('released', undefined, options),
      new ReleasedServers('0.3.0', FIFTH_RELEASE, options),
      new ReleasedServers('0.2.0', FOURTH_RELEASE, options),
      new ReleasedServers(SECOND_RELEASE, SECOND_RELEASE, SECOND_RELEASE_DEFAULTS),
      new KvrocksServers(this.directory),
      new RedisServers(this.directory, 'always'),
      new RedisServers(this.directory, 'everysec'),
      new EtcdServers(this.directory),
      new ProtocolOnlyServer(),
    ];
    process.once('SIGINT', this.interrupted).once('SIGTERM', this.interrupted);
  }

  /** Returns the available systems in order, and records the others in `skipped`. */
  async systems(names: readonly string[]): Promise<readonly System[]> {
    const systems: System[] = [];
    for (const name of names) {
      try {
        systems.push(await this.system(name));
      } catch (error) {
        if (!(error instanceof Unavailable)) throw error;
        this.skipped.push(`${name}: ${error.message}`);
      }
    }
    return systems;
  }

  async stop(): Promise<void> {
    try {
      for (const server of this.servers) await server.stop();
    } finally {
      process.off('SIGINT', this.interrupted).off('SIGTERM', this.interrupted);
      rmSync(this.directory, { recursive: true, force: true });
    }
  }

  private async system(name: string): Promise<System> {
    for (const server of this.servers) {
      const system = await server.system(name);
      if (system !== undefined) return system;
    }
    throw new Error(`unknown system ${name}`);
  }
}
