/** Tests that a node measures CPU contention and extends its stall announcements accordingly. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createCpuContentionMeter } from '../../src/node/cpu-contention.js';
import { HeartbeatContent } from '../../src/node/peers/heartbeat-content.js';
import type { Replicas } from '../../src/node/replicas/replicas.js';
import { decodeHeartbeat } from '../../src/rpc/codec/heartbeat-codec.js';

test('contention is the ratio of busy time to CPU time, and is at least 1', () => {
  let [busyMs, cpuMs] = [0, 0];
  const contention = createCpuContentionMeter({
    loop: () => ({ iterations: 0, busyMs }),
    cpu: () => ({ user: cpuMs * 900, system: cpuMs * 100 }),
  });
  const after = (busy: number, cpu: number): number => {
    busyMs += busy;
    cpuMs += cpu;
    return contention();
  };
  assert.equal(after(50, 1), 1, 'the sample is too short');
  assert.equal(after(250, 59), 5);
  assert.equal(after(10, 10), 5, 'a short sample keeps the previous value');
  assert.equal(after(290, 590), 1, 'other threads used CPU time too');
  assert.equal(after(10_000, 1), 20);
});

test('an announced stall is scaled by the CPU contention', () => {
  const replicas = { all: [], diskPressure: { localSpace: 0 } } as unknown as Replicas;
  const busyOf = (workMs: number, contention: number): number =>
    decodeHeartbeat(
      new HeartbeatContent({ monotonicMs: () => 0 }, replicas, () => contention).encodeNext(false, workMs),
    )!.busyMs;
  assert.equal(busyOf(1000, 1), 1000);
  assert.equal(busyOf(1000, 6), 6000);
  assert.equal(busyOf(5000, 6), 10_000, 'the announced stall is capped');
  assert.equal(busyOf(0, 6), 0);
});
