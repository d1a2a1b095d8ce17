/** KEYS returns one point in time without blocking writers, and FLUSHDB succeeds while slots split and merge. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type ScriptedClient, type ScriptedFailover, withScriptedFailover } from './scripted-failover.js';

/** KEYS reads several pages of these. */
const FILLERS = Array.from({ length: 4000 }, (_, at) => `k${at}x`);
const TOKENS = 20;
const ROUNDS = 12;

async function fill(client: ScriptedClient, keys: readonly string[]): Promise<void> {
  for (let at = 0; at < keys.length; at += 100)
    await client.run(`MSET ${keys.slice(at, at + 100).join(' v ')} v`);
}

/** Each token is a key that is renamed again and again, to names all over the table. */
class Tokens {
  private round = 0;

  constructor(readonly client: ScriptedClient) {}

  namesIn(round: number): string[] {
    return Array.from({ length: TOKENS }, (_, token) => `k${(round * 7919 + token * 613) % 4000}t${token}`);
  }

  rename(rounds: number): void {
    for (let left = rounds; left > 0; left--) {
      const [from, to] = [this.namesIn(this.round), this.namesIn(++this.round)];
      this.client.send(...from.map((name, at) => `RENAME ${name} ${to[at]}`));
    }
  }
}

function assertEachOnce(found: unknown, isSorted: boolean): void {
  assert.ok(Array.isArray(found), String(found));
  const tokens = found.filter((name) => name.includes('t')).map((name) => Number(name.split('t')[1]));
  assert.deepEqual(
    tokens.sort((a, b) => a - b),
    Array.from({ length: TOKENS }, (_, token) => token),
  );
  assert.equal(found.length, FILLERS.length + TOKENS);
  assert.equal(new Set(found).size, found.length);
  if (isSorted) assert.deepEqual(found, found.toSorted());
}

async function setUp(cluster: ScriptedFailover): Promise<Tokens> {
  const tokens = new Tokens(cluster.connect(1));
  await fill(tokens.client, [...FILLERS, ...tokens.namesIn(0)]);
  return tokens;
}

for (const [by, leaders] of [
  ['hash', [1]],
  ['hash', [1, 1]],
  ['hash', [1, 3]],
  ['range', [1, 3]],
] as const)
  test(`KEYS lists each key once while keys are renamed (by ${by}, leaders ${leaders})`, () =>
    withScriptedFailover(by === 'range' ? { by } : { slots: leaders.length }, async (cluster) => {
      const { sim } = cluster;
      const tokens = await setUp(cluster);
      if (by === 'range') {
        const { operations } = sim.placement.pm!.manager;
        operations.splitSlot('default', 0, { key: 'k3' }).catch((why) => sim.scheduler.fail(why));
        await sim.wait('the split', 20_000, () => sim.groupIds().length === 2);
      }
      await cluster.placeLeaders(leaders);
      const reader = cluster.connect(2);
      for (let round = 0; round < ROUNDS; round++) {
        reader.send('KEYS k*');
        for (let step = 0; step < 10; step++) {
          tokens.rename(1);
          await cluster.pass(0.3 + round / 10);
        }
        assertEachOnce((await reader.replies())[0], by === 'range');
        await tokens.client.replies();
      }
    }));

test('KEYS lists each key once across leader changes, failures, splits and merges', () =>
  withScriptedFailover({ slots: 2 }, async (cluster) => {
    const tokens = await setUp(cluster);
    const reader = cluster.connect(2);
    const events = [
      () => cluster.lead(3),
      () => cluster.crash(3),
      () => cluster.setSlots('default', 4),
      () => cluster.setSlots('default', 2),
    ];
    for (const event of events) {
      reader.send(...Array.from({ length: 25 }, () => 'KEYS k*'));
      tokens.rename(20);
      await cluster.pass(2);
      await event();
      for (const found of await reader.replies()) assertEachOnce(found, false);
      await tokens.client.replies();
    }
  }));

test('writes continue while KEYS waits for its pages, and change nothing in its reply', () =>
  withScriptedFailover({}, async (cluster) => {
    const { sim } = cluster;
    await cluster.lead(1);
    const [writer, reader] = [cluster.connect(1), cluster.connect(2)];
    await fill(writer, FILLERS);
    await writer.run('SET expiring v PX 60');
    const { state } = cluster.leaders[0]!;
    const read = state.nameSnapshots.read.bind(state.nameSnapshots);
    let pages = 0;
    state.nameSnapshots.read = (...args) => {
      const page = read(...args);
      if (++pages === 1) cluster.clog(2, 1);
      return page;
    };
    reader.send('KEYS *');
    await sim.wait('the first page', 1000, () => pages > 0);
    // More keys than fit in a page are deleted.
    for (let at = 0; at < 3000; at += 500) writer.send(`DEL ${FILLERS.slice(at, at + 500).join(' ')}`);
    writer.send('SET new v', `SET ${FILLERS[0]} again`, `PEXPIRE ${FILLERS.at(-1)} 1`);
    await writer.replies();
    await cluster.pass(70);
    assert.deepEqual([await writer.run('EXISTS expiring'), pages], [[0], 1]);
    sim.network.heal(cluster.nodeId(2), cluster.nodeId(1));
    const [found] = (await reader.replies()) as [string[]];
    assert.deepEqual(found.sort(), ['expiring', ...FILLERS].sort());
  }));

test('KEYS succeeds without leases, where a slot runs each read twice', () =>
  withScriptedFailover({ slots: 2, raft: { reads: 'index' } }, async (cluster) => {
    const { client } = await setUp(cluster);
    assertEachOnce((await client.run('KEYS *'))[0], false);
  }));

test('KEYS returns all keys or none during a FLUSHDB', () =>
  withScriptedFailover({ slots: 2 }, async (cluster) => {
    await cluster.placeLeaders([1, 3]);
    const [writer, reader] = [cluster.connect(1), cluster.connect(2)];
    for (const delayMs of [0, 0.5, 1, 2, 3]) {
      await fill(writer, FILLERS);
      reader.send('KEYS *');
      await cluster.pass(delayMs);
      await writer.run('FLUSHDB');
      const [found] = (await reader.replies()) as [string[]];
      assert.ok(found.length === 0 || found.length === FILLERS.length, String(found).slice(0, 100));
    }
  }));

for (const port of ['plain', 'cluster'] as const)
  test(`FLUSHDB succeeds at every stage of splits and merges (${port} port)`, () =>
    withScriptedFailover({ slots: 2 }, async (cluster) => {
      const { sim } = cluster;
      const writer = cluster.connect(2);
      const flushers = (port === 'plain' ? [1] : [1, 2, 3]).map((machine) => cluster.connect(machine, port));
      for (const slots of [4, 1, 2, 1]) {
        sim.placement
          .pm!.manager.operations.setSlots('default', slots)
          .catch((why) => sim.scheduler.fail(why));
        let flushes = 0;
        for (; sim.placement.topology!.tables[0]!.slots !== slots; flushes++) {
          assert.ok(flushes < 2000, 'the flushes starve the splits and merges');
          await fill(writer, FILLERS.slice(0, 20));
          for (const flusher of flushers) flusher.send('FLUSHDB');
          const replies: unknown[] = [];
          for (const flusher of flushers) replies.push(...(await flusher.replies()));
          // A cluster client does not send it to a replica.
          assert.deepEqual(
            new Set(replies.filter((reply) => !/^READONLY/.test(String(reply)))),
            new Set(['OK']),
          );
          assert.deepEqual(await writer.run('DBSIZE'), [0]);
        }
        assert.ok(flushes > 0);
        await cluster.settle();
      }
    }));
