/**
 * Job queue libraries process 2,000 jobs each while the leader is killed five times. Their own node stays up.
 * Every job must run exactly once, and no worker may exit.
 *
 * The table has one slot, so every failover affects every command. The jobs are added in one batch for each
 * failover, because a fast library would otherwise finish before the first killed node has restarted.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { reasonMissing } from '../../testkit/debian.js';
import { clusterForTest } from '../../testkit/fixtures.js';
import { leadersBySlot } from '../../testkit/leaders.js';
import type { TalusCluster } from '../../testkit/talus-cluster.js';
import { eventually, within } from '../../testkit/wait.js';
import { QUEUES, RunningQueue } from './job-queues.js';

const LIBRARIES = ['Celery', 'RQ', 'Sidekiq', 'BullMQ'];
const KILLS = 5;
const JOBS_PER_BATCH = 400;
/** The leader is killed when this many jobs of a batch have run. */
const JOBS_BEFORE_KILL = 40;
const BATCH_MS_MAX = 300_000;

/** Returns the leader's number. If node 1, which the application uses, is the leader, it hands over first. */
async function findRemoteLeader(cluster: TalusCluster): Promise<number> {
  return eventually('another node is the leader', async () => {
    const [address] = await leadersBySlot(cluster.addresses[0]!, 1);
    const leader = 1 + cluster.clusterAddresses.indexOf(address ?? '');
    if (leader === 1) await cluster.talus('slot', 'transfer', 'default', '0', 'node-2');
    return leader > 1 && leader;
  });
}

for (const queue of QUEUES.filter(({ name }) => LIBRARIES.includes(name))) {
  test(`${queue.name} runs ${KILLS * JOBS_PER_BATCH} jobs exactly once while the leader is killed ${KILLS} times`, {
    timeout: KILLS * BATCH_MS_MAX,
    skip: (queue.library && reasonMissing(queue.library)) ?? false,
  }, async (context) => {
    const cluster = await clusterForTest(context, { args: ['--slots', '1'] });
    const url = `redis://127.0.0.1:${cluster.respPort(1)}`;
    const running = new RunningQueue(queue, { urls: [url, url], directory: cluster.directory });
    try {
      for (let kill = 0; kill < KILLS; kill++) {
        await findRemoteLeader(cluster);
        running.addJobs(JOBS_PER_BATCH);
        const isBusy = (): boolean => running.remaining <= JOBS_PER_BATCH - JOBS_BEFORE_KILL;
        await eventually('the workers are busy', () => isBusy() || running.hasEnded, BATCH_MS_MAX, 5);
        const leader = await findRemoteLeader(cluster);
        await cluster.kill(`node-${leader}`);
        const remaining = running.remaining;
        context.diagnostic(`killed node ${leader} with ${remaining} jobs of the batch remaining`);
        await eventually('the batch has ended', () => running.hasEnded, BATCH_MS_MAX, 100);
        running.check(context);
        assert.ok(remaining > 0, 'the batch ended before the leader was killed');
        cluster.startAgain(`node-${leader}`);
        await within('the node is ready again', () => cluster.isReady(leader));
      }
    } finally {
      await running.stop();
    }
    running.checkJobs();
  });
}
