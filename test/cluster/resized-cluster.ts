/**
 * Five nodes behind a load balancer, with helpers that change the default table's replica count and verify
 * the disks afterwards.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { readEngineDigests } from '../../jepsen-style/engine-digests.js';
import { waitUntil } from '../../testkit/processes.js';
import { SEVERAL_SLOTS, TalusCluster } from '../../testkit/talus-cluster.js';
import { BalancedCluster } from './balanced-cluster.js';
import { Balancer } from './load-balancer.js';

export const NODES = [1, 2, 3, 4, 5];
export const SLOTS = 16;
const WAIT_SECONDS = 180;
/** Replicas are removed and garbage collected some time after a slot has reached its desired members. */
const GONE_MS_MAX = 60_000;

export class ResizedCluster extends BalancedCluster {
  static override async start(): Promise<ResizedCluster> {
    const cluster = await TalusCluster.start({
      nodes: NODES.length,
      args: [...SEVERAL_SLOTS, '--replicas', '3'],
    });
    return new ResizedCluster(cluster, await Balancer.start(cluster));
  }

  /** Sets the desired replica count without waiting for the change. */
  async desired(replicas: number): Promise<void> {
    const said = await this.cluster.talusOutput('table', 'replicas', 'default', `${replicas}`);
    assert.match(
      said,
      new RegExp(`replica count set to ${replicas}; slots are being updated in the background`),
    );
  }

  async changeTo(replicas: number): Promise<void> {
    const wait = ['--wait', '--timeout', `${WAIT_SECONDS}`];
    const said = await this.cluster.talusOutput('table', 'replicas', 'default', `${replicas}`, ...wait);
    assert.match(said, new RegExp(`replica count set to ${replicas}; all slots have been updated`));
  }

  /** Returns the number of replicas on each node. */
  async replicas(): Promise<readonly number[]> {
    return this.cluster.metrics('talus_replicas');
  }

  async untilRemovedAreGone(replicas: number): Promise<void> {
    const isGone = await waitUntil(async () => sum(await this.replicas()) === replicas * SLOTS, GONE_MS_MAX);
    const held = await this.replicas();
    assert.ok(isGone, `replicas: ${held}`);
    assert.ok(Math.max(...held) - Math.min(...held) <= 1, `even: ${held}`);
  }

  /**
   * Stops the cluster and checks that the disks hold `replicas` equal replicas of each slot and nothing else.
   */
  async assertDisks(replicas: number): Promise<void> {
    const held = await this.replicas();
    await this.cluster.waitForGarbageCollection();
    assert.deepEqual(await this.cluster.halt(), []);
    const copies = new Map<string, number>();
    for (const node of NODES) {
      const digests = await readEngineDigests(join(this.cluster.nodeDirectory(node), 'engine'));
      assert.equal(digests.length, held[node - 1], 'a state for each replica');
      for (const digest of digests) copies.set(digest, (copies.get(digest) ?? 0) + 1);
    }
    assert.equal(sum([...copies.values()]), replicas * SLOTS);
    assert.ok(
      [...copies.values()].every((count) => count % replicas === 0),
      `${[...copies.values()]}`,
    );
  }
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, one) => total + one, 0);
}
