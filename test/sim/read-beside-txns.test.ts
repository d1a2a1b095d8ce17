/** Reads of one slot whose keys are locked by transactions that span slots or databases. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PARTS_LEVEL } from '../../src/cluster/features.js';
import { withScriptedFailover } from './scripted-failover.js';
import { setSlotCount } from './split-merge-scenario.js';
import { encodeCommand } from './workload.js';

/** They are in different slots. */
const KEYS = ['a', 'b'];

for (const [name, featureLevel] of [
  ['a mixed cluster', PARTS_LEVEL - 1],
  ['an upgraded cluster', PARTS_LEVEL],
] as const)
  test(`a stream of transactions on a key does not starve its reads in ${name}`, () =>
    withScriptedFailover({ slots: 16, featureLevel }, async (cluster) => {
      await cluster.lead(1);
      const block = [['MULTI'], ...KEYS.map((key) => ['INCR', key]), ['EXEC']];
      const request = Buffer.concat(block.map(encodeCommand));
      let isRunning = true;
      for (const machine of [1, 2, 3, 1]) {
        let replies = 0;
        const reply = (): void => {
          if (++replies % block.length === 0 && isRunning) writer.send(request);
        };
        const writer = cluster.sim.connect(machine, { reply, closed: () => {} })!;
        writer.send(request);
        await cluster.pass(0.3);
      }
      await cluster.pass(20);
      const readers = KEYS.map(() => cluster.connect());
      for (const [at, reader] of readers.entries()) reader.send(`GET ${KEYS[at]}`);
      const values = [];
      for (const reader of readers) values.push(...(await reader.replies()));
      isRunning = false;
      for (const value of values) assert.match(String(value), /^\d+$/);
    }));

test('a MULTI block that reads the whole slot sees a transaction that precedes the write of its session', () =>
  withScriptedFailover({ slots: 1 }, async (cluster) => {
    const [mover, reader] = [cluster.connect(), cluster.connect()];
    await mover.run('SELECT 1', 'SET other 1', 'SELECT 0', 'SET k job');
    await cluster.lead(1);
    const heal = (from: number, to: number) =>
      cluster.sim.network.heal(cluster.nodeId(from), cluster.nodeId(to));
    // The followers get the parts of the MOVE, but not the SET that follows them in the log.
    for (const follower of [2, 3]) cluster.clog(follower, 1);
    mover.send('MOVE k 1');
    await cluster.pass(3);
    cluster.clog(1, 2, 3);
    reader.send('SET x new', 'MULTI', 'GET k', 'DBSIZE', 'EXEC');
    await cluster.pass(1);
    for (const follower of [2, 3]) heal(follower, 1);
    assert.deepEqual(await mover.replies(), [1]);
    assert.deepEqual(await mover.run('GET x'), [null], 'the MOVE precedes the SET');
    for (const follower of [2, 3]) heal(1, follower);
    assert.deepEqual((await reader.replies()).at(-1), [null, 1]);
  }));

for (const slots of [1, 2])
  test(`DBSIZE misses no move that precedes a write that it sees${slots > 1 ? ', after a merge' : ''}`, () =>
    withScriptedFailover({ slots }, async (cluster) => {
      const { sim } = cluster;
      const [writer, reader] = [cluster.connect(), cluster.connect()];
      if (slots > 1) await setSlotCount(sim, 1);
      await writer.run('SELECT 1', 'SET other 1', 'SELECT 0', 'SET a 1', 'SET b 1');
      await cluster.lead(1);
      const node = sim.machines[0]!.node!;
      const slot = node.replicas.get(sim.groupIds()[0]!)!;
      const execute = slot.execute.bind(slot);
      slot.execute = (request, term) =>
        request.body.kind === 'step' && request.body.command.kind === 'resolve'
          ? void node.runtime.env.after(600, () => execute(request, term))
          : execute(request, term);
      await writer.run('MOVE a 1');
      reader.send('DBSIZE');
      await cluster.pass(30);
      await writer.run('MOVE b 1');
      await writer.run('MSET x 1 y 1 z 1');
      const [size] = await reader.replies();
      assert.ok([1, 0, 3].includes(Number(size)), `DBSIZE is ${size}`);
    }));
