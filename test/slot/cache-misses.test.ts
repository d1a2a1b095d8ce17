/** Tests the buffer pool's miss path: the key filter, the admission policy, batched loads and inline reads. */
import assert from 'node:assert/strict';
import { mock, test } from 'node:test';
import { nameOfRecordKey } from '../../src/slot/model/key-encoding.js';
import { inlineReadMicrosFor } from '../../src/slot/state/pool/inline-reads.js';
import { GroupHarness } from './group-harness.js';
import { keyNames, POOL_KEYS, PoolHarness } from './pool-harness.js';

const INLINE = { inlineReadMicros: 100 };

test('inserting new keys into a slot that is larger than the pool reads almost nothing', async () => {
  const harness = await PoolHarness.create();
  const names = keyNames('key', 3 * POOL_KEYS);
  await harness.insert(names);
  assert.ok(harness.countCached(names) <= POOL_KEYS);
  assert.ok(harness.stats.recordsLoaded <= names.length / 100, `${harness.stats.recordsLoaded} loads`);
  await harness.readInGroups(names, 200);
});

test('keys are found after the filter has outgrown its share of the pool', async () => {
  const harness = await PoolHarness.create({ poolBytes: 2000 });
  const names = keyNames('key', 600);
  await harness.insert(names);
  assert.equal(harness.member.slot.state.find('missing'), undefined);
  await harness.readInGroups(names, 100);
});

test('clearing the slot resets the filter, and keys that are evicted afterward are found', async () => {
  const harness = await PoolHarness.create({ poolBytes: 50_000 });
  const names = keyNames('key', 300);
  await harness.insert(names);
  assert.deepEqual(await harness.run('write', 'pipelined', ['clear', 'get key299']), ['ok', '(none)']);
  assert.ok(harness.member.slot.state.isFullyCached);
  await harness.insert(names);
  assert.ok(harness.countCached(names) < names.length);
  await harness.readInGroups(names, 100);
  assert.deepEqual(await harness.run('read', 'pipelined', ['size']), ['300']);
});

for (const [mode, settings] of [
  ['asynchronous', {}],
  ['inline', INLINE],
] as const) {
  test(`a bulk load and one pass of ${mode} reads do not evict the working set`, async () => {
    const harness = await PoolHarness.create(settings);
    const hot = keyNames('hot', 500);
    await harness.insert(hot);
    await harness.read(hot);
    const cold = await harness.insertCold(2 * POOL_KEYS);
    assert.equal(harness.countCached(hot), hot.length);
    await harness.readInGroups(cold, 20);
    assert.equal(harness.countCached(hot), hot.length);
  });

  test(`a key stays cached after its second ${mode} miss, but not after its first`, async () => {
    const harness = await PoolHarness.create(settings);
    const cold = await harness.insertCold(400);
    // Inserting a key counts as a miss. These keys push the earlier ones out of the doorkeeper.
    await harness.insert(keyNames('later', 3 * POOL_KEYS));
    const keys = cold.slice(0, 10);
    await harness.read(keys);
    await harness.readInGroups(cold.slice(10, 110), 20);
    assert.equal(harness.countCached(keys), 0);
    await harness.read(keys);
    await harness.readInGroups(cold.slice(110), 20);
    // The doorkeeper may forget a miss when another key takes its place.
    assert.ok(harness.countCached(keys) >= 8, `${harness.countCached(keys)} cached keys`);
  });
}

test('concurrent misses share engine reads, and each key is read once', async () => {
  const harness = await PoolHarness.create();
  const cold = await harness.insertCold(40);
  const before = harness.engineReads.length;
  const { group, member } = harness;
  const names = [...cold, ...cold];
  for (const [at, name] of names.entries()) group.submit(member, 'read', `get ${name}`, { session: `${at}` });
  await group.settle();
  assert.deepEqual(group.replies.toSorted(), names.map((name) => `get ${name} -> ${name}@never`).sort());
  assert.deepEqual(harness.engineReads.slice(before), [32, 8]);
});

