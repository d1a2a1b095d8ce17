/** Scripted cases in which features meet: undeclared keys, async tables, size limits and transactions. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NewTable } from '../../src/pm/validate.js';
import { internalBatch } from '../../src/slot/model/request-body.js';
import { show } from '../commands/harness.js';
import { FocusedRun } from './focused/focused-run.js';
import { focusedSettings } from './focused/settings.js';
import { withScriptedFailover } from './scripted-failover.js';
import { runSimulation } from './simulate.js';
import { encodeCommand } from './workload.js';

const INCR_UNDECLARED = "return(redis.call('incr',ARGV[1]))";

class Case extends FocusedRun {
  /** `send` pipelines commands that are separated by `; `, and `call` also waits for the last reply. */
  client(machine: number) {
    const [replies, pushes]: [string[], string[]] = [[], []];
    const connection = this.sim.connect(machine, {
      reply: (reply) => void (reply.kind === 'push' ? pushes : replies).push(show(reply)),
      closed: () => {},
    })!;
    let sent = 0;
    const send = (text: string) => {
      const commands = text.split('; ').map((line) => encodeCommand(line.split(' ')));
      sent += commands.length;
      connection.send(Buffer.concat(commands));
    };
    const last = async () => {
      await this.expect('the replies', () => replies.length === sent);
      return replies.at(-1)!;
    };
    const call = (text: string) => {
      send(text);
      return last();
    };
    return { send, last, call, pushes };
  }

  /** Returns the id of the table's first group, which machine 1 then leads. */
  async createTable(table: NewTable): Promise<number> {
    const { sim } = this;
    await sim.scheduler.settle(sim.placement.pm!.manager.createTable(table), 1e7, 'the table');
    await this.recover();
    const { groupId } = sim.placement.topology!.tables.at(-1)!.groups[0]!;
    await this.moveLeader(groupId, sim.machines[0]!);
    return groupId;
  }
}

/** Slot n of the default table starts on machine n + 2. With two slots, `b` is in the first and `a` in the second. */
async function inCluster(slots: number, body: (run: Case) => Promise<void>): Promise<void> {
  await runSimulation({ seed: 1, scenario: focusedSettings({ cluster: { slots } }) }, async (sim) => {
    const run = new Case(sim);
    await sim.start();
    for (const [at, { groupId }] of run.table.groups.entries())
      await run.moveLeader(groupId, sim.machines[at + 1]!);
    await body(run);
    return 0;
  });
}

for (const [written, expected] of [
  ['watched', 'nil'],
  ['unrelated', '[+OK]'],
])
  test(`EXEC returns ${expected} if a pending script writes an undeclared, ${written} key`, () =>
    inCluster(1, async (run) => {
      const [watcher, scripter] = [run.client(2), run.client(2)];
      for (const declared of ['1 other', '0']) {
        await watcher.call('WATCH watched');
        const resume = run.impair('stall', ['sync'], run.sim.machines[1]!);
        scripter.send(`EVAL ${INCR_UNDECLARED} ${declared} ${written}`);
        await run.sleep(5);
        watcher.send('MULTI; SET watched 10; EXEC');
        await run.sleep(5);
        resume();
        assert.equal(await watcher.last(), expected);
      }
    }));

for (const [line, expected] of [
  [`EVAL ${INCR_UNDECLARED} 1 other key`, ':11'],
  ["EVAL_RO return(redis.call('get','key')) 1 other", '"10"'],
  ['SORT_RO names BY nosort GET *', '["10"]'],
])
  test(`${line!.split(' ')[0]} waits for the lock on an undeclared key in a table with one slot`, () =>
    inCluster(1, async (run) => {
      const groupId = await run.createTable({ name: 'second', mode: 'quorum' });
      const [writer, other] = [run.client(1), run.client(2)];
      await writer.call('RPUSH names key');
      writer.send('MULTI; SET key 10; SELECT second; MSET x 1 y 2; EXEC');
      const { locks } = run.replica(run.sim.machines[1]!, run.table.groups[0]!.groupId)!.state;
      await run.expect(`a lock of group ${groupId}`, () => locks.isHeld('key'));
      const resume = run.impair('stall', ['request'], run.sim.machines[0]!);
      assert.equal(await writer.last(), '[+OK, +OK, +OK]');
      other.send(line!);
      await run.sleep(20);
      resume();
      assert.equal(await other.last(), expected);
    }));

