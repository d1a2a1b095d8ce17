/**
 * Tests commands that a slot rejects after a split or merge. Each must get a reply, in order, even if it is rerouted
 * several times.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { TableInfo } from '../../src/cluster/topology.js';
import { slotOfKey } from '../../src/slot/model/table-layout.js';
import { RouterHarness, SELF } from './router-harness.js';
import { table } from './session-harness.js';

const [whole, halves] = [table(0, 'default', 1), table(0, 'default', 2)];
const [first, second] = halves.groups.map(({ groupId }) => groupId) as [number, number];
const keys = Array.from({ length: 20 }, (_, at) => `key${at}`);
const [left, right] = [0, 1].map((slot) => keys.find((key) => slotOfKey(halves, Buffer.from(key)) === slot)!);

/** Node 2 leads both slots. */
function withTable(initial: TableInfo): RouterHarness {
  const harness = new RouterHarness();
  harness.setTable(initial);
  for (const groupId of [first, second]) harness.setLeader(2, 1, groupId);
  return harness;
}

async function rejectFrom(harness: RouterHarness, at: number): Promise<void> {
  for (const sent of harness.sent.slice(at)) harness.rejected(sent, 'moved');
  await harness.clock.pass(30);
}

test('a command whose keys were split apart stays behind an earlier command, even if that is rerouted again', async () => {
  const harness = withTable(whole);
  const commands = [`SET ${left} 1`, `RENAME ${left} ${right}`, `GET ${right}`];
  harness.send(...commands);
  harness.setTable(halves);
  await rejectFrom(harness, 0);
  await rejectFrom(harness, 3);
  const batch = `2: [${commands.join(', ')}]`;
  assert.deepEqual([harness.sentCommands.slice(3), harness.replies], [[batch, batch], []]);
  harness.done(harness.sent[4]!, ['0', '1', '2']);
  await harness.clock.pass(0);
  assert.deepEqual(
    harness.replies,
    commands.map((command, at) => `${command} -> ${at}`),
  );
});

test('only the first command of a pipeline is sent as following none, also when it is rerouted', async () => {
  const harness = withTable(whole);
  harness.send(`SET ${left} 1`, `SET ${left} 2`);
  harness.setTable(halves);
  await rejectFrom(harness, 0);
  const flags = harness.sent.map(({ request }) => request.followsInFlight === true);
  assert.deepEqual(flags, [false, true, false, true]);
});

test('WAIT tracks a rerouted write in its new slot, and earlier writes in their original slot', async () => {
  const harness = withTable(whole);
  const positions = { [first]: { index: 900, term: 4 }, [second]: { index: 7, term: 5 } };
  harness.send(`SET ${left} 1`, `SET ${right} 1`);
  harness.done(harness.sent[0]!, 'ok', positions[first]);
  harness.setTable(halves);
  await rejectFrom(harness, 1);
  harness.done(harness.sent[2]!, 'ok', positions[second]);
  assert.deepEqual(
    Object.fromEntries(harness.session.writes.list().map(({ groupId, at }) => [groupId, at])),
    positions,
  );
});

test('a command that waits behind a rerouted command can itself be rerouted', async () => {
  const harness = withTable(whole);
  harness.send(`SET ${left} 1`);
  harness.setTable(halves);
  await rejectFrom(harness, 0);
  harness.send(`GET ${right}`);
  harness.done(harness.sent[1]!);
  await rejectFrom(harness, 2);
  assert.deepEqual(harness.sentCommands.slice(1), [`2: SET ${left} 1`, `2: GET ${right}`, `2: GET ${right}`]);
  harness.done(harness.sent[3]!);
  assert.deepEqual(harness.replies, [`SET ${left} 1 -> ok`, `GET ${right} -> ok`]);
});

test('commands that are rerouted again stay ahead of later commands that are still waiting', async () => {
  const harness = withTable(whole);
  harness.send('SET k 1', 'SET k 2');
  await rejectFrom(harness, 0);
  harness.rejected(harness.sent[2]!, 'moved');
  harness.send('SET k 3');
  await rejectFrom(harness, 3);
  assert.deepEqual(harness.sentCommands.slice(4), ['2: SET k 1', '2: SET k 2', '2: SET k 3']);
});

