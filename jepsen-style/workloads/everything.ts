/**
 * Runs the randomized test of all features (docs/internals/everything.md) with one seed after another on the same
 * cluster. After each seed, a real Redis 8 executes the commands in the order that the checker has found.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { planFor } from '../../test/everything/plan.js';
import { replayOnRedis } from '../../test/everything/redis-replay.js';
import { EverythingRun } from '../../test/everything/run.js';
import { findServer, RealRedis } from '../../testkit/redis-server.js';
import type { Cluster } from '../cluster.js';
import { ProcessTarget } from '../process-target.js';
import { type CheckResult, invalid, pass } from '../report.js';
import type { Workload, WorkloadContext } from './workload.js';

/** Real operations are cheap compared with real events, so there are more rounds between two events. */
const PACE = { rounds: 300, roundsPerEvent: 20 };
const SEED_MS_MAX = 900_000;
const TINY_POOL = ['pool-bytes: 1048576', 'checkpoint-interval-ms: 100'];
const TINY_LIMITS = ['entry-bytes-target: 1024', 'log-tail-bytes: 65536', 'segment-bytes: 1048576'];

export class EverythingWorkload implements Workload {
  readonly name = 'everything';
  readonly checksItself = true;
  private readonly results: CheckResult[] = [];

  nodeSettings(seed: number): readonly string[] {
    const { hasTinyPool, hasTinyLimits } = planFor(seed);
    const quickRestarts = ['drain-notice-ms: 0', 'drain-timeout-ms: 1000'];
    return [...quickRestarts, ...(hasTinyPool ? TINY_POOL : []), ...(hasTinyLimits ? TINY_LIMITS : [])];
  }

  async drive({ cluster, recorder, random }: WorkloadContext, isOver: () => boolean): Promise<void> {
    const server = findServer('redis-8');
    const redis = 'program' in server ? await RealRedis.start([], server.program) : undefined;
    const target = new ProcessTarget(cluster!, recorder);
    let replayed = 0;
    try {
      do {
        const run = new EverythingRun(target, { ...planFor(random.u32()), ...PACE });
        const model = await Promise.race([run.run(), sleep(SEED_MS_MAX, undefined, { ref: false })]);
        if (model === undefined) throw new Error('a request got neither a reply nor a closed connection');
        if (redis !== undefined) replayed += await replayOnRedis(redis, model);
        await verifyReplicas(cluster!);
        await run.tearDown();
        target.count('seeds');
      } while (!isOver());
      const counts = [...target.counters].filter(([what]) => /^(seeds|operations|event)/.test(what)).sort();
      await verifyReplicas(cluster!);
      this.results.push(
        pass('model', counts.map(([what, count]) => `${what} ${count}`).join(', ')),
        pass('replicas', 'talus verify passed after each seed'),
        'program' in server
          ? pass('redis', `${replayed} replies matched`)
          : invalid('redis', server.reasonMissing),
      );
    } finally {
      target.admin.close();
      await redis?.stop();
    }
  }

  keys(): readonly string[] {
    return [];
  }

  check(): CheckResult[] {
    return this.results;
  }

  async conclude(): Promise<CheckResult[]> {
    return this.results;
  }
}

async function verifyReplicas(cluster: Cluster): Promise<void> {
  const { code, stdout, stderr } = await cluster.runTalus('verify');
  if (code !== 0) throw new Error(`talus verify exited with ${code}: ${stdout}${stderr}`);
}
