/**
 * Tests that every command gets a reply or a closed connection, in each phase of a node's lifecycle.
 * `test/node/startup-phase.test.ts` covers the startup phase.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { allProbes, type CommandProbe } from '../commands/every-call.js';
import type { ClientConnection } from '../sim/client-connection.js';
import { FAULT_FREE_SCENARIO } from '../sim/crash-script.js';
import type { SimCluster } from '../sim/sim-cluster.js';
import { runSimulation } from '../sim/simulate.js';
import { encodeCommand } from '../sim/workload.js';

/** These commands send a whole table through temporary files. */
const SYNC_COMMANDS = ['sync', 'psync'];
const REPLIES_MS_MAX = 30_000;
/** The time to wait for unexpected extra replies. */
const GRACE_MS = 1000;
const CONNECT_MS = 20;
/** The limit on pending events of a simulated process. */
const BATCH_SIZE = 250;

const PHASES: Readonly<Record<string, (world: SimCluster) => void>> = {
  'that is healthy': () => {},
  'that is partitioned from its peers': ({ network, machines: [target, ...others] }) => {
    for (const { nodeId } of others) {
      network.partition(target!.nodeId, nodeId);
      network.partition(nodeId, target!.nodeId);
    }
  },
  'whose peers are down': (world) => {
    for (const machine of world.machines.slice(1)) world.stopMachine(machine, 'drop');
  },
  'without PM': ({ placement }) => placement.crash(),
  'that is stopping': ({ machines }) => void machines[0]!.node!.transferLeaderships(500),
};

for (const [phase, enterPhase] of Object.entries(PHASES)) {
  test(`every command gets a reply from a node ${phase}`, async () => {
    const faults: string[] = [];
    await runSimulation({ seed: 1, scenario: FAULT_FREE_SCENARIO }, async (world) => {
      await world.start();
      const questions = allProbes(SYNC_COMMANDS);
      const connections: ClientConnection[] = [];
      for (const question of questions) {
        connections.push(connectClient(world, question));
        if (connections.length % BATCH_SIZE === 0) await pass(world, CONNECT_MS);
      }
      enterPhase(world);
      for (let at = 0; at < questions.length; at += BATCH_SIZE) {
        const batch = questions.slice(at, at + BATCH_SIZE);
        batch.forEach(
          ({ lines }, i) => void connections[at + i]!.send(Buffer.concat(lines.map(encodeCommand))),
        );
        await world
          .wait('answers', REPLIES_MS_MAX, () => batch.every(({ isComplete }) => isComplete))
          .catch(() => {});
      }
      await pass(world, GRACE_MS);
      faults.push(...questions.flatMap(({ problem }) => problem ?? []));
      return 0;
    });
    assert.deepEqual(faults, []);
  });
}

function pass(world: SimCluster, ms: number): Promise<unknown> {
  return world.scheduler.runUntil(world.scheduler.nowUs + ms * 1000);
}

function connectClient(world: SimCluster, question: CommandProbe): ClientConnection {
  const closed = (): void => {
    question.isClosed = true;
  };
  return world.connect(1, { reply: (reply) => question.take(reply), closed })!;
}
