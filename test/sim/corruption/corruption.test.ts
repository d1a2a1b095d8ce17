/** Tests of local repair in simulated clusters: a few random seeds, and the cases in which a replica must not be given up. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../../src/runtime/random.js';
import { SALVAGE_RECORD } from '../../../src/slot/model/internal-records.js';
import { PAGE_AREA } from '../../../src/slot/model/page-keys.js';
import { encodeDescriptor } from '../../../src/slot/model/replica-descriptor.js';
import { SimTarget } from '../everything-scenario.js';
import type { Scenario } from '../scenario.js';
import type { SimCluster } from '../sim-cluster.js';
import { send, settle } from './registers.js';
import { CorruptionRun, corruptionScenario, runCorruptionSeed, withCorruptibleCluster } from './scenario.js';

type Call = (...commands: readonly string[]) => Promise<string[]>;

const VALUE = 'v'.repeat(2000);
const HASH = `title hello body ${'w'.repeat(300)}`;
const CREATE_INDEX = 'FT.CREATE titles PREFIX 1 doc SCHEMA title TEXT';
const SINGLE = { machines: 1, replicas: 1 };
const CORRUPT = /^-ERR the stored value is corrupt/;

/** The cluster has one slot, with the keys `first` and `second` besides the registers. */
async function inCluster(
  overrides: Partial<Scenario>,
  body: (sim: SimCluster, run: CorruptionRun, call: Call) => Promise<void>,
): Promise<void> {
  const random = seededRandom(1);
  await withCorruptibleCluster(1, { ...corruptionScenario(random), slots: 1, ...overrides }, async (sim) => {
    const run = new CorruptionRun(sim, random);
    const call: Call = (...commands) => settle(sim, send(sim, 1, ...commands.map((line) => line.split(' '))));
    await call(`SET first ${VALUE}`, `SET second ${VALUE}`);
    await run.registers.fill();
    await run.waitForRepair();
    await body(sim, run, call);
  });
}

for (const seed of [1, 2, 3, 4])
  test(`seed ${seed}: the cluster repairs itself without losing a write`, async () => {
    await runCorruptionSeed(seed);
  });

test('a node that has lost acknowledged entries does not help to elect a leader without them', () =>
  inCluster({}, (_sim, run) => run.loseAcknowledgedTail()));

for (const fault of ['flip', 'EIO'] as const)
  test(`${fault} in the only copy of a value: only that key fails, until it is replaced`, () =>
    inCluster({ ...SINGLE, slots: 2 }, async (sim, run, call) => {
      for (const groupId of sim.groupIds())
        for (const name of ['first', 'second'])
          await run.corruptValue(sim.machines[0]!, groupId, fault, name);
      const [read, write] = await call('GET first', 'SET {first}other 1');
      assert.match(read!, CORRUPT);
      assert.equal(write, 'OK');
      for (const command of ['APPEND first x', 'MGET first a b', 'RENAME first a', 'RENAME first b'])
        assert.match((await call(command))[0]!, CORRUPT, command);
      await run.registers.assertAllReadable();
      await run.restart(sim.machines[0]!);
      await run.registers.assertAllReadable();
      assert.match((await call('GET second'))[0]!, CORRUPT);
      assert.deepEqual(await call('SET first new', 'APPEND first er', 'DEL second'), ['OK', '5', '1']);
      await run.assertRepaired();
    }));

test('a write that is the first to meet a bad block in the only copy fails alone', () =>
  inCluster(SINGLE, async (sim, run, call) => {
    await run.corruptValue(sim.machines[0]!, sim.groupIds()[0]!, 'flip', 'first');
    const [failed, next] = await call('APPEND first x', 'APPEND second x');
    assert.match(failed!, /^-UNCERTAIN the stored value is corrupt/);
    assert.equal(next, `${VALUE.length + 1}`);
    await run.registers.assertAllReadable();
  }));

for (const replicas of [2, 3])
  test(`a slot with ${replicas} replicas is repaired from the only intact one, without an error`, () =>
    inCluster({ machines: replicas, replicas }, async (sim, run, call) => {
      const groupId = sim.groupIds()[0]!;
      const intact = sim.machines.find(({ node }) => !node!.replicas.get(groupId)!.isLeader);
      const victims = sim.machines.filter((machine) => machine !== intact);
      for (const machine of victims) await run.corruptValue(machine, groupId, 'flip', 'first');
      assert.deepEqual(await call('GET first'), [VALUE]);
      for (const machine of victims) await run.restart(machine);
      await run.assertRepaired();
      assert.deepEqual(await call('GET first'), [VALUE]);
    }));

