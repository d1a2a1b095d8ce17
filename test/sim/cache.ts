/** Test fixture: a simulated cluster whose default table is used as a cache. */
import assert from 'node:assert/strict';
import type { Reply } from '../../src/resp/reply.js';
import { compareReplicas } from './checks/dumps.js';
import { type Execute, withSimCluster } from './cluster-with-client.js';
import { FAULT_FREE_SCENARIO } from './crash-script.js';
import type { Scenario } from './scenario.js';
import type { SimCluster } from './sim-cluster.js';

/** Long enough to be stored in the value log. */
export const VALUE = 'v'.repeat(970);
export const LIMIT = 200_000;
const { node } = FAULT_FREE_SCENARIO;
const ROOMY = { node: { ...node, binlog: { ...node.binlog, segmentBytes: 1 << 20 } } };

export const range = (count: number, from = 0) => Array.from({ length: count }, (_, at) => from + at);
export const pass = (sim: SimCluster, ms: number) => sim.scheduler.runUntil(sim.scheduler.nowUs + ms * 1000);

export function plain(reply: Reply): unknown {
  if (reply.kind === 'array') return reply.items.map(plain);
  if (reply.kind === 'integer') return Number(reply.value);
  if ('bytes' in reply) return reply.bytes.toString();
  return 'text' in reply ? reply.text.toString() : null;
}

export class Cache {
  constructor(
    readonly sim: SimCluster,
    private readonly execute: Execute,
  ) {}

  async run(...argv: string[]): Promise<unknown> {
    return plain((await this.execute([argv]))[0]!);
  }

  async runAll(commands: readonly (readonly string[])[]): Promise<unknown[]> {
    const replies: unknown[] = [];
    for (let at = 0; at < commands.length; at += 20) {
      replies.push(...(await this.execute(commands.slice(at, at + 20))).map(plain));
      await pass(this.sim, 100);
    }
    return replies;
  }

  async limit(bytes: number, policy: string): Promise<void> {
    assert.equal(await this.run('CONFIG', 'SET', 'maxmemory', `${bytes}`, 'maxmemory-policy', policy), 'OK');
    await pass(this.sim, 1500);
  }

  set(prefix: string, numbers: readonly number[], ...options: string[]): Promise<unknown[]> {
    return this.runAll(numbers.map((number) => ['SET', `${prefix}${number}`, VALUE, ...options]));
  }

  countExisting(prefix: string, numbers: readonly number[]): Promise<unknown> {
    return this.run('EXISTS', ...numbers.map((number) => `${prefix}${number}`));
  }

  async usedBytes(): Promise<number> {
    await pass(this.sim, 1500);
    return Number(/used_memory:(\d+)/.exec(String(await this.run('INFO', 'memory')))![1]);
  }

  async assertAtLimit(): Promise<void> {
    const usedBytes = await this.usedBytes();
    assert.ok(usedBytes > 0.9 * LIMIT && usedBytes <= LIMIT, `${usedBytes} bytes`);
    const stored = Number(await this.run('DBSIZE')) * 1000;
    assert.ok(
      Math.abs(stored - usedBytes) < 0.03 * LIMIT,
      `${stored} bytes are stored, but ${usedBytes} are counted`,
    );
  }

  async assertEqualReplicas(): Promise<void> {
    await this.sim.wait('the replicas to converge', 10_000, () => this.sim.hasConverged());
    await compareReplicas(this.sim);
  }
}

export function withCache(scenario: Partial<Scenario>, body: (cache: Cache) => Promise<void>): Promise<void> {
  return withSimCluster({ ...ROOMY, ...scenario }, (sim, execute) => body(new Cache(sim, execute)));
}
