/**
 * A cluster whose node-1 can be crashed repeatedly at failpoints (see failing-node.ts) while clients write.
 *
 * In each round the node catches up, a failpoint is armed, the load triggers it, and the node kills itself
 * with SIGKILL and is restarted. For snapshot failpoints, the node first stays down until the others have
 * compacted their logs. At the end, every acknowledged write must be present, and all replicas of a slot must
 * be equal on disk.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { readEngineDigests } from '../../jepsen-style/engine-digests.js';
import type { AdminClient } from '../../src/rpc/admin/admin-client.js';
import type { AdminSlot } from '../../src/rpc/admin/admin-wire.js';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { adminClient } from '../../testkit/admin.js';
import type { Child } from '../../testkit/child.js';
import { waitUntil } from '../../testkit/processes.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { type Failpoint, SNAPSHOT_FAILPOINTS } from '../storage/failpoints.js';
import type { Trap } from './failing-node.js';
import { KeyWriters } from './key-writers.js';

const FAILING_NODE = join(packageRoot(), 'dist', 'test', 'cluster', 'failing-node.js');
const NAME = 'node-1';
export const SLOTS = 3;
/** Much longer than any successful run, even on a busy machine. */
const WAIT_MS_MAX = 90_000;
/**
 * Number of commands written while the node is down, so that the other nodes compact the entries that it
 * needs.
 */
const AWAY_COMMANDS = 200;
/** Interval between checkpoints. */
const CHECKPOINT_MS = 100;
/** Failpoints that only FLUSHALL triggers, unless the node needs a snapshot. */
const FLUSHED: ReadonlySet<Failpoint> = new Set(['state flip', 'garbage rows', 'garbage marker']);
/** After this time, a flush has either triggered the failpoint or reached the node through a snapshot. */
const FLUSHED_MS = 3000;
/** Failpoints in a background job that gets almost no time on a saturated node. */
const PACED: ReadonlySet<Failpoint> = new Set(['reclaim pages', 'reclaim rows']);
const BURST_MS = 4000;
const LIGHT_PAUSE_MS = 1000;
/** Long enough for several checkpoints, after which garbage collection starts. */
const IDLE_MS = 3000;
/**
 * By default, the log is retained after an interrupted transfer, and the restarted node needs no snapshot. Without
 * that log, a slow node gets one snapshot after another, so all slots must be able to receive them at once.
 */
const REPEATED_SNAPSHOTS = { TALUS_SNAPSHOT_LOG_BYTES_MAX: '0', TALUS_SNAPSHOT_TRANSFERS_MAX: `${SLOTS}` };

export class FailingCluster {
  private node: Child | undefined;
  private readonly admin: AdminClient;
  private writers: KeyWriters | undefined;

  static async start(nodes: number, traps: readonly Trap[]): Promise<FailingCluster> {
    const cluster = await TalusCluster.start({
      nodes,
      args: ['--slots', `${SLOTS}`],
      environment: {
        TALUS_LOG_TAIL_BYTES: '1024',
        ...(traps.some(({ point }) => isSnapshotPoint(point)) && REPEATED_SNAPSHOTS),
        TALUS_CHECKPOINT_INTERVAL_MS: `${CHECKPOINT_MS}`,
        UV_THREADPOOL_SIZE: '16',
      },
    });
    const failing = new FailingCluster(cluster);
    await failing.replace();
    return failing;
  }

  private constructor(readonly cluster: TalusCluster) {
    this.admin = adminClient(cluster.pmAddress);
  }

  async stop(): Promise<void> {
    this.admin.close();
    await this.writers?.stop().catch(() => {});
    await this.cluster.stop();
  }

  /** Starts writers on every node. The writers on node-1 lose their connections in each crash. */
  startLoad(): void {
    this.writers = new KeyWriters(this.cluster.addresses);
  }

  get acknowledged(): number {
    return this.writers?.acknowledged ?? 0;
  }

  /** Crashes node-1 at the failpoint and restarts it. */
  async dieAt(trap: Trap): Promise<void> {
    const how = `${trap.moment} ${trap.point}, hit ${trap.hits}`;
    if (isSnapshotPoint(trap.point)) await this.lagBehind(trap);
    else this.node!.process.send(trap);
    const flushed = FLUSHED.has(trap.point) ? this.flushUntilDead(this.node!) : undefined;
    if (PACED.has(trap.point)) await this.burstUntilDead(this.node!);
    await this.untilDead(how);
    this.startNode(undefined);
    await flushed;
    await this.caughtUp(how);
    assert.deepEqual(this.writers!.faults, [], how);
  }

