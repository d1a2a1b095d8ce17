/** Measures the size with which slots would count toward a size limit, whether or not their table has one. */
import type { Measurement } from '../../rpc/services/storage-service.js';
import type { Env } from '../../runtime/env.js';
import { sweepKeys } from '../../slot/state/usage/key-sweep.js';
import type { Replicas } from '../replicas/replicas.js';

/** After this long, the size of the remaining keys is extrapolated. */
const MEASURE_MS_MAX = 3000;
const KEYS_PER_SWEEP = 1000;

/** Reads the slots in turn, so that a partial measurement samples all of them. */
export async function measureSlots(
  env: Env,
  replicas: Pick<Replicas, 'get'>,
  groupIds: readonly number[],
): Promise<Measurement> {
  const pending = groupIds.map((groupId) => {
    const slot = replicas.get(groupId);
    if (slot?.isLeaderUpToDate !== true) throw new Error("a slot's leader is changing");
    return { slot, from: slot.state.order.firstPosition };
  });
  const totalKeys = pending.reduce((sum, { slot }) => sum + slot.state.keys, 0);
  const seen = { keys: 0, bytes: 0, volatileKeys: 0, volatileBytes: 0 };
  const deadlineMs = env.monotonicMs() + MEASURE_MS_MAX;
  await env.jobs.run({ kind: 'measurement', urgentAfterMs: MEASURE_MS_MAX / 10 }, async (job) => {
    while (pending.length > 0 && env.monotonicMs() < deadlineMs) {
      const { slot, from } = pending[0]!;
      await sweepKeys(slot.state, from, KEYS_PER_SWEEP, ({ keys, next }) => {
        for (const { bytes, expireAtMs } of keys) {
          seen.keys += 1;
          seen.bytes += bytes;
          if (expireAtMs === undefined) continue;
          seen.volatileKeys += 1;
          seen.volatileBytes += bytes;
        }
        pending.shift();
        if (next !== undefined) pending.push({ slot, from: next });
      });
      job.progress(seen.keys, totalKeys);
      await job.yield();
    }
  });
  if (pending.length === 0) return { ...seen, estimated: false };
  if (seen.keys === 0) throw new Error(`no key could be read within ${MEASURE_MS_MAX} ms`);
  const scale = (amount: number): number => Math.round((amount * totalKeys) / seen.keys);
  return {
    keys: totalKeys,
    bytes: scale(seen.bytes),
    volatileKeys: scale(seen.volatileKeys),
    volatileBytes: scale(seen.volatileBytes),
    estimated: true,
  };
}