for (const rejections of [
  [0, 1],
  [1, 0],
])
  test(`commands for a merged slot keep their order if they are rejected in the order ${rejections}`, async () => {
    const harness = withTable(halves);
    harness.send(`SET ${right} 1`, `SET ${right} 2`);
    await harness.clock.pass(0);
    harness.setTable(whole);
    harness.send(`SET ${left} 3`);
    for (const at of rejections) harness.rejected(harness.sent[at]!, 'moved');
    await harness.clock.pass(0);
    assert.deepEqual(
      harness.sent.map(({ request, commandText }) => `${request.groupId} ${commandText.at(-1)}`),
      [`${second} 1`, `${second} 2`, `${first} 1`, `${first} 2`, `${first} 3`],
    );
  });

test('commands do not overtake those routed by an older slot layout', async () => {
  const harness = withTable(whole);
  harness.send(`SET ${right} 1`);
  harness.setTable(halves);
  harness.send(`SET ${right} 2`);
  await harness.clock.pass(100);
  assert.equal(harness.sent.length, 1);
  harness.done(harness.sent[0]!);
  assert.deepEqual(
    harness.sent.map(({ request }) => request.groupId),
    [first, second],
  );
});

test('commands that follow a rerouted command stay behind it', async () => {
  const harness = withTable(whole);
  harness.send('SET a 1', 'GET b');
  harness.rejected(harness.sent[1]!, 'notLeader');
  harness.rejected(harness.sent[0]!, 'moved');
  harness.send('GET c');
  harness.setLeader(2, 6, first);
  await harness.clock.pass(30);
  assert.deepEqual(harness.sentCommands.slice(2), ['2: SET a 1', '2: GET b', '2: GET c']);
});

test('a leader hint does not let a later command overtake a rerouted one', async () => {
  const harness = withTable(whole);
  harness.send('SET a 1', 'SET b 1');
  harness.leaders.forgetNode(2);
  harness.send('SET c 1');
  harness.rejected(harness.sent[0]!, 'moved');
  harness.rejected(harness.sent[1]!, 'notLeader', { nodeId: 3, term: 6 });
  await harness.clock.pass(30);
  assert.deepEqual(harness.sentCommands.slice(2), ['3: SET a 1', '3: SET b 1', '3: SET c 1']);
});

test('a waiting command does not overtake an earlier one that the local slot rejects at once as moved', async () => {
  const harness = withTable(whole);
  harness.setLeader(SELF, 5, first);
  harness.pipeline.runTask(queueMicrotask);
  harness.send('GET a', 'SET b 1', 'SET c 1');
  harness.onLocal = ({ request }) => {
    if (harness.local.length === 2) request.done({ kind: 'rejected', reason: 'moved' });
    else request.done({ kind: 'done', replies: [{ kind: 'simple', text: 'ok' }] });
  };
  await harness.clock.pass(200);
  assert.deepEqual(
    harness.local.map(({ commandText }) => commandText),
    ['GET a', 'SET b 1', 'SET b 1', 'SET c 1'],
  );
});

for (const later of ['SET b 1', 'GET a'])
  test(`a command is rejected instead of rerouted once a later ${later} has run`, async () => {
    const harness = withTable(whole);
    harness.send('SET a 1', later, 'SET c 1');
    harness.done(harness.sent[1]!);
    for (const at of [0, 2]) harness.rejected(harness.sent[at]!, 'moved');
    await harness.clock.pass(30);
    assert.deepEqual(harness.replies, [`${later} -> ok`, 'SET a 1 -> noLeader']);
    assert.deepEqual(harness.sentCommands.slice(3), ['2: SET c 1']);
  });

for (const name of ['FLUSHDB', 'DBSIZE'])
  for (const [before, after, sent] of [
    [whole, halves, `[${name}]`],
    [halves, whole, `[${name}]`],
  ] as const)
    test(`${name} is repeated as a whole if its table goes from ${before.slots} to ${after.slots} slots`, async () => {
      const harness = withTable(before);
      harness.send(name);
      await harness.clock.pass(0);
      harness.setTable(after);
      await rejectFrom(harness, 0);
      assert.deepEqual(harness.sentCommands.slice(1), [`2: ${sent}`]);
    });

test('a command whose table was dropped is not rerouted', async () => {
  const harness = withTable(whole);
  harness.send('SET a 1');
  harness.tableById = () => undefined;
  await rejectFrom(harness, 0);
  assert.deepEqual([harness.sent.length, harness.replies], [1, ['SET a 1 -> moved']]);
});