for (const [command, sort] of [
  ['EVAL', 'sort'],
  ['EVAL_RO', 'sort_ro'],
]) {
  const line = `${command} return(redis.call('${sort}',KEYS[1],'by','nosort','get','{b}*')) 1 {b}ids`;

  test(`SORT in ${command} waits for the lock on a key that matches its pattern`, () =>
    inCluster(2, async (run) => {
      await run.createTable({ name: 'second', mode: 'quorum' });
      const [writer, other] = [run.client(1), run.client(2)];
      await writer.call('RPUSH {b}ids z');
      writer.send('MULTI; SET {b}z 10; SELECT second; MSET x 1 y 2; EXEC');
      const { locks } = run.replica(run.sim.machines[1]!, run.table.groups[0]!.groupId)!.state;
      await run.expect('the lock', () => locks.isHeld('{b}z'));
      const resume = run.impair('stall', ['request'], run.sim.machines[0]!);
      assert.equal(await writer.last(), '[+OK, +OK, +OK]');
      other.send(line);
      await run.sleep(20);
      resume();
      assert.equal(await other.last(), '["10"]');
    }));

  test(`SORT in ${command} finds keys with its hash tag in other slots of a range-partitioned table`, () =>
    inCluster(1, async (run) => {
      await run.createTable({ name: 'ranges', mode: 'quorum', by: 'range' });
      const { placement } = run.sim;
      const client = run.client(1);
      await client.call('SELECT ranges; RPUSH {b}ids a z; MSET {b}a 1 {b}z 2');
      void placement.pm!.manager.operations.splitSlot('ranges', 0, { key: '{b}m' });
      await run.expect('the split', () => placement.topology!.tables.at(-1)!.slots === 2);
      await run.sleep(500);
      assert.equal(await client.call(line), '["1", "2"]');
    }));
}

test('WATCH notices a key that a cross-slot transaction creates and deletes again', () =>
  inCluster(2, async (run) => {
    const [watcher, other] = [run.client(1), run.client(2)];
    await watcher.call('WATCH a');
    await other.call('MULTI; SET a 1; RENAME a b; EXEC');
    assert.equal(await watcher.call('MULTI; SET a 2; EXEC'), 'nil');
  }));

for (const slots of [1, 2])
  test(`WATCH notices a key that a transaction creates and then flushes, in ${slots} slots`, () =>
    inCluster(slots, async (run) => {
      const [watcher, other] = [run.client(1), run.client(2)];
      await watcher.call('WATCH a');
      await other.call('MULTI; SET a 1; FLUSHDB; EXEC');
      assert.equal(await watcher.call('MULTI; SET a 2; EXEC'), 'nil');
    }));

for (const [commands, expected] of [
  ['GET a; SET b 1', '[+OK]'],
  ['GET a; SET a 1', 'nil'],
])
  test(`a watched transaction returns ${expected} behind a pending ${commands}`, () =>
    inCluster(1, async (run) => {
      const [watcher, other] = [run.client(2), run.client(2)];
      await watcher.call('WATCH a');
      for (const machine of run.sim.machines) run.slowDisk(machine, 50);
      const { requests } = run.replica(run.sim.machines[1]!, run.table.groups[0]!.groupId)!;
      other.send(`MULTI; ${commands}; EXEC`);
      await run.expect('the proposal', () => requests.outstanding > 0);
      assert.equal(await watcher.call('MULTI; SET a 2; EXEC'), expected);
    }));

