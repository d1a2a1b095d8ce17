/** A three-node cluster with a probe in each node (probes/loop-probe.ts) and a memory monitor. */
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { hash14, slotOfHash } from '../../src/slot/model/hash-slot.js';
import { settledLeaders } from '../../testkit/leaders.js';
import { waitUntil } from '../../testkit/processes.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { PipelinedClient } from '../load/pipelined-client.js';
import { waitUntilIdle } from '../probes/cpu.js';
import type { ProbeDump } from '../probes/loop-probe.js';
import { MachineMonitor } from '../probes/machine-monitor.js';
import { MemoryMonitor } from '../probes/memory-monitor.js';
import { Probes } from '../probes/probe-client.js';

export interface ProbedClusterOptions {
  readonly slots: number;
  /** Node settings, as environment variables. */
  readonly environment: Readonly<Record<string, string>>;
  /** A data directory that the caller owns. It is not removed. */
  readonly directory?: string;
}

const NODES = 3;
const READY_MS_MAX = 300_000;
const WRITTEN_MS_MAX = 600_000;
const POLL_MS = 100;
const IDLE_POLL_MS = 2000;
const IDLE_TIMEOUT_MS = 300_000;

export class ProbedCluster {
  readonly memory: MemoryMonitor;
  private machineMonitor: MachineMonitor | undefined;
  private led: readonly number[] = [];

  static async start(options: ProbedClusterOptions): Promise<ProbedCluster> {
    const probes = new Probes(mkdtempSync(join(tmpdir(), 'talus-probe-')));
    const cluster = await TalusCluster.start({
      args: ['--slots', `${options.slots}`, '--nodes', `${NODES}`],
      environment: { ...options.environment, ...probes.environment },
      readyMsMax: READY_MS_MAX,
      ...(options.directory === undefined ? {} : { directory: options.directory }),
    });
    const one = new ProbedCluster(cluster, options.slots, probes);
    await one.refreshLeaders();
    return one;
  }

  private constructor(
    readonly talus: TalusCluster,
    readonly slots: number,
    private readonly probes: Probes,
  ) {
    this.memory = new MemoryMonitor(() => this.nodes.flatMap((node) => this.pidIfAlive(node)));
  }

  /** Starts on first use, so that it does not disturb benchmarks that do not need it. */
  get machine(): MachineMonitor {
    this.machineMonitor ??= new MachineMonitor();
    return this.machineMonitor;
  }

  get nodes(): readonly number[] {
    return Array.from({ length: NODES }, (_, at) => at + 1);
  }

  pid(node: number): number {
    return this.talus.pidOf(`node-${node}`);
  }

  /** Waits until leadership is stable, and records the leaders. */
  async refreshLeaders(): Promise<void> {
    const leaders = await settledLeaders(this.talus.addresses[0]!, this.slots);
    this.led = leaders.map((leader) => 1 + this.talus.clusterAddresses.indexOf(leader!));
  }

  slotOf(key: string): number {
    return slotOfHash(hash14(Buffer.from(key)), this.slots);
  }

  leaderOf(key: string): number {
    return this.led[this.slotOf(key)]!;
  }

  leaderOfSlot(slot: number): number {
    return this.led[slot]!;
  }

  client(node: number): Promise<PipelinedClient> {
    return PipelinedClient.open(this.talus.respPort(node));
  }

  clients(): Promise<PipelinedClient[]> {
    return Promise.all(this.nodes.map((node) => this.client(node)));
  }

  probe(node: number): Promise<ProbeDump> {
    return this.probes.read(this.pid(node));
  }

  probeAll(): Promise<ProbeDump[]> {
    return Promise.all(this.nodes.map((node) => this.probe(node)));
  }

  /** Waits until all dirty data has been written to the storage engine and the nodes are idle. */
  async waitUntilFlushed(nodes: readonly number[] = this.nodes): Promise<void> {
    const isWritten = async (): Promise<boolean> => {
      const dirty = await Promise.all(nodes.map((node) => this.talus.metric(node, 'talus_dirty_bytes')));
      return dirty.every((bytes) => bytes === 0);
    };
    if (!(await waitUntil(isWritten, WRITTEN_MS_MAX, POLL_MS)))
      throw new Error('timed out waiting for dirty data to be written');
    // After a long load, LevelDB keeps compacting for minutes.
    const pids = nodes.map((node) => this.pid(node));
    if (!(await waitUntilIdle(pids, IDLE_POLL_MS, IDLE_TIMEOUT_MS)))
      throw new Error('timed out waiting for the nodes to become idle');
  }

  async stop(): Promise<void> {
    this.memory.stop();
    this.machineMonitor?.stop();
    await this.talus.stop();
    this.probes.remove();
  }

  private pidIfAlive(node: number): number[] {
    try {
      return [this.pid(node)];
    } catch {
      return [];
    }
  }
}
