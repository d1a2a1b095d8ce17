/**
 * Who asked hears an answer or sees the connection close: each command of the table, sent to a node of a cluster in each phase of its life.
 * `test/node/every-phase.test.ts` has the first phase, in which a node opens its data.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { everyQuestion, type Question } from '../commands/every-call.js';
import { QUIET_WORLD } from '../sim/crash-script.js';
import type { ClientConnection } from '../sim/sim-client.js';
import { runWorld } from '../sim/simulate.js';
import { encodeCommand } from '../sim/workload.js';
import type { World } from '../sim/world.js';

/** These send a whole table, by way of files. */
const COPIES = ['sync', 'psync'];
const REPLIES_MS_MAX = 30_000;
/** For what should not come. */
const AFTERWARDS_MS = 1000;
const CONNECT_MS = 20;
/** As many as a simulated process may have events waiting. */
const TOGETHER = 250;

const PHASES: Readonly<Record<string, (world: World) => void>> = {
  'that serves': () => {},
  'that reaches no other': ({ network, machines: [asked, ...others] }) => {
    for (const { nodeId } of others) {
      network.cut(asked!.nodeId, nodeId);
      network.cut(nodeId, asked!.nodeId);
    }
  },
  'whose peers have died': (world) => {
    for (const machine of world.machines.slice(1)) world.endMachine(machine, 'drop');
  },
  'without PM': ({ placement }) => placement.crash(),
  'that stops': ({ machines }) => void machines[0]!.node!.transferLeaderships(500),
};

for (const [phase, begin] of Object.entries(PHASES)) {
  test(`every command is answered by a node ${phase}`, async () => {
    const faults: string[] = [];
    await runWorld({ seed: 1, scenario: QUIET_WORLD }, async (world) => {
      await world.start();
      const questions = everyQuestion(COPIES);
      const connections: ClientConnection[] = [];
      for (const question of questions) {
        connections.push(connected(world, question));
        if (connections.length % TOGETHER === 0) await pass(world, CONNECT_MS);
      }
      begin(world);
      for (let at = 0; at < questions.length; at += TOGETHER) {
        const some = questions.slice(at, at + TOGETHER);
        some.forEach(
          ({ lines }, i) => void connections[at + i]!.send(Buffer.concat(lines.map(encodeCommand))),
        );
        await world.wait('answers', REPLIES_MS_MAX, () => some.every(({ isOver }) => isOver)).catch(() => {});
      }
      await pass(world, AFTERWARDS_MS);
      faults.push(...questions.flatMap(({ fault }) => fault ?? []));
      return 0;
    });
    assert.deepEqual(faults, []);
  });
}

function pass(world: World, ms: number): Promise<unknown> {
  return world.scheduler.runUntil(world.scheduler.nowUs + ms * 1000);
}

function connected(world: World, question: Question): ClientConnection {
  const closed = (): void => {
    question.isClosed = true;
  };
  return world.connect(1, { reply: (reply) => question.take(reply), closed })!;
}