for (const asyncWrite of ['MSET x 1 y 2', `EVAL ${INCR_UNDECLARED} 1 x x`])
  test(`a quorum table keeps its part of a transaction with ${asyncWrite.split(' ')[0]} in an async table`, () =>
    inCluster(1, async (run) => {
      await run.createTable({ name: 'cache', mode: 'async' });
      const [asyncLeader, quorumLeader] = run.sim.machines;
      const client = run.client(3);
      await client.call('GET key; SELECT cache; GET x; SELECT 0');
      run.impair('stall', ['sync'], asyncLeader!);
      client.send(`MULTI; SET key 10; SELECT cache; ${asyncWrite}; EXEC`);
      const { locks } = run.replica(quorumLeader!, run.table.groups[0]!.groupId)!.state;
      await run.expect('the lock', () => locks.isHeld('key'));
      run.impair('stall', ['request'], asyncLeader!);
      await run.sleep(50);
      run.crash(asyncLeader!, 'drop');
      const reply = await client.last();
      await run.sleep(2000);
      await run.recover();
      const value = await client.call('SELECT 0; GET key');
      assert.ok(value === '"10"' || reply.startsWith('-UNCERTAIN'), `${reply}, and then ${value}`);
    }));

for (const failing of [0, 1])
  test(`a transaction across the slots of an async table survives whole if slot ${failing} loses its leader`, () =>
    inCluster(1, async (run) => {
      await run.createTable({ name: 'cache', mode: 'async', slots: 2 });
      await run.moveLeader(
        run.sim.placement.topology!.tables.at(-1)!.groups[1]!.groupId,
        run.sim.machines[1]!,
      );
      const client = run.client(3);
      await client.call('SELECT cache; GET a; GET b');
      const leader = run.sim.machines[failing]!;
      run.impair('stall', ['sync'], leader);
      client.send('MULTI; SET b 1; SET {b}2 1; SET a 1; EXEC');
      await run.sleep(50);
      run.crash(leader, 'drop');
      const reply = await client.last();
      await run.sleep(2000);
      await run.recover();
      const [a, b] = [await client.call('GET a'), await client.call('GET b')];
      assert.equal(a, b);
      assert.ok(a === '"1"' || reply.startsWith('-'), `${reply}, and then ${a}`);
    }));

for (const isEarly of [false, true])
  test(`a part is applied if another table of its transaction is dropped ${isEarly ? 'before' : 'after'} the reply`, () =>
    inCluster(1, async (run) => {
      await run.createTable({ name: 'second', mode: 'quorum' });
      if (!isEarly) await run.createTable({ name: 'third', mode: 'quorum' });
      const [writer, coordinator] = [run.client(1), run.sim.machines[0]!];
      writer.send('MULTI; SET key 10; SELECT second; MSET x 1 y 2; EXEC');
      const { locks } = run.replica(run.sim.machines[1]!, run.table.groups[0]!.groupId)!.state;
      await run.expect('the lock', () => locks.isHeld('key'));
      run.impair('stall', ['request'], coordinator);
      if (!isEarly) assert.equal(await writer.last(), '[+OK, +OK, +OK]');
      run.crash(coordinator, 'drop');
      const { manager } = run.sim.placement.pm!;
      const drop = () => manager.dropTable('second');
      void (isEarly ? drop() : manager.tableDrops.whenResolved('second', drop));
      await run.sleep(3000);
      assert.ok(manager.state().tables.every(({ name }) => name !== 'second'));
      await run.recover();
      assert.equal(await run.client(2).call('GET key'), '"10"');
    }));