test('a flipped bit in a log entry that a checkpoint covers costs a single node nothing', () =>
  inCluster(SINGLE, async (sim, run, call) => {
    const machine = sim.machines[0]!;
    for (const command of ['SET first obsolete', 'SET first current']) await call(command);
    await settle(sim, machine.node!.checkpointer.runRound());
    const [path, bytes] = [...machine.files.content].find(([, bytes]) => bytes.includes('obsolete'))!;
    run.inject(machine, path, 'flip', bytes.indexOf('obsolete'));
    for (let restarts = 0; restarts < 2; restarts++) {
      await run.restart(machine);
      await run.assertRepaired();
      assert.deepEqual(await call('GET first'), ['current']);
    }
  }));

test('a skipped write is not replayed after a crash', () =>
  inCluster(SINGLE, async (sim, run, call) => {
    const machine = sim.machines[0]!;
    await run.corruptValue(machine, sim.groupIds()[0]!, 'flip', 'first');
    assert.match((await call('APPEND first x'))[0]!, /^-UNCERTAIN the stored value is corrupt/);
    assert.deepEqual(await call('SET first new'), ['OK']);
    await run.restart(machine);
    assert.deepEqual(await call('GET first', 'GET second'), ['new', VALUE]);
  }));

for (const [kind, commands, row, keysLeft] of [
  ['a hash', [`HSET document ${HASH}`], 'document', '2'],
  // The index forgets a document without reading its pages.
  ['a large indexed hash', [CREATE_INDEX, `HSET document title ${VALUE.repeat(4)} body ${VALUE}`], '', '1'],
] as const)
  test(`${kind} whose only copy is corrupt expires without stopping its slot`, () =>
    inCluster(SINGLE, async (sim, run, call) => {
      const machine = sim.machines[0]!;
      for (const command of ['FLUSHALL', ...commands, 'EXPIRE document 5', 'SET a 1 EX 5', 'SET b 1'])
        await call(command);
      for (let flips = 0; flips < 5; flips++) await run.corruptValue(machine, sim.groupIds()[0]!, 'EIO', row);
      for (let restarts = 0; restarts < 2; restarts++) {
        await run.restart(machine);
        await sim.scheduler.runUntil(sim.scheduler.nowUs + 6_000_000);
        assert.deepEqual(await call('SET b 2', 'GET a', 'DBSIZE'), ['OK', '', keysLeft]);
      }
    }));

test('deleting a corrupt hash together with other keys is rejected, and its slot keeps serving', () =>
  inCluster(SINGLE, async (sim, run, call) => {
    await call(`HSET document ${HASH}`);
    await run.corruptValue(sim.machines[0]!, sim.groupIds()[0]!, 'flip', 'document');
    await run.restart(sim.machines[0]!);
    for (const commands of [['HLEN document'], ['DEL document second'], ['MULTI', 'DEL document', 'EXEC']])
      assert.match((await call(...commands)).at(-1)!, CORRUPT, commands.join());
    assert.deepEqual(await call('GET second'), [VALUE]);
  }));

for (const role of ['leader', 'follower'])
  test(`a slot with 2 replicas keeps its quorum when its ${role} cannot apply a write`, () =>
    inCluster({ machines: 2, replicas: 2 }, async (sim, run, call) => {
      const groupId = sim.groupIds()[0]!;
      const victim = sim.machines.find(({ node }) => node!.replicas.get(groupId)!.raft.kind === role)!;
      await run.corruptValue(victim, groupId, 'flip', 'first');
      await call('APPEND first x');
      await run.assertRepaired();
      assert.deepEqual(await call('GET first'), [`${VALUE}x`]);
    }));

test('the backfill of an index waits at a corrupt document, and its slot keeps serving', () =>
  inCluster(SINGLE, async (sim, run, call) => {
    await call(`HSET document ${HASH}`);
    await run.corruptValue(sim.machines[0]!, sim.groupIds()[0]!, 'flip', 'document');
    await run.restart(sim.machines[0]!);
    assert.deepEqual(await call(CREATE_INDEX), ['OK']);
    await sim.scheduler.runUntil(sim.scheduler.nowUs + 2_000_000);
    assert.deepEqual(await call('GET second', 'FT.DROPINDEX titles'), [VALUE, 'OK']);
  }));