test('a failed load stops the process, unless its slot was closed meanwhile', async () => {
  for (const isClosed of [false, true]) {
    const harness = await PoolHarness.create();
    const [name] = await harness.insertCold(1);
    const { group, member } = harness;
    const failures: (() => void)[] = [];
    member.engine.getMany = () =>
      new Promise((_, reject) => failures.push(() => reject(new Error('the engine is closed'))));
    await harness.run('read', 'pipelined', [`get ${name}`]);
    assert.equal(failures.length, 1);
    if (isClosed) member.slot.close();
    failures[0]!();
    await group.clock.pass(0);
    assert.equal(member.fatal.length, isClosed ? 0 : 1);
  }
});

test('a backlog of small entries on uncached keys shares its engine reads', async () => {
  const harness = await PoolHarness.create();
  const cold = await harness.insertCold(100);
  const { group, member } = harness;
  const stall = mock.method(member.slot, 'mustWaitToApply', () => true);
  for (const name of cold) {
    group.submit(member, 'write', `set ${name} ${name}`, { session: name });
    await group.clock.pass(1);
  }
  assert.equal(member.slot.status.commitIndex - member.slot.applier.index, cold.length);
  const before = harness.engineReads.length;
  stall.mock.restore();
  member.slot.wake();
  await group.settle();
  assert.equal(group.replies.splice(0).length, cold.length);
  const reads = harness.engineReads.slice(before);
  assert.ok(reads.length <= cold.length / 10, `${reads}`);
  await harness.readInGroups(cold, 100);
});

test('a transaction that reads 300 uncached keys causes one page fault, and counts each hit once', async () => {
  const harness = await PoolHarness.create();
  const cold = await harness.insertCold(300);
  const before = { ...harness.stats };
  await harness.read(cold, 'atomic');
  assert.equal(harness.stats.faults - before.faults, 1);
  assert.equal(harness.stats.recordsLoaded - before.recordsLoaded, 300);
  assert.equal(harness.stats.keysFound - before.keysFound, 300);
  assert.equal(harness.stats.keysMissed, before.keysMissed);
});

test('a read does not wait for later writes, although each of them has to load its key', async () => {
  const harness = await PoolHarness.create();
  const [first, second] = await harness.insertCold(2);
  const { group, member } = harness;
  const loads: (() => void)[] = [];
  const { getMany } = member.engine;
  member.engine.getMany = (keys) =>
    new Promise<void>((resolve) => loads.push(resolve)).then(() => getMany(keys));
  for (const line of [`set ${first} new`, 'get filler0', `set ${second} new`]) {
    group.submit(member, line.startsWith('get') ? 'read' : 'write', line, { session: line });
    await group.clock.pass(1);
  }
  assert.deepEqual(group.replies, []);
  loads.shift()!();
  await group.clock.pass(1);
  assert.deepEqual(group.replies, [`set ${first} new -> ok`, 'get filler0 -> filler0@never']);
  assert.equal(loads.length, 1);
});

test('a miss also loads the keys of the expected reads, once each and without hiding a newer value', async () => {
  const harness = await PoolHarness.create(INLINE);
  const cold = await harness.insertCold(20);
  await harness.readInGroups(cold.splice(0, 10), 1);
  for (const name of [...cold, ...cold]) void harness.member.slot.admission.reads.expect(Buffer.from(name));
  const changed = cold.pop()!;
  await harness.run('write', 'pipelined', [`set ${changed} new`]);
  const before = harness.stats.recordsLoaded;
  await harness.read(cold.slice(0, 1));
  assert.equal(harness.stats.recordsLoaded - before, cold.length);
  await harness.readInGroups(cold, 1);
  assert.equal(harness.stats.recordsLoaded - before, cold.length);
  assert.deepEqual(await harness.run('read', 'pipelined', [`get ${changed}`]), ['new@never']);
});

test('reads that have waited for the log load their keys in one batch', async (context) => {
  const harness = await PoolHarness.create(INLINE);
  const cold = await harness.insertCold(20);
  await harness.readInGroups(cold.splice(0, 10), 1);
  const { group, member } = harness;
  const loadNow = context.mock.method(member.slot.state, 'loadNow');
  for (const name of cold) group.submit(member, 'read', `get ${name}`, { session: name });
  await group.settle();
  assert.deepEqual(
    loadNow.mock.calls.map((call) => call.arguments[0]),
    [cold],
  );
});