for (const slow of [0, 1])
  test(`an abort that slot ${slow} gets after a table is dropped does not divide the other table`, () =>
    inCluster(2, async (run) => {
      const second = await run.createTable({ name: 'second', mode: 'quorum' });
      const { groupId: slowId } = run.table.groups[slow]!;
      const delayed: (() => void)[] = [];
      let isDelaying = true;
      // The second table never gets its part. One slot gets the resolutions late, and the other loses the aborts.
      for (const slot of run.sim.groupIds().flatMap((id) => run.sim.replicasOf(id))) {
        const execute = slot.execute.bind(slot);
        slot.execute = (request, ...rest) => {
          const command = isDelaying && request.body.kind === 'step' ? request.body.command : undefined;
          const { groupId } = slot.descriptor;
          if (command?.kind === 'part' && groupId === second)
            return slot.admission.lockQueue.grants.release(command.txnId);
          if (command?.kind !== 'resolve') execute(request, ...rest);
          else if (groupId === slowId) delayed.push(() => execute(request, ...rest));
          else if (command.commits) execute(request, ...rest);
          else request.done({ kind: 'unknown' });
        };
      }
      run.client(1).send('MULTI; MSET a 1 b 1; SELECT second; SET x 1; EXEC');
      await run.sleep(700);
      const { manager } = run.sim.placement.pm!;
      const dropped = manager.tableDrops.whenResolved('second', () => manager.dropTable('second'));
      await run.sim.scheduler.settle(dropped, 1e7, 'the drop');
      await run.sleep(700);
      isDelaying = false;
      for (const resolve of delayed) resolve();
      await run.sleep(1000);
      assert.match(await run.client(2).call('MGET a b'), /^\[(nil, nil|"1", "1")\]$/);
    }));

test('a table stays usable if it cannot be dropped because it owes a write set of a two-phase commit', () =>
  inCluster(1, async (run) => {
    const groupId = await run.createTable({ name: 'second', mode: 'quorum' });
    const slot = run.replica(run.sim.machines[0]!, groupId)!;
    const txnId = `${groupId}.1.old.1/${slot.descriptor.tableId}/${run.table.tableId}`;
    const writeSet = Buffer.alloc(0);
    run.impair('stall', ['request'], run.sim.machines[0]!);
    for (const command of [
      { kind: 'lock', txnId, exclusive: [Buffer.from('x')], shared: [], waits: true },
      {
        kind: 'commit',
        txnId,
        writeSet,
        participants: [{ groupId: run.table.groups[0]!.groupId, writeSet }],
      },
    ] as const) {
      let isDone = false;
      const request = {
        session: 'old',
        kind: 'write',
        allowFollowerRead: false,
        deadlineMs: Infinity,
      } as const;
      slot.execute({ ...request, body: internalBatch(command), done: () => (isDone = true) }, 0);
      await run.expect(command.kind, () => isDone);
    }
    const dropped = run.sim.placement.pm!.manager.tableDrops.whenResolved('second', async () =>
      assert.fail(),
    );
    await assert.rejects(run.sim.scheduler.settle(dropped, 1e7, 'the drop'), /unfinished transactions/);
    await run.recover();
    const transaction = 'MULTI; INCR key; SELECT second; MSET x 1 y 2; SELECT 0; EXEC';
    assert.equal(await run.client(1).call(transaction), '[:1, +OK, +OK, +OK]');
  }));

for (const policy of ['allkeys-lru', 'noeviction'])
  test(`a leader transfer has no effect on a table far below its limit (${policy})`, () =>
    inCluster(2, async (run) => {
      const client = run.client(1);
      const small = Array.from({ length: 200 }, (_, at) => `{a}${at} 1`);
      await client.call(`MSET ${small.join(' ')} b ${'v'.repeat(20_000)}`);
      assert.equal(await client.call(`CONFIG SET maxmemory 300000 maxmemory-policy ${policy}`), '+OK');
      await run.sleep(500);
      await run.moveLeader(run.table.groups[1]!.groupId, run.sim.machines[0]!);
      for (let write = 0; write < 20; write++) {
        assert.equal(await client.call('SET {a}0 1'), '+OK');
        await run.sleep(20);
      }
      assert.equal(await client.call('DBSIZE'), ':201');
    }));

test('a late report from before a split evicts nothing', () =>
  inCluster(2, async (run) => {
    const client = run.client(1);
    const keys = Array.from({ length: 100 }, (_, at) => `key${at} ${'v'.repeat(970)}`);
    await client.call(`MSET ${keys.join(' ')}; CONFIG SET maxmemory 110000 maxmemory-policy allkeys-lru`);
    await run.sleep(500);
    const { sizeLimits } = run.sim.machines[2]!.node!;
    const reports = [...sizeLimits['reports'].values()];
    void run.sim.placement.pm!.manager.operations.splitSlot('default', 0);
    await run.expect('the split', () => run.table.slots === 3);
    await run.sleep(500);
    sizeLimits.onReports(reports);
    await run.sleep(500);
    assert.equal(await client.call('DBSIZE'), ':100');
  }));