const FIELDS = Array.from({ length: 40 }, (_, at) => `f${at}`);
const PAGE_READERS: Record<string, (sim: SimCluster, call: Call) => Promise<unknown>> = {
  'a write to several keys': async (_, call) => {
    for (const line of ['HGETALL doc{b}', 'COPY doc{b} copy']) assert.match((await call(line))[0]!, CORRUPT);
  },
  'a backfill': (_, call) => call(`FT.CREATE all SCHEMA ${FIELDS.join(' TAG ')} TAG`),
  'a split': (sim) => settle(sim, new SimTarget(sim, undefined).split('default', 0, undefined)),
};

for (const [name, action] of Object.entries(PAGE_READERS))
  test(`the only copy keeps serving when ${name} needs a corrupt page`, () =>
    inCluster(SINGLE, async (sim, run, call) => {
      await call('FLUSHDB');
      for (const field of FIELDS) await call(`HSET doc{a} ${field} ${'v'.repeat(1000)}`);
      await call('RENAME doc{a} doc{b}');
      await run.corruptValue(
        sim.machines[0]!,
        sim.groupIds()[0]!,
        'flip',
        (row) => row.readUInt16BE(4) >= PAGE_AREA,
      );
      await run.restart(sim.machines[0]!);
      await call('DBSIZE');
      await action(sim, call);
      await sim.scheduler.runUntil(sim.scheduler.nowUs + 5_000_000);
      assert.deepEqual(await call('SET a 1', 'SET b 1'), ['OK', 'OK']);
    }));

test('eviction passes over a corrupt key in the only copy', () =>
  inCluster(SINGLE, async (sim, run, call) => {
    await call('FLUSHDB', `SET first ${VALUE}`, 'SET small 1', CREATE_INDEX, `HSET document ${HASH}`);
    await run.corruptValue(sim.machines[0]!, sim.groupIds()[0]!, 'flip', 'document');
    await run.restart(sim.machines[0]!);
    await settle(sim, new SimTarget(sim, undefined).setLimit('default', 1, 'allkeys-random'));
    await sim.scheduler.runUntil(sim.scheduler.nowUs + 5_000_000);
    assert.deepEqual(await call('EXISTS small'), ['0']);
  }));

test('after a split, the new slot knows its corrupt keys', () =>
  inCluster(SINGLE, async (sim, run, call) => {
    await call('FLUSHDB', `SET doc{a} ${'v'.repeat(500)}`);
    await run.corruptValue(sim.machines[0]!, sim.groupIds()[0]!, 'flip', 'doc{a}');
    await run.restart(sim.machines[0]!);
    assert.match((await call('GET doc{a}'))[0]!, CORRUPT);
    await settle(sim, new SimTarget(sim, undefined).split('default', 0, undefined));
    await sim.wait('the split', 30_000, () => sim.groupIds().length === 2);
    assert.match((await call('RENAME doc{a} new{a}'))[0]!, CORRUPT);
    assert.deepEqual(await call('SET a 1', 'SET b 1'), ['OK', 'OK']);
  }));

test('a slot is repaired from its leader when both followers cannot apply a write', () =>
  inCluster({ machines: 3, replicas: 3 }, async (sim, run, call) => {
    const groupId = sim.groupIds()[0]!;
    const followers = sim.machines.filter(({ node }) => !node!.replicas.get(groupId)!.isLeader);
    for (const follower of followers) await run.corruptValue(follower, groupId, 'flip', 'first');
    await call('APPEND first x');
    await run.assertRepaired();
    assert.deepEqual(await call('GET first'), [`${VALUE}x`]);
  }));

for (const commands of [
  [`EVAL return(redis.call('HGET','document','body')) 1 other`],
  ['COPY document copy'],
  ['MULTI', 'SET second new', 'HSET document a 1', 'EXEC'],
])
  test(`${commands.at(-1)!.split(' ')[0]} fails alone at a bad block in the only copy, and backups are told if it was logged`, () =>
    inCluster(SINGLE, async (sim, run, call) => {
      const [machine, groupId] = [sim.machines[0]!, sim.groupIds()[0]!];
      await call(`HSET document ${HASH}`);
      await run.corruptValue(machine, groupId, 'flip', 'document');
      await run.restart(machine);
      await call('DBSIZE');
      await sim.scheduler.runUntil(sim.scheduler.nowUs + 2_000_000);
      const slot = machine.node!.replicas.get(groupId)!;
      slot.unreadable.clear();
      const { lastIndex } = slot.raft;
      await call(...commands);
      const isLogged = slot.raft.status.lastIndex > lastIndex;
      assert.equal(isLogged, !commands[0]!.startsWith('EVAL'));
      assert.deepEqual(await call('SET a 1', 'GET second'), ['OK', VALUE]);
      assert.equal(slot.state.internal.get(SALVAGE_RECORD) !== undefined, isLogged);
    }));