test('a slow disk delays one batch of inline reads, and is then probed with single reads', async () => {
  const harness = await PoolHarness.create(INLINE);
  const cold = await harness.insertCold(120);
  const counts = [];
  for (const readMs of [0.05, 10, 10]) {
    const before = harness.stats.recordsLoadedInline;
    harness.inlineReadMs = readMs;
    await harness.read(cold.splice(0, 40), 'atomic');
    counts.push(harness.stats.recordsLoadedInline - before);
    await harness.group.clock.pass(5000);
  }
  assert.deepEqual(counts, [40, 16, 1]);
});

test('inline reads stop while they are slow, and resume later', async () => {
  const harness = await PoolHarness.create(INLINE);
  const cold = await harness.insertCold(60);
  const countInlineReads = async (): Promise<number> => {
    const before = harness.stats.recordsLoadedInline;
    await harness.readInGroups(cold.splice(0, 20), 1);
    return harness.stats.recordsLoadedInline - before;
  };
  harness.inlineReadMs = 0.05;
  assert.equal(await countInlineReads(), 20);
  harness.inlineReadMs = 10;
  assert.equal(await countInlineReads(), 1);
  harness.inlineReadMs = 0.05;
  await harness.group.clock.pass(200);
  assert.equal(await countInlineReads(), 20);
});

test('a slow inline read stops the others only if the disk was read', async () => {
  const harness = await PoolHarness.create(INLINE);
  const cold = await harness.insertCold(30);
  let diskReads = 0;
  harness.member.slot.env.diskReads = () => diskReads;
  harness.inlineReadMs = 1;
  await harness.read(cold.splice(0, 1));
  harness.inlineReadMs = 10;
  const before = harness.stats.recordsLoadedInline;
  await harness.readInGroups(cold.splice(0, 10), 1);
  diskReads++;
  await harness.readInGroups(cold, 1);
  assert.equal(harness.stats.recordsLoadedInline - before, 11);
});

test('reads that miss their target stay inline on a slow CPU, but not on a fast disk', async () => {
  for (const readsPerCall of [0, 1]) {
    const harness = await PoolHarness.create(INLINE);
    const cold = await harness.insertCold(100);
    let diskReads = 0;
    harness.member.slot.env.diskReads = () => readsPerCall * ++diskReads;
    harness.inlineReadMs = INLINE.inlineReadMicros / 1000 + 0.2;
    const before = harness.stats.recordsLoadedInline;
    await harness.readInGroups(cold, 1);
    assert.equal(harness.stats.recordsLoadedInline - before === 100, readsPerCall === 0);
  }
});

test('the engine learns of uncached keys before they are read, unless recent entries needed none', async () => {
  const harness = await PoolHarness.create(INLINE);
  const cold = await harness.insertCold(20);
  const hints: string[] = [];
  Object.assign(harness.member.engine, {
    prefetch: (key: Buffer) => hints.push(nameOfRecordKey(key)),
  });
  const write = (...lines: string[]) => harness.run('write', 'pipelined', lines);
  await write(`set ${cold[0]} a`);
  await write(`set ${cold[1]} a`, 'set new a');
  assert.deepEqual(hints.splice(0), [cold[1]]);
  await write('set other a');
  await write(`set ${cold[2]} a`);
  await harness.read(cold.slice(3, 4));
  for (const name of [cold[3]!, cold[4]!, 'absent']) harness.member.slot.loader.expectRead(Buffer.from(name));
  assert.deepEqual(hints, [cold[4]]);
});

test('a read that has waited for its record needs no page fault', async () => {
  const harness = await PoolHarness.create({ inlineReadMicros: 0 });
  const cold = await harness.insertCold(20);
  const { faults } = harness.stats;
  const loads = cold.map((name) => harness.member.slot.loader.prepareRead(Buffer.from(name)));
  await harness.group.clock.settle(Promise.all(loads).then(() => {}));
  await harness.read(cold);
  assert.equal(harness.stats.faults, faults);
  assert.equal(harness.member.slot.loader.prepareRead(Buffer.from('absent')), undefined);
});

test('a read does not keep waiting for a record whose load hangs or fails', async () => {
  const harness = await PoolHarness.create({ inlineReadMicros: 0 });
  const cold = await harness.insertCold(2);
  let waitsEnded = 0;
  for (const getMany of [() => Promise.reject(new Error('corrupt')), () => new Promise<never>(() => {})]) {
    harness.member.engine.getMany = getMany;
    void harness.member.slot.loader.prepareRead(Buffer.from(cold.pop()!))!.then(() => waitsEnded++);
    await harness.group.clock.pass(200);
  }
  assert.equal(waitsEnded, 2);
});