test('a late report from the middle of a split evicts nothing', () =>
  inCluster(2, async (run) => {
    const client = run.client(1);
    const keys = Array.from({ length: 100 }, (_, at) => `key${at} ${'v'.repeat(970)}`);
    await client.call(`MSET ${keys.join(' ')}; CONFIG SET maxmemory 110000 maxmemory-policy allkeys-lru`);
    await run.sleep(500);
    const { replicas, sizeLimits } = run.sim.machines[1]!.node!;
    const { ownership } = replicas.get(run.table.groups[0]!.groupId)!.state;
    void run.sim.placement.pm!.manager.operations.splitSlot('default', 0);
    await run.expect('the handover', () => ownership.needsHandover);
    sizeLimits.update();
    const reports = [...sizeLimits['reports'].values()];
    await run.expect('the split', () => run.table.slots === 3);
    await run.sleep(500);
    run.sim.machines[2]!.node!.sizeLimits.onReports(reports);
    await run.sleep(500);
    assert.equal(await client.call('DBSIZE'), ':100');
  }));

test('transactions that write and also read a whole table do not block each other', () =>
  inCluster(2, async (run) => {
    const [first, second] = [run.client(2), run.client(3)];
    first.send('MULTI; SET b 1; DBSIZE; EXEC');
    second.send('MULTI; SET a 1; DBSIZE; EXEC');
    assert.deepEqual([await first.last(), await second.last()].sort(), ['[+OK, :1]', '[+OK, :2]']);
  }));

test('a transaction may contain invalid options, and SORT with patterns that span slots', () =>
  inCluster(2, async (run) => {
    const client = run.client(1);
    assert.equal(
      await client.call('MULTI; SET a 1; SET b 2 NX XX; INCR a; EXEC'),
      '[+OK, -ERR syntax error, :2]',
    );
    assert.equal(await client.call('MULTI; RPUSH b a; SORT b BY nosort GET *; EXEC'), '[:1, ["2"]]');
  }));

for (const read of ['MULTI; GET a; SET b 1; EXEC', "EVAL return(redis.call('mget',KEYS[1],'b')) 1 a"])
  test(`a cached key is invalidated if ${read.split(/\W/)[0]} has read it in a cross-slot transaction`, () =>
    inCluster(2, async (run) => {
      const [reader, writer] = [run.client(1), run.client(1)];
      await writer.call(read);
      await reader.call(`HELLO 3; CLIENT TRACKING ON; ${read}`);
      await writer.call('SET a 2');
      await run.sleep(50);
      assert.deepEqual(reader.pushes, ['["invalidate", ["a"]]']);
    }));

for (const leader of [1, 2])
  test(`a read-only script may start to use other slots, with the leaders on machine ${leader}`, () =>
    withScriptedFailover({ slots: 2 }, async (cluster) => {
      await cluster.lead(leader);
      const client = cluster.connect();
      await client.run('MSET a a b b');
      for (const key of ['a', 'a', 'b'])
        assert.deepEqual(await client.run(`EVAL_RO return(redis.call('get',ARGV[1])) 1 a ${key}`), [key]);
    }));

test('a watched key that expires while a cross-slot transaction commits stays expired', () =>
  withScriptedFailover({ slots: 2 }, async (cluster) => {
    await cluster.lead(1);
    const client = cluster.connect();
    await client.run('SET a 5 PX 100', 'WATCH a');
    await cluster.pass(40);
    // The transaction runs now, but is committed only after the key has expired.
    cluster.clog(1, 2, 3);
    client.send('MULTI', 'DECR a', 'INCR b', 'EXEC');
    await cluster.pass(70);
    for (const peer of [2, 3]) cluster.sim.network.heal(cluster.nodeId(1), cluster.nodeId(peer));
    assert.deepEqual((await client.replies()).at(-1), [4, 1]);
    assert.deepEqual(await client.run('EXISTS a', 'GET b'), [0, '1']);
  }));
