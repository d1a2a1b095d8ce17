/** Transactions on a cluster whose rounds are slow, but well within the request timeout. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FAULT_FREE_SCENARIO } from './crash-script.js';
import { plain } from './failover-workload.js';
import { type ScriptedFailover, withScriptedFailover } from './scripted-failover.js';
import { encodeCommand } from './workload.js';

/** The default of `request-timeout-ms` and `no-leader-timeout-ms`. */
const TIMEOUT_MS = 5000;
/** Its keys are in slots with different leaders. */
const WRITE = 'MSET a 1 b 1 c 1';

/** No delay in these tests causes an election. */
function withSeparateLeaders(body: (cluster: ScriptedFailover) => Promise<void>): Promise<void> {
  const { node, network, disk } = FAULT_FREE_SCENARIO;
  const timing = { electionTimeoutMs: 3000, heartbeatMs: 200, leaseMs: 2000, leaseMarginMs: 400 };
  const raft = { ...node.slot.raft, ...timing, memoryBytesMax: 1 << 20, reads: 'lease' } as const;
  const settings = {
    ...node,
    tickMs: 50,
    nodeHeartbeat: { heartbeatMs: 500, peerSilenceMs: TIMEOUT_MS },
    router: { requestTimeoutMs: TIMEOUT_MS, noLeaderTimeoutMs: TIMEOUT_MS },
    binlog: { ...node.binlog, segmentBytes: 1 << 20 },
    slot: { ...node.slot, requestTimeoutMs: TIMEOUT_MS, raft },
  };
  const scenario = { slots: 4, node: settings, network: { ...network }, disk: { ...disk } };
  return withScriptedFailover(scenario, async (cluster) => {
    await cluster.placeLeaders([1, 2, 3, 1]);
    await body(cluster);
  });
}

for (const roundTripMs of [500, 1100])
  test(`the only client's transactions commit if a round trip takes ${roundTripMs} ms`, () =>
    withSeparateLeaders(async (cluster) => {
      const client = cluster.connect(1);
      const delayUs = (1000 * roundTripMs) / 2;
      Object.assign(cluster.sim.network.settings, { delayUsMin: delayUs, delayUsMax: delayUs + 1 });
      const replies: unknown[] = [];
      for (let round = 0; round < 8; round++) {
        replies.push(...(await client.run(WRITE)));
        await cluster.pass(3000);
      }
      assert.deepEqual(replies, Array(8).fill('OK'));
    }));

test('slots with slow disks do not count as unavailable', () =>
  withSeparateLeaders(async (cluster) => {
    const { sim } = cluster;
    Object.assign(sim.scenario.disk, { syncUsMax: 800_000 });
    const replies = new Set<unknown>();
    for (let client = 0; client < 6; client++) {
      const send = (): void => connection.send(encodeCommand(WRITE.split(' ')));
      const connection = sim.connect(1 + (client % 3), {
        reply: (reply) => {
          replies.add(plain(reply));
          send();
        },
        closed: () => {},
      })!;
      send();
    }
    await cluster.pass(40_000);
    assert.deepEqual([...replies], ['OK']);
  }));
