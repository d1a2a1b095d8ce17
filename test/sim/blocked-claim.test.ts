/** A consumer that is blocked in XREADGROUP with CLAIM. All times are simulated. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { words } from '../search/client.js';
import { plain } from '../search/requests.js';
import { entriesLogged, withSimCluster } from './cluster-with-client.js';
import type { SimCluster } from './sim-cluster.js';

const SETUP = ['XGROUP CREATE s g 0 MKSTREAM', 'XADD s 1 f v', 'XREADGROUP GROUP g owner STREAMS s >'].map(
  words,
);

/** Returns the list to which the consumer's reply is added. */
function block(sim: SimCluster, machine: number, minIdleMs: number): string[] {
  const replies: string[] = [];
  const client = sim.connect(machine, {
    reply: (reply) => void replies.push(String(plain(reply))),
    closed: () => {},
  })!;
  client.send(Buffer.from(`XREADGROUP GROUP g c${machine} BLOCK 0 CLAIM ${minIdleMs} STREAMS s >\r\n`));
  return replies;
}

const pass = (sim: SimCluster, ms: number) => sim.scheduler.runUntil(sim.scheduler.nowUs + ms * 1000);

test('an entry that becomes idle wakes the consumer that may claim it, and waiting logs nothing', () =>
  withSimCluster({ slots: 1 }, async (sim, execute) => {
    await execute(SETUP);
    const [patient, eager] = [block(sim, 2, 60_000), block(sim, 3, 2000)];
    await pass(sim, 300);
    const logged = entriesLogged(sim);
    await pass(sim, 1500);
    assert.deepEqual([eager, entriesLogged(sim)], [[], logged]);
    await pass(sim, 400);
    assert.match(String(eager), /^s,1-0,f,v,2\d{3},1$/);
    assert.deepEqual(patient, []);
    await execute([words('XNACK s g FAIL IDS 1 1')]);
    await pass(sim, 200);
    assert.match(String(patient), /^s,1-0,/);
  }));

test('a pending entry that has been deleted does not end the wait', () =>
  withSimCluster({ slots: 1 }, async (sim, execute) => {
    await execute([...SETUP, words('XDEL s 1')]);
    const replies = block(sim, 2, 10);
    await pass(sim, 300);
    const logged = entriesLogged(sim);
    await pass(sim, 1500);
    assert.deepEqual([replies, entriesLogged(sim)], [[], logged]);
  }));

test('a new leader wakes the consumer', () =>
  withSimCluster({ slots: 1 }, async (sim, execute) => {
    await execute(SETUP);
    const leader = sim.machines.findIndex(({ node }) => node?.replicas.get(sim.groupIds()[0]!)?.isLeader);
    const replies = block(sim, leader === 0 ? 2 : 1, 3000);
    await pass(sim, 300);
    sim.stopMachine(sim.machines[leader]!, 'kill');
    await sim.wait('the reply', 10_000, () => replies.length > 0);
    assert.match(String(replies), /^s,1-0,/);
  }));