test('a target of 0 disables inline reads', async () => {
  const harness = await PoolHarness.create({ inlineReadMicros: 0 });
  const cold = await harness.insertCold(20);
  const { faults } = harness.stats;
  await harness.readInGroups(cold, 1);
  assert.equal(harness.stats.recordsLoadedInline, 0);
  assert.equal(harness.stats.faults - faults, 20);
});

test('loading a cached key does not read it again, which is a remote call in a cross-slot transaction', async () => {
  const harness = await PoolHarness.create();
  const keys = (await harness.insertCold(3)).map((name) => Buffer.from(name));
  const before = harness.engineReads.length;
  await harness.member.slot.state.load(keys.slice(0, 2));
  await harness.member.slot.state.load(keys);
  assert.deepEqual(harness.engineReads.slice(before), [2, 1]);
});

for (const access of ['read', 'write'] as const) {
  test(`a ${access} keeps the records that it has read inline while it waits for the others`, async () => {
    const harness = await PoolHarness.create(INLINE);
    const cold = await harness.insertCold(300);
    await harness.insert(keyNames('later', 2 * POOL_KEYS));
    const before = { ...harness.stats };
    const lines = cold.map((name) => `get ${name}`);
    const replies = await harness.run(access, 'atomic', lines);
    assert.deepEqual(
      replies,
      cold.map((name) => `${name}@never`),
    );
    assert.ok(harness.stats.recordsLoadedInline > before.recordsLoadedInline);
    assert.equal(harness.stats.faults - before.faults, 1);
  });
}

test('one pass of large reads loads each key once, and does not evict the working set', async () => {
  const harness = await PoolHarness.create(INLINE);
  const hot = keyNames('hot', 500);
  await harness.insert(hot);
  await harness.read(hot);
  const cold = await harness.insertCold(2 * POOL_KEYS);
  const { recordsLoaded } = harness.stats;
  await harness.readInGroups(cold, 100);
  assert.equal(harness.stats.recordsLoaded - recordsLoaded, cold.length);
  assert.equal(harness.countCached(hot), hot.length);
});

test('the transient records of a huge read are dropped as soon as it completes', async () => {
  const harness = await PoolHarness.create();
  const cold = await harness.insertCold(POOL_KEYS);
  await harness.insert(keyNames('later', 2 * POOL_KEYS));
  const { engine, slot } = harness.member;
  const getMany = engine.getMany.bind(engine);
  // Other requests trim the pool while the read is loading.
  engine.getMany = (keys) => {
    slot.loader.trim();
    return getMany(keys);
  };
  await harness.read(cold);
  assert.ok(harness.countCached(cold) < 100, `${harness.countCached(cold)} cached keys`);
});

test('a full pool shrinks when another account needs its memory', async () => {
  const harness = await PoolHarness.create();
  const names = keyNames('key', 2 * POOL_KEYS);
  await harness.insert(names);
  for (let at = 0; at < 2 * names.length; at += 100) await harness.read(names.slice(at / 2, at / 2 + 100));
  const { memory } = harness.member.slot.env;
  const fullBytes = memory.pool.usedBytes;
  memory.root.limitBytes = memory.root.usedBytes;
  memory.queries.set(fullBytes / 2);
  await harness.group.clock.pass(0);
  assert.ok(
    fullBytes > 0 && !memory.root.isOverLimit,
    `${memory.pool.usedBytes} of ${fullBytes} bytes are left`,
  );
  harness.member.slot.close();
  assert.equal(memory.raftLog.usedBytes + memory.pool.usedBytes, 0);
});

for (const size of [1, 3])
  test(`applied entries use memory only for the sake of other members, in a group of ${size}`, async () => {
    const group = new GroupHarness(size);
    const leader = await group.elect();
    group.submit(leader, 'write', 'set a b');
    await group.settle();
    const { raftLog } = leader.slot.env.memory;
    assert.equal(raftLog.usedBytes > 0, size > 1);
    for (const { slot } of group.members) slot.close();
    assert.equal(raftLog.usedBytes, 0);
  });

test('the default target of inline reads falls as the number of cores rises', () => {
  assert.deepEqual([1, 2, 4, 7, 12, 64].map(inlineReadMicrosFor), [360, 360, 180, 102, 60, 60]);
});