for (const role of ['leader', 'follower'])
  test(`a merge waits for the repair of a source ${role} that cannot apply a write`, () =>
    inCluster({ machines: 2, replicas: 2, slots: 2 }, async (sim, run, call) => {
      await call(`SET doc{a} ${VALUE}`);
      await run.registers.fill();
      const groupId = sim.groupIds()[1]!;
      const victim = sim.machines.find(({ node }) => node!.replicas.get(groupId)!.raft.kind === role)!;
      await run.corruptValue(victim, groupId, 'flip', 'doc{a}');
      void send(sim, 1, ['APPEND', 'doc{a}', 'x']);
      await settle(sim, new SimTarget(sim, undefined).merge('default', 0));
      await sim.wait('the merge', 100_000, () => sim.groupIds().length === 1);
      await run.assertRepaired();
    }));

for (const command of ['RENAME doc{a} new{b}', 'RENAME old{b} doc{a}', 'COPY doc{a} new{b}'])
  test(`${command} across slots fails alone if it is the first to meet a bad block in the only copy`, () =>
    inCluster({ ...SINGLE, slots: 2 }, async (sim, run, call) => {
      const machine = sim.machines[0]!;
      await call(`SET doc{a} ${'v'.repeat(500)}`, 'SET old{b} 1');
      await run.corruptValue(machine, sim.groupIds()[1]!, 'flip', 'doc{a}');
      await run.restart(machine);
      await call('DBSIZE');
      await sim.scheduler.runUntil(sim.scheduler.nowUs + 2_000_000);
      for (const slot of machine.node!.replicas.all) slot.unreadable.clear();
      assert.match((await call(command))[0]!, CORRUPT);
      // It has logged nothing, so a backup replays to the same state.
      assert.ok(!machine.node!.replicas.get(sim.groupIds()[1]!)!.state.internal.get(SALVAGE_RECORD));
      assert.deepEqual(await call('SET doc{a} new', 'GET old{b}'), ['OK', '1']);
      await run.restart(machine);
      assert.deepEqual(await call('RENAME doc{a} new{b}', 'GET new{b}'), ['OK', 'new']);
    }));

test('a corrupt string can be replaced although an index covers its name', () =>
  inCluster(SINGLE, async (sim, run, call) => {
    await call(CREATE_INDEX, `SET document ${'v'.repeat(500)}`);
    await sim.scheduler.runUntil(sim.scheduler.nowUs + 2_000_000);
    await run.corruptValue(sim.machines[0]!, sim.groupIds()[0]!, 'flip', 'document');
    await run.restart(sim.machines[0]!);
    assert.match((await call('GET document'))[0]!, CORRUPT);
    assert.deepEqual(await call('SET document new', 'GET document'), ['OK', 'new']);
  }));

test('a replica whose tombstone was lost is removed again, although its successor is corrupt too', () =>
  inCluster({ machines: 3, replicas: 3 }, async (sim, run) => {
    const [machine, groupId] = [sim.machines[0]!, sim.groupIds()[0]!];
    const { replicas } = machine.node!;
    const tombstone = encodeDescriptor(replicas.get(groupId)!.descriptor);
    replicas.quarantine(replicas.get(groupId)!, 'corrupt');
    await sim.wait('the successor', 60_000, () => replicas.get(groupId) !== undefined);
    const [path, bytes] = [...machine.files.content].findLast(
      ([path, bytes]) => path.endsWith('.seg') && bytes.includes(tombstone),
    )!;
    run.inject(machine, path, 'flip', bytes.lastIndexOf(tombstone));
    await run.restart(machine);
    const recovered = machine.node!.replicas;
    recovered.quarantine(recovered.get(groupId)!, 'corrupt');
    assert.equal([...recovered.corrupt.all].length, 2);
    await run.assertRepaired();
  }));