  /** Checks that every node serves all acknowledged writes, and that the replicas are equal on disk. */
  async assertWhole(): Promise<number> {
    const { cluster } = this;
    await this.writers!.progress(100, WAIT_MS_MAX);
    await this.writers!.stop();
    await this.node!.stop('SIGKILL');
    cluster.startAgain(NAME);
    await this.caughtUp('the end');
    let keys = 0;
    for (const address of cluster.addresses) keys = await this.writers!.assertAllThere(address);
    await sleep(IDLE_MS);
    await cluster.waitForGarbageCollection();
    assert.deepEqual(await cluster.halt(), []);
    const copies = new Map<string, number>();
    for (const name of cluster.names.filter((one) => one.startsWith('node'))) {
      const digests = await readEngineDigests(join(cluster.dataDir, name, 'engine'));
      assert.equal(digests.length, SLOTS, `${name}: a state for each slot`);
      for (const digest of digests) copies.set(digest, (copies.get(digest) ?? 0) + 1);
    }
    for (const count of copies.values())
      assert.equal(count % cluster.nodes, 0, `${[...copies.values()]} equal replicas`);
    return keys;
  }

  /** Replaces the launcher's node-1 with one that supports failpoints. */
  private async replace(): Promise<void> {
    await this.cluster.kill(NAME);
    this.startNode(undefined);
    await this.caughtUp('the beginning');
  }

  private startNode(trap: Trap | undefined): void {
    this.node = this.cluster.startOther(
      FAILING_NODE,
      NAME,
      ...(trap === undefined ? [] : [JSON.stringify(trap)]),
    );
  }

  /** Keeps the node down until it needs snapshots, then starts it with the failpoint armed. */
  private async lagBehind(trap: Trap): Promise<void> {
    await this.node!.stop('SIGKILL');
    await this.writers!.progress(AWAY_COMMANDS, WAIT_MS_MAX);
    await sleep(3 * CHECKPOINT_MS);
    this.startNode(trap);
  }

  /**
   * Repeats FLUSHALL until the node dies, because a flush that arrives through a snapshot does not trigger
   * the failpoint. If the node dies before it replies, this continues until the node has been restarted.
   */
  private async flushUntilDead(node: Child): Promise<void> {
    const deadlineMs = performance.now() + WAIT_MS_MAX;
    do await this.writers!.flush(this.cluster.addresses.at(-1)!);
    while (!(await waitUntil(() => !node.isRunning, FLUSHED_MS)) && performance.now() < deadlineMs);
  }

  /** Alternates between the full load, which creates garbage, and a light one, which leaves time to collect it. */
  private async burstUntilDead(node: Child): Promise<void> {
    const writers = this.writers!;
    const { pauseMs } = writers;
    for (let phase = 0; node.isRunning && phase < WAIT_MS_MAX / BURST_MS; phase++) {
      writers.pauseMs = phase % 2 === 0 ? pauseMs : LIGHT_PAUSE_MS;
      await waitUntil(() => !node.isRunning, BURST_MS);
    }
    writers.pauseMs = pauseMs;
  }

  private async untilDead(how: string): Promise<void> {
    const node = this.node!;
    assert.ok(await waitUntil(() => !node.isRunning, WAIT_MS_MAX), `the failpoint was never reached: ${how}`);
    assert.equal(node.process.signalCode, 'SIGKILL', `${how}: ${this.cluster.output}`);
  }

  /**
   * Waits until the node's replicas have applied everything that was committed when it became ready. In a
   * single-node cluster, readiness is enough.
   */
  private async caughtUp(how: string): Promise<void> {
    assert.ok(await waitUntil(() => this.cluster.isReady(1), WAIT_MS_MAX, 50), `not ready after ${how}`);
    if (this.cluster.nodes === 1) return;
    const targets = new Map((await this.slots()).map(({ groupId, commitIndex }) => [groupId, commitIndex]));
    const nodeId = (await this.admin.listNodes()).find(({ name }) => name === NAME)!.nodeId;
    const isThere = async (): Promise<boolean> =>
      (await this.slots()).every(({ groupId, replicas }) => {
        const own = replicas.find((replica) => replica.nodeId === nodeId);
        return own !== undefined && own.appliedIndex >= targets.get(groupId)!;
      });
    assert.ok(await waitUntil(isThere, WAIT_MS_MAX, 100), `not caught up after ${how}`);
  }

  private async slots(): Promise<readonly AdminSlot[]> {
    const { tables } = await this.admin.getCluster();
    return tables.find(({ name }) => name === 'default')!.slotList;
  }
}

export function isSnapshotPoint(point: Failpoint): boolean {
  return (SNAPSHOT_FAILPOINTS as readonly Failpoint[]).includes(point);
}
