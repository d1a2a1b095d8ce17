/** Tests how a leader paces its writes under write pressure. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { WriteThrottle } from '../../src/slot/requests/write-throttle.js';
import { keyNames, PoolHarness } from './pool-harness.js';

/** Writes 50 new keys, which is about 3% of the slot's dirty data limit. Returns false if the write must wait. */
async function tryWrite(harness: PoolHarness, prefix: string): Promise<boolean> {
  const lines = keyNames(prefix, 50).map((name) => `set ${name} ${name}`);
  return (await harness.run('write', 'pipelined', lines)).length > 0;
}

/** Makes the engine's writes wait until the returned function is called. */
function blockEngineWrites({ member: { engine } }: PoolHarness): () => void {
  const write = engine.write.bind(engine);
  let unblock = (): void => {};
  const unblocked = new Promise<void>((resolve) => {
    unblock = resolve;
  });
  engine.write = (batch, options) => unblocked.then(() => write(batch, options));
  return unblock;
}

test('a leader whose checkpoint is stuck delays and then holds writes, serves reads, and recovers', async () => {
  const harness = await PoolHarness.create();
  const { group, member, stats } = harness;
  const { slot, checkpointer } = member;
  member.gauges.writePressure = () => checkpointer.writePressure(slot);
  const unblock = blockEngineWrites(harness);
  let writes = 0;
  let delayedWrites = 0;
  for (; slot.writePressure(0) < 1; writes++) {
    assert.ok(writes < 100, 'the pressure never reaches 1');
    if (!(await tryWrite(harness, `w${writes}:`))) delayedWrites++;
    if (slot.writePressure(0) === 0) assert.equal(stats.writeDelays, 0);
    while (slot.requests.outstanding > 0 && slot.writePressure(0) < 1) await group.clock.pass(1);
  }
  assert.ok(delayedWrites > 0);
  assert.equal(slot.state.keys, 50 * writes);

  const { lastIndex } = slot.status;
  group.submit(member, 'write', 'set held yes');
  await group.clock.pass(500);
  await harness.read(['w0:0', `w${writes - 1}:49`]);
  group.submit(member, 'read', 'get held', { session: 'other' });
  await group.settle();
  assert.deepEqual(group.replies.splice(0), ['get held -> (none)']);
  assert.equal(slot.status.lastIndex, lastIndex);
  assert.equal(checkpointer.shouldStallWrites(slot), false);
  assert.equal(checkpointer.isNearlyFull(slot), true);

  unblock();
  await group.clock.pass(50);
  assert.deepEqual(group.replies, ['set held yes -> ok']);
  assert.equal(slot.writePressure(0), 0);
  assert.equal(checkpointer.isNearlyFull(slot), false);
  assert.deepEqual(member.fatal, []);
});

test('short commands that rewrite large values get small entries, until they stop doing so', async (context) => {
  const harness = await PoolHarness.create({ entryBytesTarget: 1 << 20, outstandingRequestsMax: 1000 });
  const { group, member } = harness;
  const proposed = context.mock.method(WriteThrottle.prototype, 'onProposed').mock;
  const largestEntry = async (lines: readonly string[]) => {
    proposed.resetCalls();
    for (const line of lines) group.submit(member, 'write', line);
    while (member.slot.requests.outstanding > 0) await group.clock.pass(1);
    assert.deepEqual(
      group.replies.splice(0).filter((reply) => !/-> (ok|1)$/.test(reply)),
      [],
    );
    return Math.max(...proposed.calls.map((call) => call.arguments[1].argumentCount / 3));
  };
  const names = keyNames('large', 400);
  for (const name of names) await largestEntry([`set ${name} ${'v'.repeat(60_000)}`]);
  await group.clock.settle(member.checkpointer.runRound());
  const expires = names.map((name) => `expire ${name} ${2 ** 45}`);
  await largestEntry(expires.splice(0, 10));
  assert.ok((await largestEntry(expires)) < 150);
  await largestEntry(['set small v']);
  assert.equal(await largestEntry(keyNames('set small ', 400)), 400);
});

test('the delay grows with the pressure', async () => {
  const delays: number[] = [];
  for (const pressure of [0, 0.5, 0.8, 0.95]) {
    const harness = await PoolHarness.create();
    const { group, member } = harness;
    member.gauges.writePressure = () => pressure;
    for (let count = 0; count < 12; count++)
      if (!(await tryWrite(harness, `w${count}:`))) await group.clock.pass(20);
    assert.equal(member.slot.state.keys, 12 * 50);
    delays.push(harness.stats.writeDelayMs);
  }
  assert.equal(delays[0], 0);
  assert.ok(
    delays.slice(1).every((delayMs, at) => delayMs > 2 * delays[at]!),
    `delays: ${delays}`,
  );
});

for (const [valueBytes, count, delayMsMin] of [
  [2000, 100, 1900],
  [200_000, 6, 600],
] as const) {
  test(`the highest debt slows writes of ${valueBytes} bytes down, and none times out`, async () => {
    const { group, member, stats } = await PoolHarness.create({ requestTimeoutMs: 500 });
    member.gauges.writePressure = () => 1 - 2 ** -10;
    for (let at = 0; at < count; at++)
      group.submit(member, 'write', `set k ${'v'.repeat(valueBytes)}`, { timeoutMs: 500 });
    for (let waits = 0; waits < 300 && group.replies.length < count; waits++) await group.clock.pass(10);
    assert.equal(group.replies.filter((reply) => reply.endsWith('-> ok')).length, count);
    assert.ok(stats.writeDelayMs >= delayMsMin, `delayed for ${stats.writeDelayMs} ms`);
    assert.equal(stats.slotsDelayed, 0);
  });
}

for (const [event, outcome] of [
  ['its held write times out', 'timeout'],
  ['it is closed', 'notLeader'],
]) {
  test(`a leader stops polling the pressure when ${event}`, async () => {
    const { group, member } = await PoolHarness.create({ requestTimeoutMs: 50 });
    let polls = 0;
    member.gauges.writePressure = () => {
      polls++;
      return 1;
    };
    group.submit(member, 'write', 'set k v', { timeoutMs: 50 });
    await group.clock.pass(20);
    assert.ok(polls > 1);
    if (outcome === 'notLeader') member.slot.close();
    await group.clock.pass(100);
    assert.deepEqual(group.replies, [`set k v -> ${outcome}`]);
    polls = 0;
    await group.clock.pass(100);
    assert.equal(polls, 0);
  });
}
